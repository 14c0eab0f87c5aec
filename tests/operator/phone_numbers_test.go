package operator

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestSearchAndErasureFindPastedNumbers(t *testing.T) {
	spellings := []string{
		"+12025550100", "12025550100", "(+1) 202 555 0100", "\u202d+1\u00a0(202)\u00a0555\u20110100\u202c",
	}
	const other = "(+1) 202\u00a0555 01001"
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, outbox.Message{Topic: "whatsapp", Recipient: other})
		for _, asked := range []string{spellings[0], spellings[2], spellings[3]} {
			for _, recipient := range spellings {
				rig.Enqueue(t, db, outbox.Message{Topic: "whatsapp", Recipient: recipient})
			}
			found, err := outbox.Search(db, outbox.SearchOptions{
				Filter: outbox.Filter{All: true}, Text: asked, Recipients: true,
			})
			require.NoError(t, err)
			require.Len(t, found.Records, len(spellings), "%q", asked)

			_, err = outbox.Redact(db, outbox.CancelOptions{Filter: outbox.Filter{Recipient: asked}})
			require.NoError(t, err)
			var left []string
			require.NoError(t, db.Table("outbox").Where("recipient <> ''").Pluck("recipient", &left).Error)
			require.Equal(t, []string{other}, left, "%q", asked)
		}
	})
}
