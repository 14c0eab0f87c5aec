package store

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheIDsOfACallSurviveTheirEncoding(t *testing.T) {
	require.Equal(t, "1000x3 6 2x11", encodeIDs([]int64{
		1000, 1001, 1002, 1008, 1010, 1011, 1012, 1013, 1014, 1015, 1016, 1017, 1018, 1019, 1020,
	}))
	random := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		ids := []int64{random.Int64N(1 << 62)}
		for range random.IntN(maxCall) {
			ids = append(ids, ids[len(ids)-1]+1+random.Int64N(2)*random.Int64N(1000))
		}
		require.Equal(t, ids, decodeIDs(encodeIDs(ids)))
	}
	require.Len(t, decodeIDs("nonsense 1x-5 1x999999999999 7"), maxCall)
}
