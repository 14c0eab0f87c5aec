package email_test

import (
	"encoding/json"
	"testing"
	"testing/fstest"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

// renderBody renders a payload with one body, whose file has the given ending.
func renderBody(t *testing.T, ending, source, payload string) (string, error) {
	t.Helper()
	render, err := email.Templates(fstest.MapFS{
		"a.subject.txt": {Data: []byte("Hello")}, "a" + ending: {Data: []byte(source)},
	})
	require.NoError(t, err)
	m, err := render(t.Context(), outbox.Delivery{Type: "a", Payload: json.RawMessage(payload)})
	return m.Text + m.HTML, err
}

func TestANilSliceOrMapIsEmpty(t *testing.T) {
	const refused = "an error"
	for source, want := range map[string]string{
		`{{len .items}} {{.extras | len}}`:                         "0 0",
		`{{if gt (len .items) 0}}some{{else}}none{{end}}`:          "none",
		`{{range .items}}some{{else}}none{{end}}`:                  "none",
		`{{with index .extras "x"}}some{{else}}none{{end}}`:        "none",
		`{{with index . "extras" "x" "y"}}some{{else}}none{{end}}`: "none",
		`{{index .items 0}}`:                                       refused,
	} {
		for _, payload := range []string{`{"items":null,"extras":null}`, `{"items":[],"extras":{}}`} {
			for _, ending := range []string{".txt", ".html"} {
				got, err := renderBody(t, ending, source, payload)
				if err != nil {
					got = refused
				}
				require.Equal(t, want, got, "%s in %s with %s: %v", source, ending, payload, err)
			}
		}
	}
}

func TestLenAndIndexOfOtherValuesAreThePredefinedOnes(t *testing.T) {
	const payload = `{"list":["a",["b"]],"object":{"k":"v"},"name":"Añ","one":1,"half":0.5}`
	got, err := renderBody(t, ".txt", `{{len .list}} {{len .object}} {{len .name}} {{index .name}} `+
		`{{index .list 0}} {{index .list .one 0}} {{index .object "k"}} {{index .name 0}}`, payload)
	require.NoError(t, err)
	require.Equal(t, "2 1 3 Añ a b v 65", got)
	for _, source := range []string{
		`{{len .one}}`, `{{index .one 0}}`, `{{index .list 2}}`, `{{index .list -1}}`,
		`{{index .list "k"}}`, `{{index .list .half}}`, `{{index .object 0}}`, `{{index .object nil}}`,
		`{{index .object "missing"}}`,
	} {
		_, err := renderBody(t, ".txt", source, payload)
		require.Error(t, err, source)
	}
}
