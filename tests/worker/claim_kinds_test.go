package worker

import (
	"bytes"
	"context"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

// claimKind is one of the statements by which a worker claims.
type claimKind struct{ past, ordered, fair, only, call, byID bool }

var claimKinds = map[string]claimKind{
	"call":  {call: true},
	"plain": {}, "past": {past: true}, "ordered": {ordered: true}, "keys": {ordered: true, only: true},
	"fair": {fair: true}, "by ID": {byID: true},
}

// claimed is a table with three due records, and a kind of claim.
type claimed struct {
	*testing.T
	claimKind
	db    *gorm.DB
	queue *store.Queue
}

// TestEveryClaimIsInTheTable fails for a new claim method, request field or engine, until it has a
// place in TestEveryClaimKeepsEveryRule.
func TestEveryClaimIsInTheTable(t *testing.T) {
	var methods, fields []string
	for method := range reflect.TypeFor[*store.Queue]().Methods() {
		if strings.HasPrefix(method.Name, "Claim") && method.Name != "Claimers" { // that is a number
			methods = append(methods, method.Name)
		}
	}
	for field := range reflect.TypeFor[store.ClaimRequest]().Fields() {
		fields = append(fields, field.Name)
	}
	const advice = "add it to claimKinds if it selects another statement, and then to this list"
	require.ElementsMatch(t, []string{"Claim", "ClaimFair", "ClaimOrdered"}, methods, advice)
	require.ElementsMatch(t, []string{
		"Topic", "Limit", "Bytes", "Token", "From", "Until", "Owner", "Lease", "AtMostOnce", "Types", "After", "Run",
		"Blocks", "Keys", "Keyed", "ID",
	}, fields, advice)

	tested := []string{"vitess"} // it has MySQL's claims, and make test-vitess runs the contract on it
	for _, engine := range rig.Engines {
		tested = append(tested, engine.Name)
	}
	require.Subset(t, tested, store.Engines(), "add the engine to rig.Engines")
}

// TestEveryClaimKeepsEveryRule holds each hand-written claim statement to the same rules: it skips
// locked records, respects a lease, fences outcomes, and repeats nothing under AtMostOnce.
func TestEveryClaimKeepsEveryRule(t *testing.T) {
	for _, engine := range rig.Engines {
		for name, kind := range claimKinds {
			t.Run(engine.Name+"/"+name, func(t *testing.T) {
				c := claimed{T: t, claimKind: kind, db: engine.Open(t, gorm.Config{})}
				require.NoError(t, c.db.Use(outbox.Plugin{Fair: kind.fair}))
				c.queue = queueOf(t, c.db, kind.fair)
				m := outbox.Message{Topic: "email", TenantID: "a", ScheduledFor: time.Now().Add(-2 * time.Hour)}
				if kind.ordered {
					m.OrderingKey = "a"
				}
				rig.Enqueue(t, c.db, m, m, m)
				if kind.call {
					rig.Exec(t, c.db, "UPDATE outbox SET batch_ids = '1x3', unknown_since = created_at")
				}
				if engine.Name != "sqlite" {
					c.skipsWhatIsLocked()
				}
				c.leasesAndFences()
			})
		}
	}
}

func (c claimed) claim(atMostOnce bool) (claims []*store.Claim) {
	ctx, cancel := context.WithTimeout(c.Context(), rig.Patience/3)
	defer cancel()
	r := store.ClaimRequest{
		Topic: "email", Limit: 10, Run: 10, Lease: time.Hour, Owner: "x", AtMostOnce: atMostOnce,
	}
	if c.call { // the first record brings the others
		r.Keyed, r.Limit = true, 1
	}
	if c.past {
		r.Until = time.Now().Add(-time.Hour)
	}
	var err error
	switch q := c.queue; {
	case c.ordered:
		if c.only {
			r.Keys = []string{store.Key("b", "a"), store.Key("a", "a"), store.Key("a", "a")}
		}
		claims, _, err = q.ClaimOrdered(ctx, r)
	case c.byID:
		for r.ID = 1; r.ID <= 3; r.ID++ {
			r.Until = time.Now().Add(-3 * time.Hour)
			found, err := q.Claim(ctx, r)
			require.NoError(c, err)
			require.Empty(c, found, "a record that was postponed is not taken")
			r.Until = time.Now()
			found, err = q.Claim(ctx, r)
			require.NoError(c, err, "a claim never waits")
			claims = append(claims, found...)
		}
	case c.fair:
		claims, _, err = q.ClaimFair(ctx, r)
	default:
		claims, err = q.Claim(ctx, r)
	}
	require.NoError(c, err, "a claim never waits")
	return claims
}

func (c claimed) skipsWhatIsLocked() {
	lock := rig.Begin(c, c.db)
	require.EqualValues(c, 2, rig.Scalar[int](c, lock, "SELECT id FROM outbox WHERE id = 2 FOR UPDATE"))
	require.Len(c, c.claim(false), map[bool]int{false: 2, true: 0}[c.ordered], "a key is taken whole or not at all")
	require.NoError(c, lock.Rollback().Error)
	rig.Exec(c, c.db, "UPDATE outbox SET status = 'pending', lease_token = NULL, leased_until = NULL")
}

func (c claimed) leasesAndFences() {
	first := c.claim(false)
	require.Len(c, first, 3)
	for _, r := range rig.Records(c, c.db) {
		require.WithinDuration(c, r.UpdatedAt.Add(time.Hour), *r.LeasedUntil, time.Second)
	}
	require.Empty(c, c.claim(false), "a live lease is respected")

	stale := []store.Outcome{{ID: first[0].ID, Token: "stale", Status: policy.StatusSent}}
	written, err := c.queue.Record(c.Context(), stale, false)
	require.NoError(c, err)
	require.Empty(c, written, "an outcome needs the token of its claim")

	if c.call {
		require.NoError(c, c.queue.ForgetCall(c.Context(), []*store.Claim{{ID: 1, Token: "stale"}, first[1]}))
		require.EqualValues(c, 2, rig.Scalar[int](c, c.db, "SELECT max(id) FROM outbox WHERE batch_ids IS NULL"))
		require.EqualValues(c, 2, rig.Scalar[int](c, c.db, "SELECT count(batch_ids) FROM outbox"), "so does a call")
		require.NoError(c, c.queue.StoreCall(c.Context(), first))
	}

	rig.Exec(c, c.db, "UPDATE outbox SET leased_until = created_at")
	if c.call {
		rig.Exec(c, c.db, "UPDATE outbox SET status = 'pending' WHERE id = 1")
	}
	again := c.claim(true)
	require.Len(c, again, 3)
	if c.call {
		again = again[1:]
	}
	for _, claim := range again {
		require.Equal(c, policy.StatusFailed, claim.Closed, "at most once, the last worker may have sent it")
	}
}

// MySQL finds the first record of a key, and locks it with a later statement. In between, a
// transaction commits a record in front of it.
func TestAClaimOnMySQLTakesNoRecordBehindALateOne(t *testing.T) {
	r := rig.NewMariaDB(t)
	m := outbox.Message{Topic: "email", OrderingKey: "a"}
	late := rig.Begin(t, r.DB)
	_, err := outbox.Enqueue(late, m)
	require.NoError(t, err)
	rig.Enqueue(t, r.DB, m)

	dsn, err := driver.ParseDSN(r.DSN)
	require.NoError(t, err)
	link, err := proxy.New(dsn.Addr)
	require.NoError(t, err)
	t.Cleanup(link.Close)
	commit := sync.OnceFunc(func() { late.Commit() })
	link.OnClient(func(sent []byte) {
		if bytes.Contains(sent, []byte("SKIP LOCKED")) {
			commit()
		}
	})
	dsn.Addr = link.Addr()
	c := claimed{T: t, claimKind: claimKinds["ordered"], db: rig.OpenGorm(t, mysql.Open(dsn.FormatDSN()), gorm.Config{})}
	c.queue = queueOf(t, c.db, false)
	require.Empty(t, c.claim(false))
	require.Len(t, c.claim(false), 2)
}
