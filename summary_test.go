package outbox

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSummaryErrReportsOnlyTheDatabase(t *testing.T) {
	for name, s := range map[string]Summary{
		"nothing due":        {},
		"failed messages":    {Claimed: 4, Retried: 1, Failed: 1, Rejected: 1, Expired: 1},
		"a lost lease":       {Claimed: 1, Lost: 1},
		"a dead letter":      {DeadLetterErrors: 1},
		"a hold":             {Held: 1, Stopped: StoppedByHold},
		"a rate":             {Stopped: StoppedByRate},
		"no progress":        {Stopped: StoppedWithoutProgress},
		"a deadline":         {Released: 1, Stopped: StoppedByContext},
		"a successful retry": {Sent: 1, LastError: "40001"},
	} {
		require.NoError(t, s.Err(), name)
	}

	require.EqualError(t, Summary{Errors: 1, LastError: "57P01"}.Err(),
		"outbox: the database failed during processing (last error: 57P01)")
	require.EqualError(t, Summary{Stopped: StoppedByDatabase}.Err(),
		"outbox: the database failed during processing")
}
