package declared

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// requireBatch saves a random half of n models and then all of them, and requires the messages.
// row returns the ith model and its name in a message.
func requireBatch[T any](t *testing.T, db *gorm.DB, n int, row func(i int) (T, string)) {
	t.Helper()
	require.NoError(t, db.AutoMigrate(new(T)))
	r := rand.New(rand.NewPCG(1, 2))
	var old, all []T
	var want []string
	for _, i := range r.Perm(n) {
		model, name := row(i)
		all = append(all, model)
		if r.IntN(2) == 0 {
			old, want = append(old, model), append(want, "update "+name)
		} else {
			want = append(want, "create "+name)
		}
	}
	require.NoError(t, db.Session(&gorm.Session{SkipHooks: true}).Create(&old).Error)
	require.NoError(t, db.Save(&all).Error)
	require.Equal(t, want, rig.TypesOf(rig.Records(t, db)))
	rig.Exec(t, db, "DELETE FROM outbox")
}

func TestALargeBatchTellsNewRowsFromOldOnes(t *testing.T) {
	rig.Long(t, "large batches")
	eachEngine(t, &seat{}, func(t *testing.T, db *gorm.DB) {
		requireBatch(t, db, 600, func(i int) (seat, string) {
			return seat{i % 7, -i, ""}, fmt.Sprint("seats ", i%7, -i)
		})
		requireBatch(t, db, 600, func(i int) (label, string) {
			name := fmt.Sprint("é'?;/", i)
			return label{name, i}, "labels " + name
		})
		requireBatch(t, db, 100, func(i int) (reading, string) {
			at := instant.Add(time.Duration(i/2) * time.Hour)
			return reading{"s", []byte{byte(i%2) * 255}, at, i}, fmt.Sprint("readings ", i)
		})
	})
}

// The server converts a key to the type of its column.
func TestABatchFindsKeysInAnyCharacterSet(t *testing.T) {
	eachShop(t, func(s shop) {
		for _, column := range []string{
			"varchar(20) CHARACTER SET latin1", "char(20) COLLATE utf8mb4_bin", "varbinary(20)",
			"varchar(20) COLLATE utf8mb4_unicode_ci",
		} {
			s.exec("DROP TABLE IF EXISTS labels")
			s.exec("CREATE TABLE labels (name " + column + " PRIMARY KEY, uses bigint)")
			s.exec("INSERT INTO labels VALUES ('é', 0)")
			require.NoError(s.t, s.db.Save([]label{{"a", 1}, {"é", 1}, {"ü", 1}}).Error, column)
			s.require("1:0 2:0 3:0", "create labels a", "update labels é", "create labels ü")
		}
	})
}

// levy has three columns, and no messages that would slow down its test.
type levy struct{ ID, Cents, Tax int64 }

func (*levy) OutboxMessages(context.Context, outbox.Change) ([]outbox.Message, error) {
	return nil, nil
}

// GORM's statement has 51,000 of the 65,535 parameters that MySQL allows.
func TestABatchThatFitsWithoutMessagesFitsWithThem(t *testing.T) {
	db := rig.OpenGorm(t, rig.MySQL(t), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	require.NoError(t, db.AutoMigrate(&levy{}))
	all := make([]levy, 17_000)
	for i := range all {
		all[i].ID = int64(i + 1)
	}
	require.NoError(t, db.Save(&all).Error)
}

// BenchmarkSaveExisting saves rows that exist on MySQL: without messages, with a call of EnqueueAll,
// and with declared messages. The time per row must not grow with the batch.
func BenchmarkSaveExisting(b *testing.B) {
	for _, n := range []int{1000, 5000, 20_000} {
		for _, way := range []string{"plain", "EnqueueAll", "declared"} {
			b.Run(fmt.Sprint(n, "/", way), func(b *testing.B) { saveExisting(b, n, way) })
		}
	}
}

func saveExisting(b *testing.B, n int, way string) {
	db := rig.OpenGorm(b, rig.MySQL(b), gorm.Config{})
	require.NoError(b, db.AutoMigrate(&label{}))
	labels := make([]label, n)
	var messages []outbox.Message
	for i := range labels {
		labels[i].Name = fmt.Sprint("label-", i)
		if way == "EnqueueAll" {
			ms, _ := labels[i].OutboxMessages(b.Context(), outbox.Change{Op: outbox.OpUpdate})
			messages = append(messages, ms...)
		}
	}
	require.NoError(b, db.Create(&labels).Error)
	require.NoError(b, db.Use(outbox.Plugin{}))
	db = db.Session(&gorm.Session{SkipHooks: way != "declared"})
	for b.Loop() {
		for i := range labels {
			labels[i].Uses++
		}
		require.NoError(b, db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.EnqueueAll(tx, messages)
			return errors.Join(err, tx.Save(&labels).Error)
		}))
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*n), "µs/row")
}
