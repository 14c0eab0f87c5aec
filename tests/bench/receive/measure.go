package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/gorm-outbox/outbox/tests/internal/proxy"
)

// effects counts the rows, the events that have one, and the events that should have one: in each
// partition, all up to the last that was handled.
const effects = `
SELECT coalesce(sum(total), 0)::int, coalesce(sum(once), 0)::int, coalesce(sum(due), 0)::int
FROM (SELECT count(*) AS total, count(DISTINCT order_id) AS once, max(order_id) / $1 + 1 AS due
	FROM reservations GROUP BY order_id % $1) AS partitions`

// measure runs a contender in a new process, with a new database and a new group or queue.
func (s *servers) measure(
	ctx context.Context, w workload, contender string,
) (values map[string]float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute+*duration)
	defer cancel()
	s.trials++
	j := job{
		Contender: contender, Source: w.name, Group: fmt.Sprint("warehouse", s.trials),
		Work: w.work, WarmUp: w.warmUp, Duration: *duration,
	}
	if w.rabbitMQ {
		j.RabbitMQ = s.rabbitMQ
		if err := s.fillQueue(ctx, w); err != nil {
			return nil, err
		}
	} else {
		j.Kafka = s.kafka.Addrs()
	}
	if w.roundTrip > 0 {
		far, err := proxy.New(j.Kafka[0])
		if err != nil {
			return nil, err
		}
		defer far.Close()
		// Delay would also hold up each chunk of a response, which limits the bandwidth.
		far.OnClient(func([]byte) { time.Sleep(w.roundTrip) })
		j.Proxy = far.Addr()
	}
	if j.DSN, err = s.postgres.CreateDatabase(ctx, j.Group); err != nil {
		return nil, err
	}
	if values, err = j.inProcess(ctx); err != nil {
		return nil, err
	}
	if err := s.check(ctx, j.DSN, w, int(values[handled])); err != nil {
		return nil, err
	}
	return values, s.postgres.DropDatabase(ctx, j.Group)
}

func (j job) inProcess(ctx context.Context) (values map[string]float64, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(j)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, consumerCommand, string(encoded))
	cmd.Env = append(os.Environ(), "GOGC=", "GOMEMLIMIT=") // scripts/env.sh changes the defaults
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	if err != nil {
		return nil, errors.Join(err, ctx.Err())
	}
	err = json.Unmarshal(output, &values)
	return values, err
}

// check returns an error unless each event that the consumer has reached took effect exactly once.
func (s *servers) check(ctx context.Context, dsn string, w workload, counted int) error {
	pool, err := s.postgres.Connect(dsn)
	if err != nil {
		return err
	}
	defer pool.Close()
	var rows, distinct, due int
	err = pool.QueryRowContext(ctx, effects, w.partitions).Scan(&rows, &distinct, &due)
	switch {
	case err != nil:
		return err
	case rows != distinct || distinct != due || rows < counted:
		return fmt.Errorf("%d rows for %d of %d events, after %d calls of the handler",
			rows, distinct, due, counted)
	case rows == w.events:
		return errors.New("the backlog ran out; raise -size")
	}
	return nil
}
