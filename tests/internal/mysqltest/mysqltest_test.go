package mysqltest

import (
	"database/sql"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestServer(t *testing.T) {
	for _, product := range []Product{MariaDB, MySQL} {
		t.Run(product.Name, func(t *testing.T) { testServer(t, product) })
	}
}

func testServer(t *testing.T, product Product) {
	if testing.Short() {
		t.Skip("left to make test-all: ", product.Name)
	}
	s, err := Start(product, false, "--max-connections=77")
	require.NoError(t, err)
	t.Run("has an empty database", func(t *testing.T) {
		db, err := sql.Open("mysql", s.CreateDatabase(t))
		require.NoError(t, err)
		defer db.Close()
		var tables, connections int
		require.NoError(t, db.QueryRow(
			"SELECT count(*), @@max_connections FROM information_schema.tables WHERE table_schema = database()",
		).Scan(&tables, &connections))
		require.Equal(t, []int{0, 77}, []int{tables, connections})
	})
	dir, process := s.dir, s.process
	s.Stop()
	<-process.Done
	_, err = os.Stat(dir)
	require.ErrorIs(t, err, os.ErrNotExist)
}
