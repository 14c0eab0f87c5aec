package features

import (
	"context"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// sendToTwoAddresses sends a message, and then again to another address. It returns a filter for
// the first address.
func sendToTwoAddresses(t *testing.T, db *gorm.DB) outbox.Filter {
	t.Helper()
	f := outbox.Filter{Recipient: "ana@example.com"}
	rig.Enqueue(t, db, outbox.Message{Topic: "email", Recipient: f.Recipient})
	rig.Drain(t, db, rig.ByType)
	_, err := outbox.SendAgain(db, outbox.RedriveOptions{Filter: f, NewRecipient: "a@example.org"})
	require.NoError(t, err)
	rig.Drain(t, db, rig.ByType)
	return f
}

func TestARepeatedErasureFindsTheCopyForAnotherAddress(t *testing.T) {
	for name, erase := range map[string]func(*gorm.DB, outbox.Filter, func(int64)) (int64, error){
		"redact": func(db *gorm.DB, f outbox.Filter, progress func(int64)) (int64, error) {
			return outbox.Redact(db, outbox.CancelOptions{Filter: f, Progress: progress})
		},
		"purge": func(db *gorm.DB, f outbox.Filter, progress func(int64)) (int64, error) {
			return outbox.Purge(db, outbox.PurgeOptions{
				Filter: f, Before: time.Now().Add(time.Second), Progress: progress,
			})
		},
	} {
		t.Run(name+" with a limit", func(t *testing.T) {
			rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
				f := sendToTwoAddresses(t, db)
				f.Limit = 1
				for _, want := range []int64{1, 1, 0} {
					n, err := erase(db, f, nil)
					require.NoError(t, err)
					require.Equal(t, want, n)
				}
			})
		})
		t.Run(name+" while the copy is locked", func(t *testing.T) {
			db := rig.NewPostgres(t, gorm.Config{})
			f := sendToTwoAddresses(t, db)
			tx := rig.Begin(t, db)
			rig.Exec(t, tx, "SELECT id FROM outbox WHERE recipient <> ? FOR UPDATE", f.Recipient)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			_, err := erase(db.WithContext(ctx), f, func(int64) { stop() })
			require.ErrorIs(t, err, context.Canceled)
			require.NoError(t, tx.Rollback().Error)

			n, err := erase(db, f, nil)
			require.NoError(t, err)
			require.EqualValues(t, 2, n)
		})
	}
}

func TestErasureFindsANumberWithAndWithoutItsTrunkPrefix(t *testing.T) {
	const bracketed, dialled, written = "+44 (0)20 7946 0958", "+442079460958", "+4402079460958"
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		for _, recipient := range []string{bracketed, dialled, written, "+442079460959"} {
			rig.Enqueue(t, db, outbox.Message{Topic: "whatsapp", Recipient: recipient})
		}
		for recipient, want := range map[string]int{bracketed: 3, dialled: 2, written: 2} {
			n, err := outbox.Redact(db, outbox.CancelOptions{
				Filter: outbox.Filter{Recipient: recipient}, DryRun: true,
			})
			require.NoError(t, err)
			require.EqualValues(t, want, n, recipient)

			found, err := outbox.Search(db, outbox.SearchOptions{Text: recipient, Recipients: true})
			require.NoError(t, err)
			require.Len(t, found.Records, want, recipient)
		}
	})
}
