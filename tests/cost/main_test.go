// Package cost checks that what a call reads does not grow with the outbox. It runs every exported
// function that uses the database, and every page of the dashboard, on two databases of which one
// is ten times as large, and compares the rows that the server has read. On PostgreSQL, it
// does so once more with the plans that the calls get when they are repeated.
//
// On PostgreSQL and SQLite, it also compares what calls and bursts of messages read with stale
// statistics and with fresh ones; see stale_test.go. On PostgreSQL, history_test.go draws the past
// of a table at random, and checks the plans of a burst that follows.
//
// Run it with -v to see the numbers.
package cost

import (
	"os"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
