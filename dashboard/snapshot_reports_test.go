package dashboard

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// loseReminders sends six old messages, which are then reported as failed.
func loseReminders(t *testing.T, db *gorm.DB) {
	enqueue(t, db, 6, outbox.Message{Topic: "sms", TenantID: "globex", Delay: 2 * day})
	backdate(t, db, 3*day)
	deliver(t, db, "sms", "web-1", nil)
	require.NoError(t, db.Exec(`UPDATE outbox SET report_status = 'failed', report_code = '131042',
		report_at = sent_at WHERE topic = 'sms'`).Error)
}

// watchedPool calls a function before each query for the latest reports, which fails with its error.
type watchedPool struct {
	*sql.DB
	before func(context.Context) error
}

func (p *watchedPool) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if strings.Contains(query, "GROUP BY topic, report_status") {
		if err := p.before(ctx); err != nil {
			return nil, err
		}
	}
	return p.DB.QueryContext(ctx, query, args...)
}

func beforeReports(t *testing.T, h *Handler, call func(context.Context) error) {
	pool, err := h.db.DB()
	require.NoError(t, err)
	h.db = h.db.WithContext(t.Context())
	h.db.Statement.ConnPool = &watchedPool{pool, call}
}

func TestTheOverviewLinksToUndeliveredReminders(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		single, db := open(t, Options{})
		fleet, eu, _ := openFleet(t, everything)
		loseReminders(t, db)
		loseReminders(t, eu)
		time.Sleep(time.Hour) // the period ends by this clock, which must not be behind SQLite's
		for h, link := range map[http.Handler]string{
			single: "reported as failed or bounced", fleet: "Failures of the last 15 minutes",
		} {
			page := get(t, h, "/")
			require.NotContains(t, pageText(page), "All messages are on time")
			red := withClass(page, "badge bad")
			require.Len(t, red, 1)
			require.Equal(t, "Not delivered", pageText(red[0]))
			require.Contains(t, pageText(get(t, h, linkTo(t, h, "/", link)+"&long=1")), "131042")
		}
	})
}

func TestUndeliveredRemindersShowWithoutTheCountsByMinute(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Logger: slog.New(slog.DiscardHandler)})
		loseReminders(t, db)
		require.NoError(t, db.Exec("DROP TABLE outbox_minutes").Error)
		require.Contains(t, pageText(get(t, h, "/")), "sms Not delivered")
	})
}

func TestATenantsUserSeesNoReportsOfOthers(t *testing.T) {
	h, db := open(t, Options{Authorize: confinedToAcme})
	loseReminders(t, db)
	for _, path := range []string{"/?", "/topic?topic=sms&", "/failures?topic=sms&last=hour&long=1&"} {
		page := request(h, http.MethodGet, path+"tenant=acme", nil).Body.String()
		require.NotRegexp(t, "Not delivered|last 15 minutes|131042|globex", page, path)
	}
}

func TestTheOverviewReadsReportsAtMostOnceAMinute(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		var reads int
		beforeReports(t, h, func(context.Context) error { reads++; return nil })
		loseReminders(t, db)
		get(t, h, "/lanes")
		getJSON(t, h, "/")
		getJSON(t, h, "/topic?topic=sms")
		require.Zero(t, reads, "these responses do not have them")

		for range 12 {
			time.Sleep(5 * time.Second)
			h.overview.expire()
			require.Contains(t, pageText(get(t, h, "/")), "Not delivered")
		}
		require.Equal(t, 1, reads)

		backdate(t, db, 16*time.Minute)
		time.Sleep(10 * time.Second)
		require.Contains(t, pageText(get(t, h, "/")), "All messages are on time")
		require.Equal(t, 2, reads)
	})
}

func TestPagesSurviveReportsThatCannotBeRead(t *testing.T) {
	for name, fault := range map[string]func(context.Context) error{
		"slow":    func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"refused": func(context.Context) error { return errors.New("denied") },
	} {
		t.Run(name, func(t *testing.T) {
			withoutHurry(t, func(t *testing.T) {
				var log strings.Builder
				h, db := open(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
				loseReminders(t, db)
				var reads int
				beforeReports(t, h, func(ctx context.Context) error {
					if reads++; reads <= 2 {
						return fault(ctx)
					}
					return nil
				})
				const warning = "The latest delivery reports could not be read"
				for i, path := range []string{"/", "/topic?topic=sms"} {
					get(t, h, path)
					time.Sleep(5 * time.Second)
					require.Contains(t, pageText(get(t, h, "/")), warning)
					require.Equal(t, i+1, reads)
					time.Sleep(time.Minute)
				}
				require.Equal(t, 1, strings.Count(log.String(), "cannot read delivery reports"))
				shown := pageText(get(t, h, "/"))
				require.Contains(t, shown, "Not delivered")
				require.NotContains(t, shown, warning)
			})
		})
	}
}

func TestAFailedReadDoesNotTurnTheOverviewGreen(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Logger: slog.New(slog.DiscardHandler)})
		loseReminders(t, db)
		require.Contains(t, pageText(get(t, h, "/")), "Not delivered")
		beforeReports(t, h, func(context.Context) error { return errors.New("denied") })
		time.Sleep(2 * time.Minute)
		require.Contains(t, pageText(get(t, h, "/")), "Not delivered")
		time.Sleep(15 * time.Minute)
		require.Contains(t, pageText(get(t, h, "/")), "reports could not be read")
	})
}

func TestTheLongestWaitIsNotGreenWhileAChannelDeliversNothing(t *testing.T) {
	for waiting := range 2 {
		withoutHurry(t, func(t *testing.T) {
			single, db := open(t, Options{})
			fleet, err := NewFleet(map[string]*gorm.DB{"EU": db}, Options{Authorize: everything})
			require.NoError(t, err)
			loseReminders(t, db)
			for range waiting { // on a healthy topic, whose own row stays green
				enqueue(t, db, 1, sale)
				backdate(t, db, time.Second)
			}
			require.Empty(t, withClass(get(t, single, "/"), "huge good"))
			require.Len(t, withClass(get(t, fleet, "/"), "big good"), waiting)

			require.NoError(t, db.Exec("UPDATE outbox SET report_status = NULL").Error)
			time.Sleep(time.Minute)
			require.Len(t, withClass(get(t, single, "/"), "huge good"), 1)
		})
	}
}

func TestATopicLinksToItsUndeliveredReminders(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		loseReminders(t, db)
		time.Sleep(time.Hour) // the period ends by this clock, which must not be behind SQLite's
		link := linkTo(t, h, "/topic?topic=sms", "Failures of the last 15 minutes")
		require.Contains(t, pageText(get(t, h, link+"&long=1")), "131042")
	})
}

func TestReadingReportsDoesNotKeepTheOnlyConnectionOfSQLite(t *testing.T) {
	// One record that is missed or counted twice changes one of these results.
	for lost, undelivered := range map[int]bool{1250: false, 1251: true} {
		withoutHurry(t, func(t *testing.T) {
			h, db := open(t, Options{})
			pool, err := db.DB()
			require.NoError(t, err)
			pool.SetMaxOpenConns(1)
			enqueue(t, db, 1250+lost, outbox.Message{Topic: "sms"})
			require.NoError(t, db.Exec(`UPDATE outbox SET id = id * 10000, status = 'sent', sent_at = created_at,
				report_status = CASE WHEN id <= 1000 OR id > 2250 THEN 'failed' END`).Error)
			var turns int
			beforeReports(t, h, func(ctx context.Context) error {
				turns++
				return pool.PingContext(ctx) // as the application
			})
			text := pageText(get(t, h, "/"))
			require.Equal(t, 3, turns, "one for each 1,000 records")
			require.NotContains(t, text, "could not be read")
			require.Equal(t, undelivered, strings.Contains(text, "Failures of the last 15 minutes"))
		})
	}
}
