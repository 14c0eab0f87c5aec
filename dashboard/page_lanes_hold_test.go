package dashboard

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

const resumeNewsletter = "/resume?topic=email&type=newsletter"

var (
	newsletter     = outbox.Message{Topic: "email", Type: "newsletter", TenantID: "acme"}
	newsletterLane = url.Values{"topic": {"email"}, "type": {"newsletter"}}
)

func TestResumingCountsTheUnsentMessagesOfTheLane(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 2, newsletter)
	deliver(t, db, "email", "w", nil)
	enqueue(t, db, 3, outbox.Message{Topic: "email", Type: "reset", TenantID: "globex"})
	enqueue(t, db, 5, outbox.Message{Topic: "sms", Type: "newsletter", TenantID: "globex"})
	require.NotContains(t, pageText(get(t, h, resumeNewsletter)), "unsent", "there is nothing to resume")

	postForm(t, h, "/pause", newsletterLane)
	require.Contains(t, pageText(get(t, h, resumeNewsletter)), "The lane has 0 unsent messages.")
	enqueue(t, db, 1, newsletter)
	require.Contains(t, pageText(get(t, h, resumeNewsletter)), "The lane has 1 unsent message.")
	for query, want := range map[string]string{"topic=email": "4", "topic=email&tenant=globex": "3"} {
		lane, err := url.ParseQuery(query)
		require.NoError(t, err)
		postForm(t, h, "/pause", lane)
		require.Contains(t, pageText(get(t, h, "/resume?"+query)), "The lane has "+want+" unsent messages.")
	}
	for range countLimit / 1000 {
		enqueue(t, db, 1000, newsletter)
	}
	require.Contains(t, pageText(get(t, h, resumeNewsletter)), "The lane has 10,000+ unsent messages.")
}

// The job goes on enqueueing in a database that had nothing to cancel.
func TestAFleetCountsWhatAResumeSendsInEachDatabase(t *testing.T) {
	f, eu, us := regions(t, outbox.Plugin{})
	enqueue(t, eu, 20, newsletter)
	postForm(t, f, "/pause", newsletterLane)
	postForm(t, f, "/cancel", preview(t, f, "/cancel", newsletterLane))
	enqueue(t, us, 700, newsletter)
	require.Regexp(t, `EU: The lane has 0 unsent messages\..* US: The lane has 700 unsent messages\.`,
		pageText(get(t, f, resumeNewsletter)))
}

func TestAUserWhoMayNotViewALaneGetsNoCount(t *testing.T) {
	h, db := open(t, Options{Authorize: func(_ *http.Request, a Action) error {
		if a.Verb == Pause || a.TenantID == "acme" {
			return nil
		}
		return errors.New("only acme")
	}})
	enqueue(t, db, 7, newsletter)
	postForm(t, h, "/pause", newsletterLane)
	postForm(t, h, "/pause", url.Values{"topic": {"email"}, "tenant": {"acme"}})
	require.NotContains(t, pageText(get(t, h, resumeNewsletter)), "unsent")
	require.Contains(t, pageText(get(t, h, "/resume?topic=email&tenant=acme")), "The lane has 7 unsent messages.")
}

// uncountable is a pool whose counts end with the error of a function.
type uncountable struct {
	*sql.DB
	fail func(context.Context) error
}

func (p uncountable) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if strings.Contains(strings.ToLower(query), "count(") {
		return nil, p.fail(ctx)
	}
	return p.DB.QueryContext(ctx, query, args...)
}

func TestAFailedCountKeepsNobodyFromResuming(t *testing.T) {
	for name, fail := range map[string]func(context.Context) error{
		"an error": func(context.Context) error { return errors.New("private") },
		"too slow": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		t.Run(name, func(t *testing.T) {
			withoutHurry(t, func(t *testing.T) {
				eu, us := sqlitetest.Open(t), sqlitetest.Open(t)
				enqueue(t, eu, 2, newsletter)
				pool, err := us.DB()
				require.NoError(t, err)
				failing := us.WithContext(t.Context())
				failing.Statement.ConnPool = uncountable{pool, fail}
				f, err := NewFleet(map[string]*gorm.DB{"EU": eu, "US": failing}, Options{Authorize: everything})
				require.NoError(t, err)
				postForm(t, f, "/pause", newsletterLane)

				began := time.Now()
				page := get(t, f, resumeNewsletter)
				require.LessOrEqual(t, time.Since(began), DefaultTimeout/2, "on the simulated clock")
				require.Regexp(t, `EU: The lane has 2 unsent messages\..* US: The lane's unsent messages could not be counted\.`,
					pageText(page))
				require.NotContains(t, pageText(page), "private")
				postForm(t, f, "/resume", asOpened(page))
				for _, db := range []*gorm.DB{eu, us} {
					held, err := outbox.Lanes(db)
					require.NoError(t, err)
					require.Empty(t, held)
				}
			})
		})
	}
}
