package email_test

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

func TestABodyWithOnlyDefinitionsStopsTheStart(t *testing.T) {
	const content = `{{define "content"}}Hello{{end}}`
	for _, ending := range []string{".txt", ".html"} {
		for _, source := range []string{content, "{{/* for the layout */}}\n" + content + "\n"} {
			_, err := email.Templates(folder("m.subject.txt", "s", "m"+ending, source))
			require.ErrorIs(t, err, outbox.ErrInvalid, source)
			require.ErrorContains(t, err, "m"+ending+": has only {{define}} blocks")
		}
		for _, source := range []string{
			content + `{{template "content" .}}`, `{{block "content" .}}Hello{{end}}`,
			`{{define "m` + ending + `"}}Hello{{end}}`, "\n",
		} {
			mustTemplates(t, folder("m.subject.txt", "s", "m"+ending, source))
		}
	}
}
