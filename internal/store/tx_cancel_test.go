package store

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCancelWithALimitReadsALinearNumberOfRows(t *testing.T) {
	all := make([]int64, 30_000)
	for i := range all {
		all[i] = int64(len(all) - i) // due times need not follow the IDs
	}
	for _, limit := range []int{1, 15_000} {
		rows := 0
		q := cancelQueue{read: func(n int) ([]int64, error) {
			rows += min(n, len(all))
			return slices.Clone(firstOf(all, n)), nil
		}}
		var taken []int64
		for n := limit; !q.empty(); n = 10 { // a worker keeps claiming the replacements
			next, err := q.take(n)
			require.NoError(t, err)
			taken = append(taken, next...)
			require.LessOrEqual(t, rows, 4*len(taken))
		}
		require.Equal(t, all, taken)
	}
}
