package excerpt

import (
	"regexp"
	"strings"
)

// attributes matches the rest of a tag. A response may have been cut off inside it.
const attributes = `(?:=\s*"[^"]*"|=\s*'[^']*'|[^>])*(?:>|$)`

var (
	// page matches an HTML document, but neither other XML nor a text that quotes HTML.
	page = regexp.MustCompile(`(?is)^\x{FEFF}?\s*(?:<.*)?<(?:!doctype\s+html|html|head|body)[\s>]`)
	// unseen matches the parts of a page whose content is not text for the reader.
	unseen = regexp.MustCompile(`(?is)^\x{FEFF}|<!--.*?(?:-->|$)` +
		`|<script[\s>].*?(?:</script\s*>|$)|<style[\s>].*?(?:</style\s*>|$)`)
	// inlineTag matches the tags that can stand inside a word, and therefore inside a secret.
	inlineTag = regexp.MustCompile(
		`(?i)</?(?:a|b|code|em|i|mark|span|strong|u|wbr)(?:/?>|\s` + attributes + `)`)
	tag = regexp.MustCompile(`(?i)<[a-z/!?]` + attributes)
)

// readable returns the title and the text of an HTML page, and any other body unchanged. It leaves
// character references to Text, which decodes them.
func readable(body string) string {
	if !page.MatchString(body) {
		return body
	}
	body = unseen.ReplaceAllString(body, "")
	body = inlineTag.ReplaceAllString(body, "")
	return strings.Join(strings.Fields(tag.ReplaceAllString(body, " ")), " ")
}
