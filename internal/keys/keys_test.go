package keys

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func TestProviderKey(t *testing.T) {
	const id = "01930000-0000-7000-8000-000000000000"
	long := strings.Repeat("k", 200)
	tests := []struct{ name, tenant, key, want string }{
		{"no key", "acme", "", id},
		{"tenant and key", "acme", "order-7", "acme:order-7"},
		{"no tenant", "", "order-7", ":order-7"},
		{"colon in the tenant", "a:b", "c", "a%3Ab:c"},
		{"colon in the key", "a", "b:c", "a:b:c"},
		{"percent in the tenant", "a%3Ab", "c", "a%253Ab:c"},
		{"exactly as long as allowed", strings.Repeat("t", 55), long, strings.Repeat("t", 55) + ":" + long},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) { require.Equal(t, tt.want, Provider(tt.tenant, tt.key, id, "")) })
	}
	for name, key := range map[string]string{
		"too long": strings.Repeat("k", 256), "not ASCII": "pedido-ñ", "a space": "order 7",
	} {
		t.Run(name, func(t *testing.T) { require.Regexp(t, `^[0-9a-f]{64}$`, Provider("acme", key, id, "")) })
	}
}

// FuzzProviderKey: no two messages share a key, and every key can be a header.
func FuzzProviderKey(f *testing.F) {
	f.Add("a", "b:c", "a:b", "c")
	f.Add("a%3Ab", "c", "a:b", "c")
	f.Add("", "x", "x", "")
	f.Fuzz(func(t *testing.T, tenant1, key1, tenant2, key2 string) {
		one, two := Provider(tenant1, key1, "id-1", ""), Provider(tenant2, key2, "id-2", "")
		if same := tenant1 == tenant2 && key1 == key2 && key1 != ""; same != (one == two) {
			t.Fatalf("(%q, %q) and (%q, %q) give %q and %q", tenant1, key1, tenant2, key2, one, two)
		}
		for _, key := range []string{one, two} {
			if len(key) == 0 || len(key) > maxProviderKey || !VisibleASCII(key) {
				t.Fatalf("%q is no header value", key)
			}
		}
	})
}

// Stored records depend on these values. They were computed with Python's uuid and hashlib.
func TestDerivedKeysNeverChange(t *testing.T) {
	require.Equal(t, "45a7beee-7038-5190-b598-024152fdaade", Provider("acme", "", "01930000-0000-7000-8000-000000000000", "SEED"))
	require.Equal(t, "order:42#0971480afc7cb06b", ForCopy("order:42", "email", "paid", "", "0"))
	long := strings.Repeat("k", 200)
	derived := ForCopy(long, "email", "paid", "", "0")
	require.Equal(t, long[:166]+"#6de3c28869103736#03d4ed4432eb07a1", derived)
	require.Equal(t, long[:183]+"#03d4ed4432eb07a1", Former(long, derived))
}

func TestForCopy(t *testing.T) {
	require.Empty(t, ForCopy("", "email"))
	require.NotEqual(t, ForCopy("k", "ab", "c"), ForCopy("k", "a", "bc"))
	long := strings.Repeat("ñ", 199)
	one, two := ForCopy(long+"1", "email"), ForCopy(long+"2", "email")
	require.NotEqual(t, one, two, "the part that is cut off still counts")
	prefix, _ := OfCopies(long + "1")
	require.True(t, strings.HasPrefix(one, prefix))
	require.False(t, strings.HasPrefix(two, prefix))
	require.Equal(t, 200, utf8.RuneCountInString(one))
	require.True(t, utf8.ValidString(one))
}
