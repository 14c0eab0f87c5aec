package store

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The embedded SQLite is too new to show this fault; make test-servers runs one that does.
func TestSQLiteClaimsReturnNoNullTest(t *testing.T) {
	require.NotRegexp(t, `IS (NOT )?NULL`, sqliteClaimed)
}
