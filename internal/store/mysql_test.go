package store

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// MySQLError has the fields of the driver's error.
type MySQLError struct {
	Number   uint16
	SQLState [5]byte
	Message  string
}

func (e *MySQLError) Error() string { return e.Message }

func mysqlFailure(number uint16, state string) error {
	err := &MySQLError{Number: number, Message: "ana@example.test"}
	copy(err.SQLState[:], state)
	return fmt.Errorf("x: %w", errors.Join(nil, err))
}

func TestMySQLErrors(t *testing.T) {
	tests := []struct {
		number                                 uint16
		state                                  string
		refusesStatement, refusesValues, stale bool
	}{
		{1062, "23000", true, true, false},  // duplicate key
		{1406, "22001", true, true, false},  // too long
		{3819, "HY000", true, true, false},  // a CHECK of MySQL's
		{4025, "23000", true, true, false},  // a CHECK of MariaDB's
		{1644, "45000", true, true, false},  // a trigger of the app's
		{1146, "42S02", true, false, false}, // no such table
		{1064, "42000", true, false, false}, // a syntax error
		{1203, "42000", false, false, false},
		{1213, "40001", false, false, false},
		{1205, "HY000", false, false, false},
		{1290, "HY000", false, false, true}, // read-only
		{1053, "08S01", false, false, true}, // shutting down
	}
	for _, tt := range tests {
		err := mysqlFailure(tt.number, tt.state)
		require.Equal(t, fmt.Sprint("code ", tt.number), ErrorCode(err))
		require.Equal(t, tt.refusesStatement, RefusesStatement(err), tt.number)
		require.Equal(t, tt.stale, refusesConnection(err), tt.number)
		if tt.refusesStatement {
			require.Equal(t, tt.refusesValues, RefusesValues(err), tt.number)
		}
	}
	require.Zero(t, mysqlNumber(struct {
		error
		Number int
	}{errors.New("another error"), 1213}))
}

func TestNumberedParams(t *testing.T) {
	args := []any{"a", "b", "c"}
	for statement, want := range map[string]struct {
		text string
		args []any
	}{
		"x = ? AND y = ?":            {"x = ? AND y = ?", args},
		"x = ?2 AND (y = ?2 OR ?1)":  {"x = ? AND (y = ? OR ?)", []any{"b", "b", "a"}},
		"DELETE FROM x WHERE id = 1": {"DELETE FROM x WHERE id = 1", nil},
	} {
		text, used := numberedParams(statement, args)
		require.Equal(t, want.text, text)
		require.Equal(t, want.args, used)
	}
}

func TestCheckMySQL(t *testing.T) {
	good := map[string]string{
		"version": "10.11.19-MariaDB-0+deb12u1", "character_set_client": "utf8mb4", "autocommit": "ON",
		"log_bin": "OFF", "binlog_format": "STATEMENT",
	}
	require.NoError(t, checkMySQL(good))
	for _, tt := range []struct{ name, value, want string }{
		{"version", "8.0.20", ""},
		{"version", "8.4.0", ""},
		{"version", "8.0.19", "version 8.0.19"},
		{"version", "8.0.11-TiDB-v8.5.6", "TiDB"},
		{"tidb_current_ts", "0", "TiDB"},
		{"version", "5.7.44-log", "version 5.7.44"},
		{"version", "10.5.28-MariaDB", "MariaDB 10.6"},
		{"character_set_client", "utf8mb3", "charset=utf8mb4"},
		{"autocommit", "OFF", "remove autocommit"},
		{"log_bin", "ON", "ROW or MIXED"},
	} {
		settings := map[string]string{tt.name: tt.value}
		for name, value := range good {
			if name != tt.name {
				settings[name] = value
			}
		}
		if err := checkMySQL(settings); tt.want == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, tt.want)
		}
	}
}

func TestTimesOfMySQLAreUTC(t *testing.T) {
	want := time.Date(2026, 7, 1, 12, 0, 0, 123456000, time.UTC)
	madrid := time.FixedZone("CEST", 2*60*60)
	for _, given := range []any{
		"2026-07-01 12:00:00.123456", []byte("2026-07-01 12:00:00.123456"),
		time.Date(2026, 7, 1, 12, 0, 0, 123456000, madrid), // as the driver has it under loc
	} {
		require.Equal(t, want, timeOrNull(given, true))
	}
	require.Equal(t, "2026-07-01 12:00:00.123456", mysql{}.param(want.In(madrid)))
}

func TestARunEndsBeforeARecordThatIsNotDue(t *testing.T) {
	locked := map[int64]candidate{}
	for id, c := range []candidate{{due: true}, {due: true}, {due: true}, {}, {due: true}, {due: true, leased: true}} {
		c.Claim = &Claim{ID: int64(id)}
		locked[int64(id)] = c
	}
	for _, tt := range []struct {
		name  string
		ids   []int64
		limit int
		want  int
	}{
		{"all due", []int64{0, 1, 2}, 10, 3},
		{"the limit", []int64{0, 1, 2}, 2, 2},
		{"one is not due", []int64{0, 1, 3, 4}, 10, 2},
		{"the first is not due", []int64{3, 4}, 10, 0},
		{"another worker has the last", []int64{0, 1, 5}, 10, 0},
		{"another claim has locked the last", []int64{0, 1, 6}, 1, 0},
	} {
		run := freeRun(locked, tt.ids, tt.limit)
		require.Len(t, run, tt.want, tt.name)
		for i, c := range run {
			require.Equal(t, tt.ids[i], c.ID, tt.name)
		}
	}
}
