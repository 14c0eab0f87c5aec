package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"time"

	"github.com/gorm-outbox/outbox"
)

func (t *tour) crash(ctx context.Context) error {
	order, err := t.orderOf(ctx, "grace@example.com")
	if err != nil {
		return err
	}
	receipt, err := t.shop.Ship(ctx, order.ID, "P-4712")
	if err != nil {
		return err
	}
	say("app", "ships order %d: record %d", order.ID, receipt.ID)
	messageID, err := t.killWorker(ctx)
	if err != nil {
		return err
	}
	orphans, err := t.show(ctx)
	err = errors.Join(err, same("records after the crash", states(orphans), "processing"))
	if err != nil {
		return err
	}
	return t.reclaim(ctx, orphans[0], order, messageID)
}

// reclaim processes until the lease of the killed worker expires and the message is claimed again.
// It checks when and how that happens.
func (t *tour) reclaim(
	ctx context.Context, orphan outbox.Record, order Order, messageID string,
) error {
	say("processor", "another worker claims every 250 ms; the lease expires within %v …", lease)
	began := time.Now()
	empty, taken, err := t.takeOver(ctx)
	if err != nil {
		return err
	}
	say("processor",
		"%d rounds claimed nothing; the next, after %.1f s, reclaimed the message and sent it",
		empty, time.Since(began).Seconds())
	records, err := t.show(ctx)
	if err := errors.Join(err, same("records", states(records), "sent")); err != nil {
		return err
	}
	copies := func(m Mail) bool { return m.MessageID == messageID }
	err = errors.Join(
		same("sent", taken.Sent, 1),
		same("some rounds claimed nothing", empty > 0, true),
		same("attempts", records[0].Attempts, 2),
		same("sent before the lease expired", records[0].SentAt.Before(*orphan.LeasedUntil), false),
		same("mails", t.mail.Count(withSubject(subjectShipped, order.ID)), 2),
		same("mails with one Message-ID", t.mail.Count(copies), 2),
		same("the id on the record", orNone(records[0].ExternalID), messageID),
	)
	if err == nil {
		say("smtp", "accepted it twice with the same Message-ID, which identifies the duplicate")
	}
	return err
}

// killWorker starts a worker process, waits until the mail server has accepted its mail, and kills
// the worker before it receives the reply. It returns the Message-ID of the mail.
func (t *tour) killWorker(ctx context.Context) (messageID string, err error) {
	release := t.mail.Hold()
	defer release()
	program, err := os.Executable()
	if err != nil {
		return "", err
	}
	worker := exec.CommandContext(ctx, program, "-dsn", t.dsn, "-worker", strconv.Itoa(t.mail.Port))
	worker.Stderr = os.Stderr
	if err := worker.Start(); err != nil {
		return "", err
	}
	say("worker", "process %d starts", worker.Process.Pid)
	ended := make(chan error, 1)
	go func() { ended <- worker.Wait() }()
	select {
	case messageID = <-t.mail.Held:
	case err := <-ended: // it failed, or the context ended
		err = errors.Join(err, ctx.Err())
		return "", fmt.Errorf("   the worker exited before it was killed: %w", err)
	}
	say("worker", "the mail server has accepted the mail but not replied yet; the worker is killed")
	if err := worker.Process.Kill(); err != nil {
		return "", err
	}
	return messageID, same("the worker exited without an error", <-ended == nil, false)
}

// takeOver processes until a round claims the message. It returns the Summary of that round and the
// number of empty rounds before it.
func (t *tour) takeOver(ctx context.Context) (empty int, taken outbox.Summary, err error) {
	for ; ; empty++ {
		if taken = t.worker.ProcessOnce(ctx); taken.Claimed > 0 {
			return empty, taken, nil
		}
		if err := pause(ctx, 250*time.Millisecond); err != nil {
			return empty, taken, err
		}
	}
}

// deliverOnce is the main function of the worker process that scene 6 kills. It delivers only
// email.
func deliverOnce(ctx context.Context, dsn string, mailPort int) (err error) {
	db, err := connect(dsn)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, disconnect(db)) }()
	if err := db.Use(plugin); err != nil {
		return err
	}
	mailer, err := newMailer(mailPort)
	if err != nil {
		return err
	}
	config := workerConfig(map[string]outbox.Transport{topicEmail: mailer})
	worker, err := outbox.NewProcessor(db, config)
	if err != nil {
		return err
	}
	worker.ProcessOnce(ctx)
	return nil
}
