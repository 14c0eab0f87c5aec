package operator

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// liveHeap returns the number of bytes that the process cannot free.
func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // pools keep their buffers for one collection
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The database cannot look for a word without ASCII letters, so every payload is a candidate.
func TestASearchHoldsOnePayloadAtATime(t *testing.T) {
	const records, size = 100, 128 << 10
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		m := outbox.Message{Topic: "email", Payload: []string{"заказ", strings.Repeat("x", size)}}
		for range records {
			rig.Enqueue(t, db, m)
		}
		before, held := liveHeap(), int64(0)
		found, err := outbox.Search(db, outbox.SearchOptions{
			Text: "Заказ", Payloads: true, Filter: outbox.Filter{Limit: 1},
			Allow: func(outbox.Record) bool {
				held = max(held, liveHeap()-before)
				return true
			},
		})
		require.NoError(t, err)
		require.Len(t, found.Records, 1)
		t.Logf("the search holds %d KiB", held>>10)
		require.Less(t, held, int64(records*size/4))
	})
}

func TestAllowMayUseAPoolOfOneConnection(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		m := outbox.Message{Topic: "email", Payload: "заказ"}
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{m}, 3)...)
		pool, err := db.DB()
		require.NoError(t, err)
		pool.SetMaxOpenConns(1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // ends a deadlock
		defer cancel()
		db = db.WithContext(ctx)
		found, err := outbox.Search(db, outbox.SearchOptions{
			Text: "заказ", Payloads: true,
			Allow: func(r outbox.Record) bool {
				stored, err := outbox.Get(db, r.ID, outbox.GetOptions{})
				require.NoError(t, err)
				require.Equal(t, stored, r)
				return true
			},
		})
		require.NoError(t, err)
		require.Len(t, found.Records, 3)
	})
}
