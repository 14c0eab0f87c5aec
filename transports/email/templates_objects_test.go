package email_test

import (
	"encoding/json"
	"testing"
	"testing/fstest"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

func TestPrintingAWholeObjectIsAnError(t *testing.T) {
	const payload = `{"name":{"String":"Ana","Valid":true},"items":[{"n":1}],"note":"see map[0]"}`
	for _, c := range []struct {
		file, source string
		garbled      bool
	}{
		{"a.txt", "Hello {{.name}}", true},
		{"a.subject.txt", "Hello {{.name}}", true},
		{"a.html", "<p>Hello {{.name}}</p>", true},
		{"a.html", `<a href="https://shop.example/?name={{.name}}">Hello</a>`, true},
		{"a.attachments.txt", "a.pdf as {{.name}}.pdf", true},
		{"a.txt", "{{.items}}", true},
		{"a.txt", `{{printf "%v" (index .items 0)}}`, true},
		{"a.txt", `{{.name.String}} {{.note}} {{len .name}} {{index .name "Valid"}}`, false},
		{"a.txt", "Use a map[string]int, {{.name.String}}", false},
		{"a.html", `{{.note}}<script type="application/ld+json">{{.name}}</script>`, false},
	} {
		files := fstest.MapFS{"a.subject.txt": {Data: []byte("Hello")}, "a.txt": {Data: []byte("Hello")}}
		files[c.file] = &fstest.MapFile{Data: []byte(c.source)}
		render, err := email.Templates(files)
		require.NoError(t, err)
		_, err = render(t.Context(), outbox.Delivery{Type: "a", Payload: json.RawMessage(payload)})
		if !c.garbled {
			require.NoError(t, err, c.source)
			continue
		}
		require.ErrorContains(t, err, c.file+": the template prints a whole object", c.source)
		require.NotContains(t, err.Error(), "Ana")
	}
	_, err := sendBody(t, ".txt", "Hello {{.name}}", payload)
	requireFailure(t, err, policy.CategoryTemplate, "render")
}
