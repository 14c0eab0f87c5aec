package outbox_test

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestBadAddress(t *testing.T) {
	ended := func(status outbox.Status, category string) outbox.Record {
		return outbox.Record{Status: status, LastErrorCategory: &category}
	}
	reported := func(status outbox.ReportStatus, code string) outbox.Record {
		r := outbox.Record{Status: outbox.StatusSent, ReportStatus: &status}
		if code != "" {
			r.ReportCode = &code
		}
		return r
	}
	for want, records := range map[bool]map[string]outbox.Record{
		true: {
			"refused":                 ended(outbox.StatusRejected, "number"),
			"a hard bounce":           reported(outbox.ReportBounced, "HardBounce"),
			"a bounce without a code": reported(outbox.ReportBounced, ""),
			"a complaint":             reported(outbox.ReportComplained, ""),
		},
		false: {
			"zero":                   {},
			"without a category":     {Status: outbox.StatusRejected},
			"a bad template":         ended(outbox.StatusRejected, "template"),
			"suppressed":             ended(outbox.StatusRejected, "suppressed"),
			"retried in a streak":    ended(outbox.StatusPending, "number"),
			"failed in a streak":     ended(outbox.StatusFailed, "number"),
			"delivered":              reported(outbox.ReportDelivered, ""),
			"a full mailbox":         reported(outbox.ReportBounced, "SoftBounce"),
			"failed, as by WhatsApp": reported(outbox.ReportFailed, "131026"),
		},
	} {
		for name, r := range records {
			require.Equal(t, want, r.BadAddress(), name)
		}
	}
}
