// Command mysql measures how fast the outbox drains on MariaDB or MySQL, beside a hand-written
// client on the same server.
//
//	go run ./mysql -n 100000 -runs 5
//
// tests/bench/README.md explains the numbers.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/bench/internal/contender"
	"github.com/gorm-outbox/outbox/tests/internal/mysqltest"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// drainer keeps messages in a database and delivers them.
type drainer interface {
	setup(ctx context.Context) error
	fill(ctx context.Context, payloads []string) error
	drain(ctx context.Context, handle func(payload []byte)) error
	unfinished(ctx context.Context) (int, error)
}

// library is the outbox with BatchSize 1000.
type library struct {
	db      *gorm.DB
	keys    int // ordering keys; zero: messages have none
	tenants int // tenants, with fair claims; zero: a plain outbox
}

func (l library) setup(context.Context) error { return l.db.Use(outbox.Plugin{Fair: l.tenants > 0}) }

func (l library) fill(ctx context.Context, payloads []string) error {
	messages := make([]outbox.Message, len(payloads))
	for i, payload := range payloads {
		messages[i] = outbox.Message{Topic: "orders", Type: "order_placed", Payload: json.RawMessage(payload)}
		number := contender.Number([]byte(payload))
		if l.keys > 0 {
			messages[i].OrderingKey = fmt.Sprint("order:", number%l.keys)
		}
		if l.tenants > 0 {
			messages[i].TenantID = fmt.Sprint("tenant-", number%l.tenants)
		}
	}
	return l.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, messages)
		return err
	})
}

func (l library) drain(ctx context.Context, handle func(payload []byte)) error {
	p, err := outbox.NewProcessor(l.db, outbox.ProcessorConfig{
		BatchSize: 1000, Timeout: time.Second,
		Transports: map[string]outbox.Transport{"orders": outbox.TransportFunc(
			func(_ context.Context, d outbox.Delivery) (string, error) {
				handle(d.Payload)
				return "", nil
			},
		)},
	})
	if err != nil {
		return err
	}
	return p.Run(ctx)
}

func (l library) unfinished(ctx context.Context) (int, error) {
	n, err := outbox.Count(l.db.WithContext(ctx), outbox.Filter{
		Statuses: []outbox.Status{outbox.StatusPending, outbox.StatusProcessing},
	})
	return int(n), err
}

// contestant is one of the drains that a run compares.
type contestant struct {
	name string
	open func(db *gorm.DB, pool *sql.DB) drainer
}

func plain(db *gorm.DB, _ *sql.DB) drainer { return library{db: db} }

// The drains of a run. The first is what the others are compared with.
var (
	againstRaw = []contestant{
		{"raw-mysql", func(_ *gorm.DB, pool *sql.DB) drainer { return rawMySQL{pool} }}, {"outbox-1000", plain},
	}
	againstPlain = []contestant{
		{"outbox-1000", plain},
		{"10,000 keys", ordered(10_000)}, {"10 keys", ordered(10)},
		{"fair, 1 tenant", fair(1)}, {"fair, 1,000 tenants", fair(1000)},
	}
)

func ordered(keys int) func(*gorm.DB, *sql.DB) drainer {
	return func(db *gorm.DB, _ *sql.DB) drainer { return library{db: db, keys: keys} }
}

func fair(tenants int) func(*gorm.DB, *sql.DB) drainer {
	return func(db *gorm.DB, _ *sql.DB) drainer { return library{db: db, tenants: tenants} }
}

func main() {
	n := flag.Int("n", 100_000, "`messages` in a drain")
	runs := flag.Int("runs", 5, "`repetitions`, of which the median counts")
	walks := flag.Bool("walks", false, "compare ordered and fair drains with the plain one")
	onMySQL := flag.Bool("mysql", false, "measure MySQL instead of MariaDB")
	flag.Parse()
	product := mysqltest.MariaDB
	if *onMySQL {
		product = mysqltest.MySQL
	}
	contestants := againstRaw
	if *walks {
		contestants = againstPlain
	}
	if err := run(context.Background(), product, contestants, *n, *runs); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, product mysqltest.Product, contestants []contestant, n, runs int) error {
	server, err := mysqltest.Start(product, true, "--innodb-buffer-pool-size=512M", "--innodb-log-file-size=1G")
	if err != nil {
		return err
	}
	defer server.Stop()
	ratios := make([][]float64, len(contestants))
	for i := range runs {
		var first float64
		for c, contestant := range contestants {
			rate, err := measure(ctx, server, fmt.Sprintf("run_%d_%d", i, c), n, contestant.open)
			if err != nil {
				return fmt.Errorf("%s: %w", contestant.name, err)
			}
			if c == 0 {
				first = rate
			}
			ratios[c] = append(ratios[c], rate/first)
			fmt.Printf("%s %.0f/s, ratio %.2f\n", contestant.name, rate, rate/first)
		}
	}
	for c, contestant := range contestants {
		slices.Sort(ratios[c])
		fmt.Printf("%s: median ratio %.2f\n", contestant.name, ratios[c][runs/2])
	}
	return nil
}

// measure fills a fresh database and returns how many messages a second its drain delivers. It fails
// unless each message is delivered once and recorded.
func measure(
	ctx context.Context, server *mysqltest.Server, name string, n int, open func(*gorm.DB, *sql.DB) drainer,
) (rate float64, err error) {
	cfg := &gorm.Config{Logger: logger.Discard}
	db, err := gorm.Open(mysql.Open(server.DSN("")), cfg)
	if err != nil {
		return 0, err
	}
	if err := db.Exec("CREATE DATABASE " + name).Error; err != nil {
		return 0, err
	}
	if db, err = gorm.Open(mysql.Open(server.DSN(name)), cfg); err != nil {
		return 0, err
	}
	pool, err := db.DB()
	if err != nil {
		return 0, err
	}
	defer pool.Close()
	pool.SetMaxIdleConns(10)
	d := open(db, pool)
	if err := d.setup(ctx); err != nil {
		return 0, err
	}
	for from := 0; from < n; from += 1000 {
		payloads := make([]string, min(1000, n-from))
		for i := range payloads {
			payloads[i] = string(contender.Payload(from + i))
		}
		if err := d.fill(ctx, payloads); err != nil {
			return 0, err
		}
	}
	draining, stop := context.WithCancel(ctx)
	defer stop()
	delivered, repeated := make([]atomic.Bool, n), atomic.Int64{}
	var count atomic.Int64
	began := time.Now()
	err = d.drain(draining, func(payload []byte) {
		if delivered[contender.Number(payload)].Swap(true) {
			repeated.Add(1)
		}
		if int(count.Add(1)) == n {
			stop()
		}
	})
	rate = float64(n) / time.Since(began).Seconds()
	left, countErr := d.unfinished(ctx)
	switch {
	case err != nil:
		return 0, err
	case countErr != nil:
		return 0, countErr
	case repeated.Load() > 0 || left > 0:
		return 0, fmt.Errorf("%d were delivered twice, %d are not recorded", repeated.Load(), left)
	}
	return rate, nil
}
