package install

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox/tests/internal/mysqltest"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// beforeTheOutbox are the dependencies of an application that is some years old.
var beforeTheOutbox = []string{
	"gorm.io/gorm@v1.30.0", "github.com/glebarez/sqlite@v1.11.0", "gorm.io/driver/mysql@v1.6.0",
	"gorm.io/driver/postgres@v1.6.0",
}

// faultyDrivers are versions that harm an application, and that go get has once selected.
var faultyDrivers = []string{
	"github.com/glebarez/go-sqlite@v1.22.0", "modernc.org/libc@v1.70.0", "modernc.org/sqlite@v1.46.2",
	"github.com/jackc/pgx/v5@v5.9.2", "gorm.io/driver/postgres@v1.6.0",
}

// intended maps the observations that differ on purpose, by engine, to the reason.
var intended = map[string]map[string]string{
	"mysql": {
		"connection: @outbox_idle = set": "keeps wait_timeout while a transaction of the outbox shortens it",
		"connection: @outbox_wait = set": "does the same for lock_wait_timeout",
	},
}

// TestTheApplicationObservesNoChange builds one application without the outbox and with it, and
// compares what it observes of its own rows, statements and connections.
func TestTheApplicationObservesNoChange(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.run("scripts/release.sh", "--main")
	u := newUser(t, r)
	copyFile := func(name string) { u.write(name, read(t, "tests/install/testdata/application/"+name)) }
	build := func(name string) {
		u.run("go", "mod", "tidy")
		u.run("go", "build", "-o", name)
	}
	copyFile("main.go")
	copyFile("rows.go")
	u.run("go", append([]string{"get"}, beforeTheOutbox...)...)
	build("without")

	u.run("go", "get", outbox)
	copyFile("outbox.go")
	build("with")
	u.requireTestedDrivers()

	for _, driver := range faultyDrivers {
		path, _, _ := strings.Cut(driver, "@")
		u.run("go", "mod", "edit", "-replace", path+"="+driver)
	}
	build("faulty")

	// The faulty drivers must show in these observations, or the comparison would prove nothing.
	for engine, fault := range map[string]string{
		"sqlite": "row nil: bytes", "postgres": "lost response 1", "pgxpool": "", "mysql": "",
	} {
		t.Run(engine, func(t *testing.T) {
			u.t = t
			newDatabase := databases(t, engine)
			before := observe(u, "without", engine, newDatabase())
			got := differences(before, observe(u, "with", engine, newDatabase()))
			require.ElementsMatch(t, slices.Collect(maps.Keys(intended[engine])), slices.Collect(maps.Keys(got)), got)
			if fault != "" {
				require.Contains(t, differences(before, observe(u, "faulty", engine, newDatabase())), fault)
			}
		})
	}
}

// databases returns a function that makes a database on one server, and returns the DSNs that the
// application takes as its arguments.
func databases(t *testing.T, engine string) func() (dsns []string) {
	switch engine {
	case "sqlite":
		return func() []string { return []string{rig.SQLiteDSN(filepath.Join(t.TempDir(), "app.db"))} }
	case "mysql":
		// Only the performance schema lists a connection's variables.
		server, err := mysqltest.Start(mysqltest.MySQL, false, "--performance-schema=ON")
		require.NoError(t, err)
		t.Cleanup(server.Stop)
		return func() []string {
			direct, err := mysql.ParseDSN(server.CreateDatabase(t))
			require.NoError(t, err)
			direct.ParseTime = true
			losing := direct.Clone()
			losing.Addr = loseResponses(t, direct.Addr)
			return []string{direct.FormatDSN(), losing.FormatDSN()}
		}
	}
	return func() []string {
		direct, err := url.Parse(rig.CreateDatabase(t))
		require.NoError(t, err)
		losing := *direct
		losing.Host = loseResponses(t, direct.Host)
		return []string{direct.String(), losing.String()}
	}
}

// observe runs a build of the application.
func observe(u user, program, engine string, dsns []string) (observed map[string]string) {
	output := u.run("./"+program, append([]string{engine}, dsns...)...)
	lastLine := output[strings.LastIndex(output, "\n")+1:] // a driver may log before it
	require.NoError(u.t, json.Unmarshal([]byte(lastLine), &observed), output)
	return observed
}

// loseResponses returns the address of a proxy that closes the connection after the server has run
// a transfer. It lets the same transfer pass if it comes again.
func loseResponses(t *testing.T, server string) (addr string) {
	network, err := proxy.New(server)
	require.NoError(t, err)
	t.Cleanup(network.Close)
	var last []byte
	network.OnClient(func(request []byte) {
		if bytes.Contains(request, []byte("balance + 10")) && !bytes.Equal(request, last) {
			last = slices.Clone(request)
			network.BeforeNextReply(network.Cut)
		}
	})
	return network.Addr()
}

// differences describes each observation that is not the same in both runs.
func differences(before, after map[string]string) map[string]string {
	found := map[string]string{}
	for _, names := range []map[string]string{before, after} {
		for name := range names {
			if before[name] != after[name] {
				found[name] = fmt.Sprintf("%.80q became %.80q", before[name], after[name])
			}
		}
	}
	return found
}
