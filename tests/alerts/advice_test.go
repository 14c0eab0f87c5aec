package alerts

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

const guideFile = "../../docs/monitoring.md"

func read(t *testing.T, file string) string {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}

// advice returns the row of an alert in the guide.
func advice(t *testing.T, alert string) string {
	row := regexp.MustCompile("(?m)^\\| `" + alert + "` \\|.*").FindString(read(t, guideFile))
	require.NotEmpty(t, row, alert)
	return row
}

// follow returns a remedy: the provider works again, and the operator runs the redrive that the
// guide gives for an alert.
func follow(alert string, category policy.Category) func(*shop) {
	return func(s *shop) {
		found := regexp.MustCompile("`outbox (redrive [^`]+)`").FindStringSubmatch(advice(s.t, alert))
		require.NotNil(s.t, found, "the guide has no command for %s", alert)
		repairAnd(strings.NewReplacer(
			"--topic …", "--topic "+topic, "--category …", "--category "+string(category),
			"--died-from …", "--died-from "+s.samples.began.Format(time.RFC3339),
		).Replace(found[1]))(s)
	}
}

// afterOutage follows the advice for OutboxFailing, and skips the backoff as "Retry now" does.
func afterOutage(s *shop) {
	follow("OutboxFailing", policy.CategoryNetwork)(s)
	_, err := outbox.Redrive(s.operator, outbox.RedriveOptions{
		Filter: outbox.Filter{Topic: topic, Statuses: []outbox.Status{outbox.StatusPending}, Many: true},
	})
	require.NoError(s.t, err)
}

// addHistory adds messages that died two days ago, of every cause that a situation has. No remedy
// may touch them.
func (s *shop) addHistory() {
	then := time.Now().Add(-48 * time.Hour)
	for category, status := range map[policy.Category]outbox.Status{
		policy.CategoryNumber: outbox.StatusRejected, policy.CategoryTemplate: outbox.StatusRejected,
		policy.CategoryRejected: outbox.StatusRejected, policy.CategoryNetwork: outbox.StatusFailed,
	} {
		s.enqueue(1, outbox.Message{Type: "old"})
		rig.Exec(s.t, s.operator, `UPDATE outbox SET status = ?, last_error_category = ?, attempts = 1,
			created_at = ?, updated_at = ?, dead_at = ? WHERE status = 'pending'`,
			status, category, then, then, then)
	}
	s.history = s.readHistory()
}

func (s *shop) readHistory() string {
	return rig.Scalar[string](s.t, s.operator,
		"SELECT string_agg(o::text, E'\\n' ORDER BY id) FROM outbox o WHERE type = 'old'")
}

// The situations "retries that outnumber…" and "a crashed worker" show what these texts describe.
func TestTheAlertsClaimNoMoreThanTheyKnow(t *testing.T) {
	_, failing, _ := strings.Cut(read(t, rulesFile), "alert: OutboxFailing")
	failing, _, _ = strings.Cut(failing, "alert:")
	require.Contains(t, failing, "most attempts fail")
	require.NotContains(t, failing, "are sent")
	require.Contains(t, advice(t, "OutboxLost"), "`"+crashLine+"`")
}
