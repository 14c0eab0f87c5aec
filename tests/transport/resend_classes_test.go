package transport

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testresend"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// processWith calls ProcessAll for a topic with one entry in Classes, and returns how often its
// DeadLetter function has run.
func (m *mailing) processWith(key policy.Category, class policy.Class) (deadLetters int) {
	var calls atomic.Int64
	job := &mailJob{mailing: m, cut: new(atomic.Bool)}
	p, err := outbox.NewProcessor(m.db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{mails: {
			Transport: job.transport(), Classes: map[policy.Category]policy.Class{key: class},
			DeadLetter: func(*gorm.DB, outbox.Record) error { calls.Add(1); return nil },
		}},
		Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(m, err)
	require.NoError(m, p.ProcessAll(context.Background()).Err())
	return int(calls.Load())
}

func TestARevokedResendKeyRejectsABatchIfClassesSaySo(t *testing.T) {
	for class, rejected := range map[policy.Class]int{"": 0, policy.Permanent: 30} {
		inMailing(t, testresend.Rules{}, func(m *mailing) {
			var paths []string
			m.network = func(_ *mailJob, r *http.Request, _ func() *http.Response) (*http.Response, error) {
				paths = append(paths, r.URL.Path)
				body := io.NopCloser(strings.NewReader(`{"name": "invalid_api_key"}`))
				return &http.Response{StatusCode: http.StatusForbidden, Body: body}, nil
			}
			m.enqueue(30, nil)
			require.Equal(m, rejected, m.processWith(policy.CategoryCredentials, class))
			require.Equal(m, rejected,
				m.count("status = 'rejected' AND attempts = 1 AND last_error_category = 'credentials'"))
			require.Equal(m, []string{"/emails/batch"}, paths)
		})
	}
}

func TestResendsRejectionsInARowAreFinalIfClassesSaySo(t *testing.T) {
	for class, rejected := range map[policy.Class]int{"": 9, policy.Permanent: 30} {
		inMailing(t, testresend.Rules{}, func(m *mailing) {
			types := map[int]string{}
			for i := range 30 {
				types[i] = malformedEmail
			}
			m.enqueue(30, types)
			require.Equal(m, rejected, m.processWith(policy.CategoryNumber, class))
			require.Equal(m, 30-rejected, m.count("status = 'pending'"))
		})
	}
}

func TestAChangedBodyIsRetriedAtResendIfClassesSaySo(t *testing.T) {
	for class, status := range map[policy.Class]outbox.Status{"": "rejected", policy.Transient: "pending"} {
		inMailing(t, testresend.Rules{}, func(m *mailing) {
			m.disturbRequest(1, loseResponse)
			m.enqueue(1, nil)
			m.processWith(policy.CategoryIdempotencyConflict, class)
			time.Sleep(time.Minute)
			m.domain = "renamed.example"
			m.processWith(policy.CategoryIdempotencyConflict, class)
			var r outbox.Record
			require.NoError(m, m.db.First(&r).Error)
			require.Equal(m, "invalid_idempotent_request", *r.LastErrorCode)
			require.Equal(m, status, r.Status)
			if status == outbox.StatusRejected {
				return
			}
			require.GreaterOrEqual(m, r.DueAt.Sub(r.UpdatedAt), time.Minute)

			time.Sleep(2 * time.Minute)
			m.domain = verifiedDomain
			m.processWith(policy.CategoryIdempotencyConflict, class)
			m.requireArrivedOnce(1)
		})
	}
}
