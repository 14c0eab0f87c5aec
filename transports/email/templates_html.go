package email

import (
	"crypto/rand"
	"errors"
	"html/template"
	"io"
	"regexp"
	"strings"
)

// parseHTML parses an HTML body and keeps its conditional comments, in which email editors put the
// layout for Outlook. It executes the template once, because only then does html/template determine
// how to escape the values, which can fail.
func parseHTML(name, source string) (*template.Template, error) {
	t, err := template.New(name).Option("missingkey=error").Funcs(funcs).Parse(hideMarkup(source))
	if err != nil {
		return nil, err
	}
	var unescapable *template.Error
	if err := t.Execute(io.Discard, nil); errors.As(err, &unescapable) {
		unescapable.Description = restoreMarkup(unescapable.Description)
		return nil, err
	}
	return t, nil
}

var (
	// markup matches what html/template would remove or escape: a comment, the start of <![if ...]>
	// or <![endif]>, and an XML declaration. It matches actions in order to skip them.
	markup      = regexp.MustCompile(`(?is)\{\{.*?\}\}|<!--.*?-->|<!\[(if|endif)\b|<\?xml\b`)
	conditional = regexp.MustCompile(`(?i)^<!--\[if\b|\[endif\]\s*-->$`)

	// hiddenBracket stands for "<" while a template runs. It is random and never sent, so no
	// payload can contain it.
	hiddenBracket = rand.Text()
	hideBrackets  = strings.NewReplacer("<!", hiddenBracket+"!", "<?", hiddenBracket+"?")
)

// hideMarkup makes the delimiters of conditional comments look like text. html/template then keeps
// what is between them, and escapes its values by context like any others.
func hideMarkup(source string) string {
	return markup.ReplaceAllStringFunc(source, func(match string) string {
		isAction := strings.HasPrefix(match, "{{")
		if isAction || strings.HasPrefix(match, "<!--") && !conditional.MatchString(match) {
			return match
		}
		return hideBrackets.Replace(match)
	})
}

// restoreMarkup undoes hideMarkup in the output of a template.
func restoreMarkup(html string) string { return strings.ReplaceAll(html, hiddenBracket, "<") }
