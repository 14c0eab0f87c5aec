package excerpt

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPageIsReducedToItsTitleAndText(t *testing.T) {
	long := strings.Repeat("p > a { color: red }\n", MaxInput)
	for _, c := range []struct{ body, want string }{
		{"<!DOCTYPE html><title>Blocked</title><style>" + long + "</style><h1>Ask</h1><p>us", "Blocked Ask us"},
		{"\uFEFF\n<HTML\nlang=en><SCRIPT src=a>if (a<b) c('<p>')</SCRIPT><!-- <p>old -->Down", "Down"},
		{`<?xml version="1.0"?><html><p title="a > b" id='>'>1 < 2 &amp; &lt;b&gt;</html>`, "1 < 2 & <b>"},
		{"<html>" + strings.Repeat("\n  <meta>  ", MaxInput) + "<body>Down", "Down"},
		{"<html><title>Cut off</title><style>" + long, "Cut off"},
		{`<html><title>Cut off</title><link href="a`, "Cut off"},
	} {
		require.EqualError(t, HTTP(502, []byte(c.body)), "HTTP 502 "+c.want)
	}
}

func TestOtherBodiesKeepTheirMarkup(t *testing.T) {
	for _, body := range []string{
		`{"message":"invalid: <html><p>Hello</p>"}`, "<Error><Code>AccessDenied</Code></Error>",
		"no mail for <ana@example.test>",
	} {
		require.EqualError(t, HTTP(400, []byte(body)), "HTTP 400 "+body)
	}
}

func TestMarkupDoesNotDisguiseASecret(t *testing.T) {
	body := `<html><td>key</td><td>k3y+<wbr>Zq/9<b class="x">x&amp;Lm=</b>t0ken</td><td>user</td><td>shop</td>`
	require.EqualError(t, HTTP(403, []byte(body), "k3y+Zq/9x&Lm=t0ken", "shop"),
		"HTTP 403 key [redacted] user [redacted]")
}
