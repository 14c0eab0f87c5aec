package contract

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"
)

// TestChaosAccountsForEveryMessage accounts for every message on each engine.
func TestChaosAccountsForEveryMessage(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		outboxtest.Chaos(t, db, outboxtest.NewRecorder(), outboxtest.ChaosOptions{})
	})
}

// failing is a test that keeps its failures.
type failing struct {
	testing.TB
	texts []string
}

// Errorf implements testing.TB.
func (f *failing) Errorf(format string, args ...any) {
	f.texts = append(f.texts, fmt.Sprintf(format, args...))
}

// FailNow implements testing.TB.
func (*failing) FailNow() { runtime.Goexit() }

// resolved returns a database whose statements a plugin distributes.
func resolved(t *testing.T) *gorm.DB {
	db := rig.OpenGorm(t, rig.SQLite(t), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	require.NoError(t, db.Use(dbresolver.Register(dbresolver.Config{})))
	return db
}

func TestChaosRefusesAResolver(t *testing.T) {
	t.Parallel()
	fake, db := &failing{TB: t}, resolved(t)
	done := make(chan struct{})
	go func() {
		defer close(done)
		outboxtest.Chaos(fake, db, outboxtest.NewRecorder(), outboxtest.ChaosOptions{Messages: 10})
	}()
	<-done
	require.Len(t, fake.texts, 1)
	require.Contains(t, fake.texts[0], "open the database without it")
}

// invoice calls a provider in a hook.
type invoice struct {
	ID   int64
	call func()
}

// AfterCreate implements a hook of GORM.
func (i *invoice) AfterCreate(*gorm.DB) error {
	i.call()
	return nil
}

func TestACallInAHook(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	db, fake, client := resolved(t), &failing{TB: t}, server.Client()
	require.NoError(t, db.AutoMigrate(&invoice{}))
	outboxtest.GuardHTTP(fake, db, client)
	call := func() {
		response, err := client.Get(server.URL)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
	}
	require.NoError(t, db.Create(&invoice{call: call}).Error)
	call()
	require.Len(t, fake.texts, 1)
	require.Contains(t, fake.texts[0], "inside a database transaction")
}
