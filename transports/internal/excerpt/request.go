package excerpt

import (
	"net/http"
	"slices"
	"strings"
)

// Sent returns the request that a response answers. An application's RoundTripper may have sent a
// copy of built, with a token of its own. If the response does not say, Sent returns built.
func Sent(built *http.Request, response *http.Response) *http.Request {
	if sent := response.Request; sent != nil && sent.URL != nil {
		return sent
	}
	return built
}

// Headers returns the values of a request's headers as secrets, except for Content-Type,
// User-Agent and those named in public. A name that ends with a hyphen is a prefix.
func Headers(r *http.Request, public ...string) (secrets []string) {
	public = slices.Concat(public, []string{"Content-Type", "User-Agent"})
	for name, values := range r.Header {
		matches := func(p string) bool {
			return name == p || strings.HasSuffix(p, "-") && strings.HasPrefix(name, p)
		}
		if slices.ContainsFunc(public, matches) {
			continue
		}
		for _, value := range values {
			_, token, _ := strings.Cut(value, " ") // as after "Bearer"
			secrets = append(secrets, value, token)
		}
	}
	if user, password, ok := r.BasicAuth(); ok {
		secrets = append(secrets, user, password)
	}
	return secrets
}

// Response is like HTTP. Its secrets are the URL and the headers of the request, both as it was
// built and as it was sent, except for the headers named in public.
func Response(built *http.Request, response *http.Response, body []byte, public ...string) error {
	sent := Sent(built, response)
	secrets := slices.Concat(
		URL(built.URL), Headers(built, public...), URL(sent.URL), Headers(sent, public...),
	)
	return HTTP(response.StatusCode, body, secrets...)
}
