package ses_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/transports/internal/provider/reporttest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestAComplaintDatedBeforeTheDeliveryReplacesIt(t *testing.T) {
	s := startSNS(t, time.Now().Add(time.Hour))
	delivered := notification(delivery)
	complained := notification(`{"eventType":"Complaint",`+mail+`,"complaint":{"complaintSubType":null,
		"complaintFeedbackType":"abuse","timestamp":"2016-10-19T23:21:04.000Z"}}`).
		with("Timestamp", "2016-10-19T23:21:05.200Z")
	for _, events := range [][]message{{delivered, complained}, {complained, delivered}} {
		d := reporttest.Open(t, sqlitetest.Open(t), emailID)
		for _, m := range events {
			require.Equal(t, http.StatusOK, d.Post(s.handler(t, d), nil, s.signed(t, m)))
		}
		require.Equal(t, "complained abuse 2016-10-19T23:21:05.2Z", d.Report())
	}
}

func TestTheSubtypeOfAComplaintIsItsCode(t *testing.T) {
	s := startSNS(t, time.Now().Add(time.Hour))
	d := reporttest.Open(t, sqlitetest.Open(t), emailID)
	m := notification(`{"eventType":"Complaint",` + mail + `,"complaint":{
		"complaintSubType":"OnAccountSuppressionList","timestamp":"2016-10-19T23:21:04.000Z"}}`)
	require.Equal(t, http.StatusOK, d.Post(s.handler(t, d), nil, s.signed(t, m)))
	require.Equal(t, "complained OnAccountSuppressionList 2016-10-19T23:21:04Z", d.Report())
	require.True(t, outbox.ReportComplained.Permanent("OnAccountSuppressionList"))
}

func TestAWithheldEmailIsUndeliveredOnce(t *testing.T) {
	s := startSNS(t, time.Now().Add(time.Hour))
	for fields, want := range map[string]int{
		`"complaintSubType":"OnAccountSuppressionList"`:                                 1,
		`"complaintSubType":"OnTenantSuppressionList"`:                                  1,
		`"complaintSubType":"OnAccountSuppressionList","complaintFeedbackType":"abuse"`: 1,
		`"complaintSubType":null,"complaintFeedbackType":"abuse"`:                       0,
	} {
		calls := 0
		d := reporttest.Open(t, sqlitetest.Open(t, outbox.Plugin{
			Undelivered: map[string]func(*gorm.DB, outbox.Record) error{
				"email": func(*gorm.DB, outbox.Record) error { calls++; return nil },
			},
		}), emailID)
		m := notification(`{"eventType":"Complaint",` + mail + `,"complaint":{` + fields + `}}`)
		for range 2 {
			require.Equal(t, http.StatusOK, d.Post(s.handler(t, d), nil, s.signed(t, m)))
		}
		require.Equal(t, want, calls, fields)
	}
}
