package main

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestOneRoundOfTheSchedulerSendsTheBacklog(t *testing.T) {
	db := sqlitetest.Open(t)
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, slices.Repeat([]outbox.Message{{Topic: "email"}}, 100))
		return err
	}))
	accept := func(context.Context, outbox.Delivery) (string, error) { return "", nil }
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": outbox.TransportFunc(accept)}, BatchSize: 20,
	})
	require.NoError(t, err)
	first := make(chan outbox.Summary, 1)
	var once sync.Once
	scheduler, err := schedule(t.Context(), p, 10*time.Millisecond, func(s outbox.Summary) {
		once.Do(func() { first <- s })
	})
	require.NoError(t, err)
	defer func() { require.NoError(t, scheduler.Shutdown()) }()
	require.Equal(t, 100, (<-first).Sent)
}
