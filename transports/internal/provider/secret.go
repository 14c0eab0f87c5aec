package provider

import (
	"slices"
	"strings"
)

// WithTrimmed returns a copy of the secrets, and adds each without the white space that a file or
// echo has left around it. The original stays, because the provider may have been given the same
// white space. It adds no empty secret, which anyone could guess.
func WithTrimmed(secrets ...string) []string {
	all := slices.Clone(secrets)
	for _, secret := range secrets {
		if trimmed := strings.TrimSpace(secret); trimmed != secret && trimmed != "" {
			all = append(all, trimmed)
		}
	}
	return all
}
