package email_test

import (
	"encoding/json"
	"log"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

func TestPrintingAWholeObjectIsReportedOnce(t *testing.T) {
	defer log.SetOutput(log.Writer())
	const payload = `{"name":{"String":"Ana","Valid":true},"items":[{"n":1}],"note":"see map[0]"}`
	for _, c := range []struct {
		file, source string
		warnings     int
	}{
		{"a.txt", "Hello {{.name}}", 1},
		{"a.subject.txt", "Hello {{.name}}", 1},
		{"a.html", "<p>Hello {{.name}}</p>", 1},
		{"a.html", `<a href="https://shop.example/?name={{.name}}">Hello</a>`, 1},
		{"a.txt", "{{.items}}", 1},
		{"a.txt", `{{printf "%v" (index .items 0)}}`, 1},
		{"a.txt", `{{.name.String}} {{.note}} {{len .name}} {{index .name "Valid"}}`, 0},
		{"a.txt", "Use a map[string]int, {{.name.String}}", 0},
		{"a.html", `{{.note}}<script type="application/ld+json">{{.name}}</script>`, 0},
	} {
		files := fstest.MapFS{"a.subject.txt": {Data: []byte("Hello")}, "a.txt": {Data: []byte("Hello")}}
		files[c.file] = &fstest.MapFile{Data: []byte(c.source)}
		render, err := email.Templates(files)
		require.NoError(t, err)
		var logged strings.Builder
		log.SetOutput(&logged)
		for range 2 {
			_, err := render(t.Context(), outbox.Delivery{Type: "a", Payload: json.RawMessage(payload)})
			require.NoError(t, err, c.source)
		}
		require.Equal(t, c.warnings, strings.Count(logged.String(), "prints a whole object"), c.source)
		require.Equal(t, c.warnings, strings.Count(logged.String(), "file="+c.file), c.source)
		require.NotContains(t, logged.String(), "Ana")
	}
}
