// Command worker is a process of an earlier release. It creates the outbox, and enqueues and
// delivers messages until its standard input ends. It prints a line after its first delivery.
// Its arguments are the name of a GORM dialect, a DSN, the path of a rig.Journal, and any topics
// whose messages it must fail.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/wire"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

var dialects = map[string]func(string) gorm.Dialector{
	"postgres": postgres.Open, "mysql": mysql.Open, "sqlite": sqlite.Open,
}

func main() {
	if err := run(dialects[os.Args[1]](os.Args[2]), os.Args[3], os.Args[4:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(dialector gorm.Dialector, path string, failing []string) error {
	journal, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	db, err := gorm.Open(dialector, &gorm.Config{Logger: logger.Discard})
	if err != nil {
		return err
	}
	if err := db.Use(outbox.Plugin{}); err != nil {
		return err
	}
	order := func(_ context.Context, d outbox.Delivery) (string, error) {
		_, err := fmt.Fprintf(journal, "begin %d earlier\nend %d earlier\n", d.ID, d.ID)
		return d.ProviderKey, err
	}
	ready := sync.OnceFunc(func() { fmt.Println("delivering") })
	own := func(context.Context, outbox.Delivery) (string, error) {
		ready()
		return "", nil
	}
	encode := func(_ context.Context, d outbox.Delivery) (string, error) {
		w, err := wire.Payload.Encode(d)
		return w.ContentType + " " + string(w.Body), err
	}
	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{
			"orders": outbox.TransportFunc(order), "own": outbox.TransportFunc(own),
			"wire": outbox.TransportFunc(encode),
		},
		BatchSize: 5,
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	ended := make(chan error)
	go func() { ended <- enqueue(ctx, db) }()
	go func() { ended <- failAll(ctx, db, failing, path+".wait") }()
	return errors.Join(processor.Run(ctx), <-ended, <-ended)
}

// failAll fails every message of the topics until ctx ends. It logs nothing, because the test takes
// any log line for a problem. Attempts hang while the file wait exists.
func failAll(ctx context.Context, db *gorm.DB, topics []string, wait string) error {
	if len(topics) == 0 {
		return nil
	}
	fail := func(context.Context, outbox.Delivery) (string, error) {
		for _, err := os.Stat(wait); err == nil && ctx.Err() == nil; _, err = os.Stat(wait) {
			<-time.After(10 * time.Millisecond)
		}
		return "", io.EOF
	}
	transports := map[string]outbox.Transport{}
	for _, topic := range topics {
		transports[topic] = outbox.TransportFunc(fail)
	}
	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: transports, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	return processor.Run(ctx)
}

// enqueue keeps the table busy until ctx ends.
func enqueue(ctx context.Context, db *gorm.DB) (err error) {
	business := enqueueOwn
	if db.Name() == "postgres" { // only there a migration must fail no transaction at all
		business = consumeAndEnqueue
	}
	for err == nil && ctx.Err() == nil {
		err = db.Transaction(business)
		<-time.After(10 * time.Millisecond)
	}
	return err
}

func enqueueOwn(tx *gorm.DB) error {
	_, err := outbox.Enqueue(tx, outbox.Message{Topic: "own"})
	return err
}

// consumeAndEnqueue locks the inbox before the outbox, and so deadlocks with a migration that locks
// both.
func consumeAndEnqueue(tx *gorm.DB) error {
	_, err := outbox.ConsumeOnce(tx, "shop", rand.Text(), func(tx *gorm.DB) error {
		<-time.After(10 * time.Millisecond)
		return enqueueOwn(tx)
	})
	return err
}
