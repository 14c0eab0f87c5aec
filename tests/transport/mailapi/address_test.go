package mailapi

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/idna"
)

func TestEverySenderReachesTheSameDomain(t *testing.T) {
	capitalSharpS := "xn--strae-oqa.example"
	if idna.UnicodeVersion == "15.0.0" { // Unicode 15.1 has changed the mapping of this letter
		capitalSharpS = "strasse.example"
	}
	for domain, want := range map[string]string{
		"STRAẞE.example":       capitalSharpS,
		"straße.example":       "xn--strae-oqa.example",
		"Bücher。example":       "xn--bcher-kva.example",
		"bu\u0308cher.example": "xn--bcher-kva.example",
		"exam\u200eple.test":   "example.test",
	} {
		to := "ana@" + domain
		for name, a := range map[string]api{"postmark": postmarkAPI, "resend": resendAPI, "ses": sesAPI} {
			require.Contains(t, a.requestFor(t, to, plain).body, `"ana@`+want+`"`, name)
		}
		server, sender := startSMTP(t, "mail.example")
		_, err := newTransport(t, sender, plain).Send(t.Context(), deliveryTo(to))
		require.NoError(t, err)
		require.Equal(t, []string{"RCPT TO:<ana@" + want + ">"}, server.recipients)
	}
}

func TestPostmarkDropsTheInvisibleCharactersOfADomain(t *testing.T) {
	for _, r := range "\u200b\u00ad\u034f\u200c\u200d\u200e\u202c\u2060\u3164\ufe0f\ufeff" {
		for _, to := range []string{"guest@example.test" + string(r), "guest@exam" + string(r) + "ple.test"} {
			require.Contains(t, postmarkAPI.requestFor(t, to, plain).body, `"To":"guest@example.test"`, "%U", r)
		}
	}
	for _, domain := range []string{"نامه\u200cای.example", "ශ්\u200dරී.example"} {
		ascii, err := idna.Lookup.ToASCII(domain)
		require.NoError(t, err)
		require.Contains(t, postmarkAPI.requestFor(t, "guest@"+domain, plain).body, `"guest@`+ascii+`"`)
	}
}

func TestSESOmitsANameThatIsTooLong(t *testing.T) {
	longest := letters(320 - len(`"" <`+recipient+">"))
	require.Contains(t, sesAPI.requestFor(t, longest+" <"+recipient+">", plain).body, longest)
	for _, name := range []string{longest + "x", strings.Repeat("ก", 63)} {
		message := plain
		message.From = name + " <orders@shop.example>"
		body := sesAPI.requestFor(t, name+" <"+recipient+">", message).body
		require.Contains(t, body, `["`+recipient+`"]`)
		require.Contains(t, body, `"orders@shop.example"`)
	}
}
