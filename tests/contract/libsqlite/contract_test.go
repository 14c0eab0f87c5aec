//go:build linked

// Package libsqlite runs the contract with the cgo driver on an SQLite library of any version. The
// other tests use the version that the pure Go driver embeds. scripts/servers.sh builds and runs it.
package libsqlite

import (
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/sqlite"
	"gorm.io/gorm"
)

// open uses the DSN of docs/sqlite.md.
func open(t testing.TB) gorm.Dialector {
	file := url.URL{Path: filepath.Join(t.TempDir(), "app.db")}
	return sqlite.Open("file:" + file.EscapedPath() + "?_txlock=immediate&_journal_mode=WAL")
}

func TestContractOnLinkedSQLite(t *testing.T) {
	linked := rig.Scalar[string](t, rig.OpenGorm(t, open(t), gorm.Config{}), "SELECT sqlite_version()")
	require.Regexp(t, "^"+regexp.QuoteMeta(os.Getenv("OUTBOX_SQLITE_VERSION"))+`(\.|$)`, linked,
		"the program did not load the library that OUTBOX_SQLITE_VERSION names")
	rig.Contract(t, open, gorm.Config{})
}
