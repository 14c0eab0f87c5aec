package features

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// reportWhatsApp posts one webhook about the messages to a number. Each status is a name and a
// second, such as "failed 2".
func (s *shop) reportWhatsApp(number string, statuses ...string) {
	s.Helper()
	var objects []string
	for _, status := range statuses {
		name, second, _ := strings.Cut(status, " ")
		objects = append(objects, fmt.Sprintf(
			`{"id":"whatsapp:%s","status":%q,"timestamp":"180000000%s"}`, number, name, second))
	}
	body := `{"entry":[{"changes":[{"value":{"statuses":[` + strings.Join(objects, ",") + `]}}]}]}`
	s.post("whatsapp", body,
		http.Header{"X-Hub-Signature-256": {fmt.Sprintf("sha256=%x", sign(body))}})
}

func TestWhatsAppIsDeliveredToOneDeviceAndFailsOnAnother(t *testing.T) {
	cases := []struct {
		webhooks [][]string
		want     outbox.ReportStatus
		fallback bool
	}{
		{[][]string{{"delivered 1"}, {"failed 2"}}, outbox.ReportDelivered, false},
		{[][]string{{"read 1"}, {"failed 1"}}, outbox.ReportDelivered, false},
		{[][]string{{"failed 2", "delivered 1"}}, outbox.ReportDelivered, false},
		{[][]string{{"failed 1"}, {"delivered 1"}, {"failed 1"}}, outbox.ReportDelivered, true},
		{[][]string{{"failed 1"}, {"failed 2"}}, outbox.ReportFailed, true},
	}
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			s := openShop(t, engine.Open(t, gorm.Config{}))
			for i, c := range cases {
				number := fmt.Sprint("+1202555011", i)
				rig.Enqueue(t, s.db, outbox.Message{Topic: "whatsapp", Type: "code", Recipient: number})
				s.expect("whatsapp code " + number)
				for _, statuses := range c.webhooks {
					s.reportWhatsApp(number, statuses...)
				}
				require.EqualValues(t, c.want, rig.Scalar[string](t, s.db,
					"SELECT report_status FROM outbox WHERE external_id = ?", "whatsapp:"+number), c)
				if c.fallback {
					s.expect("sms code " + number)
				}
				s.expect()
			}
		})
	}
}
