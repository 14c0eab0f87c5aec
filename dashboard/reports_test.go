package dashboard

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestFailureReportsAreVisible(t *testing.T) {
	for _, tt := range []struct {
		failed, sent int
		attention    bool
	}{{4, 4, false}, {5, 10, false}, {5, 9, true}, {5, 5, true}} {
		t.Run(fmt.Sprint(tt.failed, " of ", tt.sent), func(t *testing.T) {
			withoutHurry(t, func(t *testing.T) {
				h, db := open(t, Options{})
				enqueue(t, db, tt.sent, outbox.Message{Topic: "whatsapp"})
				deliver(t, db, "whatsapp", "web-1", nil)
				require.NoError(t, db.Exec("UPDATE outbox SET report_status = 'failed' WHERE id <= ?", tt.failed).Error)

				overview := pageText(get(t, h, "/"))
				require.Equal(t, tt.attention, strings.Contains(overview, "Most messages sent on whatsapp"))
				require.Equal(t, !tt.attention, strings.Contains(overview, "All messages are on time"))
				for _, path := range []string{"/", "/topic?topic=whatsapp"} {
					page := get(t, h, path)
					require.Equal(t, tt.attention, strings.Contains(pageText(page), "Not delivered"), path)
					require.Equal(t, !tt.attention, strings.Contains(pageText(page), "On time"), path)
					var link string
					for n := range page.Descendants() {
						if n.Data == fmt.Sprint(tt.failed, " reported as failed in the last hour") {
							link = attribute(n.Parent, "href")
						}
					}
					_, query, found := strings.Cut(link, "messages?")
					require.True(t, found, path)
					require.Len(t, getJSON(t, h, "/messages?"+query)["records"], tt.failed)
				}
			})
		})
	}
}
