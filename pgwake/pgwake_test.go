package pgwake

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/jackc/pgx/v5/pgconn"
)

// fading is a connection without notifications that answers some pings and then nothing.
type fading struct{ pings int }

func (*fading) WaitForNotification(ctx context.Context) (*pgconn.Notification, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (f *fading) Ping(ctx context.Context) error {
	if f.pings--; f.pings < 0 {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestASilentConnectionIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := &fading{pings: 3}
		if err := wait(t.Context(), conn); !errors.Is(err, context.DeadlineExceeded) || conn.pings != -1 {
			t.Errorf("wait returned %v with %d pings left", err, conn.pings)
		}
	})
}

func TestTheLogNamesThePooler(t *testing.T) {
	if code := policy.FailureOf(ErrNoNotifications).Code; code != "no_notifications_behind_pooler" {
		t.Errorf("the code is %q", code)
	}
}
