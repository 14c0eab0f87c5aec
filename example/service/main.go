// Command service is a complete service to copy. It takes orders for several shops, confirms each
// by email and announces it to the shop's webhook endpoints. docs/production.md explains it, and
// local.env lists its settings.
//
//	service serve   handles requests and delivers messages
//	service web     only handles requests, for use with the next command
//	service job     delivers the messages that are due, then exits
package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

func main() {
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stderr, nil)))
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once

	var err error
	switch command := strings.Join(os.Args[1:], " "); command {
	case "serve", "web":
		err = serve(ctx, command == "serve")
	case "job":
		err = job(ctx)
	default:
		fmt.Fprintln(os.Stderr, "usage: service serve | web | job")
		os.Exit(2)
	}
	if err != nil {
		slog.Error("exiting", "error", err)
		os.Exit(1)
	}
}

// serve runs until ctx is done or one of its parts fails, and then waits for all of them to stop.
func serve(ctx context.Context, deliver bool) error {
	telemetry, err := newTelemetry()
	if err != nil {
		return err
	}
	db, err := openDatabase(telemetry)
	if err != nil {
		return err
	}
	if err := telemetry.Backlog(db); err != nil {
		return err
	}
	public, err := publicServer(db)
	if err != nil {
		return err
	}
	board, err := newDashboard(db)
	if err != nil {
		return err
	}
	internal := internalServer(board)

	group, ctx := errgroup.WithContext(ctx)
	if deliver {
		processor, closeMail, err := newProcessor(db)
		if err != nil {
			return err
		}
		defer closeMail()
		group.Go(func() error { return processor.Run(ctx) })
	}
	group.Go(func() error { return board.Run(ctx) })
	group.Go(func() error { return listen(ctx, public) })
	group.Go(func() error { return listen(ctx, internal) })
	return group.Wait()
}

// job delivers what is due and deletes old records. It fails only for problems that the alerts
// cannot see in the table, so a provider's outage does not fail it.
func job(ctx context.Context) error {
	db, err := openDatabase(nil)
	if err != nil {
		return err
	}
	processor, closeMail, err := newProcessor(db)
	if err != nil {
		return err
	}
	defer closeMail()

	ctx, cancel := context.WithTimeout(ctx, 4*time.Minute)
	defer cancel()
	summary := processor.ProcessAll(ctx)
	slog.Info("delivered", "summary", summary)
	if summary.Errors+summary.Lost+summary.DeadLetterErrors > 0 {
		return fmt.Errorf("delivering: %s", summary)
	}
	return nil
}

// mustEnv returns a required setting, or exits. Call it only at startup.
func mustEnv(name string) string {
	value := os.Getenv(name)
	if value == "" {
		slog.Error("exiting", "error", name+" is not set")
		os.Exit(2)
	}
	return value
}
