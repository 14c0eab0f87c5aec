package copykey

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

// Stored records depend on these values. They were computed with Python's hashlib.
func TestDerivedKeysNeverChange(t *testing.T) {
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
