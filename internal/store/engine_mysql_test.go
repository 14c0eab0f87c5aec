package store

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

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
