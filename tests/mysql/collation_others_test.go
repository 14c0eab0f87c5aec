package mysql

import (
	"log"
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

func TestTheCollationOfTheOtherTablesIsReported(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		db := open(t, database(t), nil)
		require.Error(t, db.AutoMigrate(&outbox.Record{}), "so MySQL needs no warning of AutoMigrate")
		migrate := func(table string) string {
			var logged strings.Builder
			defer log.SetOutput(log.Writer())
			log.SetOutput(&logged)
			require.NoError(t, outbox.Plugin{Table: table}.Migrate(db))
			return logged.String()
		}
		for _, table := range []string{"outbox", rig.Scalar[string](t, db, "SELECT database()") + ".outbox"} {
			require.Empty(t, migrate(table))
			converted := []string{table + "_lanes", table + "_processed"}
			for _, name := range converted {
				rig.Exec(t, db, "ALTER TABLE "+name+" CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci")
			}
			for i := range converted {
				logged := migrate(table)
				require.Equal(t, 1, strings.Count(logged, "WARN"), logged)
				require.Contains(t, logged, "of "+strings.Join(converted[i:], ", ")+" is not binary")
				remedy := regexp.MustCompile(`run: (.* )(\w+) \(on MariaDB, (\w+)\)`).FindStringSubmatch(logged)
				if isMariaDB(t, db) {
					remedy[2] = remedy[3]
				}
				rig.Exec(t, db, remedy[1]+remedy[2])
			}
			require.Empty(t, migrate(table))
		}
	})
}

func TestTheCollationIsCheckedBesideLockedAndMissingTables(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		db := open(t, database(t), nil)
		require.NoError(t, db.Use(outbox.Plugin{}))
		rig.Exec(t, db, "DROP TABLE outbox_minutes")
		rig.Exec(t, db, "ALTER TABLE outbox_processed CONVERT TO CHARACTER SET latin1")
		holder := rig.Begin(t, db)
		rig.Exec(t, holder, "LOCK TABLES outbox_processed WRITE")
		defer rig.Exec(t, holder, "UNLOCK TABLES")
		var logged strings.Builder
		_, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Transports: rig.Only(rig.Accept), Logger: slog.New(slog.NewTextHandler(&logged, nil)),
		})
		require.NoError(t, err)
		require.Contains(t, logged.String(), "of outbox_processed is not binary")
	})
}

func TestTablesWithDifferentBinaryCollationsAreReported(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		db := open(t, database(t), nil)
		require.NoError(t, db.Use(outbox.Plugin{}))
		start := func() string {
			var logged strings.Builder
			_, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				Transports: rig.Only(rig.Accept), Logger: slog.New(slog.NewTextHandler(&logged, nil)),
			})
			require.NoError(t, err)
			return logged.String()
		}
		convert := func(suffixes ...string) {
			for _, suffix := range suffixes {
				rig.Exec(t, db, "ALTER TABLE outbox"+suffix+" CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin")
			}
		}
		for _, suffix := range []string{"", "_lanes"} {
			convert(suffix)
			logged := start()
			require.Equal(t, 1, strings.Count(logged, "WARN"), logged)
			require.Contains(t, logged, "of outbox"+suffix+" differs")
			require.ErrorContains(t, db.Exec("SELECT 1 FROM outbox JOIN outbox_lanes USING (topic)").Error, "1267")
			remedy := regexp.MustCompile(`run: (.* )(\w+) \(on MariaDB, (\w+)\)`).FindStringSubmatch(logged)
			if isMariaDB(t, db) {
				remedy[2] = remedy[3]
			}
			rig.Exec(t, db, remedy[1]+remedy[2])
			require.Empty(t, start())
		}
		convert("", "_processed", "_lanes", "_minutes", "_operations", "_workers", "_handlers")
		logged := start()
		require.Equal(t, 1, strings.Count(logged, "WARN"), logged)
		require.Contains(t, logged, "ignores trailing spaces")
		require.Contains(t, logged, "run: ALTER TABLE outbox CONVERT TO")
		receipts := rig.Enqueue(t, db, outbox.Message{Topic: "email", IdempotencyKey: "order:7"})
		receipts = append(receipts, rig.Enqueue(t, db, outbox.Message{Topic: "email", IdempotencyKey: "order:7 "})...)
		require.Equal(t, receipts[0].ID, receipts[1].ID, "the warning must be true")
	})
}
