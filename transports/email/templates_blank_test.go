package email_test

import (
	"log"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestABodyWithOnlyDefinitionsLoadsWithAWarning(t *testing.T) {
	defer log.SetOutput(log.Writer())
	const content = `{{define "content"}}Hello{{end}}`
	for _, ending := range []string{".txt", ".html"} {
		for source, warnings := range map[string]int{
			content: 1,
			"{{/* for the layout */}}\n" + content + "\n": 1,
			content + `{{template "content" .}}`:          0,
			`{{block "content" .}}Hello{{end}}`:           0,
			`{{define "m` + ending + `"}}Hello{{end}}`:    0,
			"\n": 0,
		} {
			var logged strings.Builder
			log.SetOutput(&logged)
			mustTemplates(t, folder("m.subject.txt", "s", "m"+ending, source))
			require.Equal(t, warnings, strings.Count(logged.String(), "calls one file=m"+ending), source)
		}
	}
}
