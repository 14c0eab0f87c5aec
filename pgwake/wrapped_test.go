package pgwake

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"testing"

	"github.com/gorm-outbox/outbox/policy"
)

// wrapped is a driver whose connections have no method Raw.
type wrapped struct{ driver.Conn }

func (w wrapped) Connect(context.Context) (driver.Conn, error) { return w, nil }
func (wrapped) Driver() driver.Driver                          { return nil }
func (wrapped) Close() error                                   { return nil }

func TestTheLogNamesAWrappedDriver(t *testing.T) {
	pool := sql.OpenDB(wrapped{})
	defer pool.Close()
	f := policy.FailureOf((&Listener{pool}).Listen(t.Context(), "outbox", func() {}))
	if f.Code != "driver_hides_pgx:give_pgwake_an_unwrapped_pgx_pool" || f.Class != policy.Permanent {
		t.Errorf("the code is %q, and the class is %v", f.Code, f.Class)
	}
}
