package dashboard

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
)

// The elements and attributes of the templates. Anything else on a page comes from data.
var (
	elements = strings.Fields(`html head meta title link script body a header nav img div span button
		main h1 h2 h3 p section ul ol li table thead tbody tr th td small svg path rect time form label
		input datalist option select details summary dl dt dd code pre progress fieldset legend figure
		figcaption strong`)
	attributes = strings.Fields(`lang charset name content rel href type src defer class id alt width
		height aria-label aria-current aria-pressed aria-hidden aria-describedby hidden data-live data-seen
		viewBox preserveAspectRatio role d rx scope datetime title method action formaction value list
		inputmode pattern autocomplete required maxlength placeholder selected tabindex max min step
		checked open target autocapitalize spellcheck data-done`)
)

// A message can contain anything, and so can a link that somebody sends.
func TestHostileDataAddsNothingToAPage(t *testing.T) {
	for _, mark := range []string{
		`"><script>alert(1)</script><svg onload=alert(1)>`,
		`' onmouseover='alert(1)' style='x`,
		`javascript:alert(1)//</script></title></textarea></style>`,
		"{{.}}<!-- \u202e & &lt;b&gt; %22%3E",
	} {
		t.Run(mark, func(t *testing.T) {
			h, db := open(t, Options{
				Actor:  func(*http.Request) string { return mark },
				Reveal: func(*http.Request, outbox.Record) bool { return true },
			})
			id := seed(t, db, mark)
			q := url.Values{}
			for _, name := range filterNames {
				if name != "id" && name != "status" && name != "report" && !strings.Contains(name, "from") &&
					!strings.Contains(name, "to") || name == "topic" {
					q.Set(name, mark)
				}
			}
			q.Set("blocking", "1")
			q.Set("no_code", "1")
			q.Set("late", "1")
			q.Set("past_expiry", "1")
			form := preview(t, h, "/cancel", url.Values{"topic": {mark}, "type": {mark}})
			form.Set("count", "1")
			require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/cancel", form).Code)
			paths := append(pages(h, id, nil), pages(h, id, q)...)
			for _, path := range paths {
				requireOnlyTemplates(t, path, get(t, h, path))
			}
			for _, path := range []string{
				"/", "/messages", "/failures", "/lanes", "/messages/" + itoa(id), "/operations", "/workers",
			} {
				text := strings.Join(strings.Fields(strings.ReplaceAll(mark, "\u202e", `\u202e`)), " ")
				require.Contains(t, pageText(get(t, h, path)), text, path)
			}
			w := request(h, http.MethodPost, "/messages/"+itoa(id)+"/reveal", nil)
			require.Equal(t, http.StatusOK, w.Code)
			page, err := html.Parse(w.Body)
			require.NoError(t, err)
			requireOnlyTemplates(t, "reveal", page)
		})
	}
}

func requireOnlyTemplates(t *testing.T, path string, page *html.Node) {
	t.Helper()
	scripts := 0
	for n := range page.Descendants() {
		if n.Type != html.ElementNode {
			require.NotEqual(t, html.CommentNode, n.Type, "%s: %s", path, n.Data)
			continue
		}
		require.Contains(t, elements, n.Data, path)
		if n.Data == "script" {
			scripts++
			require.Nil(t, n.FirstChild, "%s has an inline script", path)
		}
		for _, a := range n.Attr {
			require.Contains(t, attributes, a.Key, "%s: <%s %s=%q>", path, n.Data, a.Key, a.Val)
			if a.Key == "target" {
				require.Equal(t, "_blank", a.Val, "%s: <%s>", path, n.Data)
			}
			if slices.Contains([]string{"href", "src", "action", "formaction"}, a.Key) {
				require.Regexp(t, `^(\./|\.\./|#main$|#correct$)`, a.Val, "%s: <%s>", path, n.Data)
			}
		}
	}
	require.Equal(t, 1, scripts, path)
}

// The types of html/template that switch escaping off must not be used.
func TestNothingIsExemptFromEscaping(t *testing.T) {
	exempt := regexp.MustCompile(`template\.(HTML|HTMLAttr|JS|JSStr|CSS|URL|Srcset)\b`)
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, name := range files {
		source, err := os.ReadFile(name)
		require.NoError(t, err)
		require.Nil(t, exempt.Find(source), name)
	}
}
