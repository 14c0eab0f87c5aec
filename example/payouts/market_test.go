package payouts

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
	"gorm.io/gorm/schema"
	"gorm.io/plugin/dbresolver"
)

// TestPayoutsOnServers in tests/examples sets these.
var (
	driver     = flag.String("driver", "sqlite", "sqlite, postgres or mysql")
	primaryDSN = flag.String("primary", "", "DSN of an empty database, unless the driver is sqlite")
	replicaDSN = flag.String("replica", "", "DSN of another empty database, likewise")
)

// workerEnv makes the test binary a worker process. It holds a workerSettings as JSON.
const workerEnv = "PAYOUTS_TEST_WORKER"

type workerSettings struct {
	Database database
	BankURL  string
}

func TestMain(m *testing.M) {
	testnet.Offline()
	if settings := os.Getenv(workerEnv); settings != "" {
		if err := work(settings); err != nil {
			log.Fatal(err)
		}
		return
	}
	m.Run()
}

// work delivers what is due.
func work(settings string) error {
	var s workerSettings
	if err := json.Unmarshal([]byte(settings), &s); err != nil {
		return err
	}
	db, err := s.Database.open()
	if err != nil {
		return err
	}
	if err := db.Use(s.Database.plugin()); err != nil {
		return err
	}
	bank := HTTPBank{URL: s.BankURL, Client: http.DefaultClient}
	processor, err := outbox.NewProcessor(db, config(db, bank, outboxtest.NewRecorder()))
	if err != nil {
		return err
	}
	processor.ProcessAll(context.Background())
	return nil
}

func config(db *gorm.DB, bank Bank, mailer outbox.Transport) outbox.ProcessorConfig {
	return outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{
			"payout": Transport(db, bank),
			"email":  mailer,
		},
	}
}

// database says where a test's tables are. On a server, only their prefix keeps the tests apart.
type database struct{ Driver, DSN, Prefix string }

func newDatabase(t *testing.T, dsn, prefix string) database {
	if *driver == "sqlite" {
		dsn = filepath.Join(t.TempDir(), "payouts.db") +
			"?_txlock=immediate&_pragma=journal_mode(WAL)&_pragma=synchronous(OFF)&_pragma=busy_timeout(60000)"
	}
	require.NotEmpty(t, dsn, "a server needs -primary and -replica")
	return database{Driver: *driver, DSN: dsn, Prefix: prefix}
}

func (d database) plugin() outbox.Plugin { return outbox.Plugin{Table: d.Prefix + "outbox"} }

func (d database) open() (*gorm.DB, error) {
	drivers := map[string]func(string) gorm.Dialector{
		"sqlite": sqlite.Open, "postgres": postgres.Open, "mysql": mysql.Open,
	}
	return gorm.Open(drivers[d.Driver](d.DSN), &gorm.Config{
		NamingStrategy: schema.NamingStrategy{TablePrefix: d.Prefix},
		Logger:         logger.Discard,
	})
}

// migrate opens the database until the test ends, and creates the tables of the package.
func (d database) migrate(t *testing.T) *gorm.DB {
	db, err := d.open()
	require.NoError(t, err)
	pool, err := db.DB()
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	require.NoError(t, db.AutoMigrate(&Seller{}, &Payout{}))
	return db
}

// market is the package with a fake bank, and a recorder for its emails.
type market struct {
	*testing.T
	database database
	db       *gorm.DB
	bank     *fakeBank
	bankURL  string
	client   Bank // the transport's
	mailer   *outboxtest.Recorder
	sellers  int
}

var markets atomic.Int64

func newMarket(t *testing.T) *market {
	m := &market{T: t, bank: &fakeBank{t: t}, mailer: outboxtest.NewRecorder()}
	m.database = newDatabase(t, *primaryDSN, fmt.Sprintf("market%d_", markets.Add(1)))
	m.db = m.database.migrate(t)
	require.Equal(t, *driver, m.db.Name())
	require.NoError(t, m.db.Use(m.database.plugin()))

	server := httptest.NewServer(m.bank)
	t.Cleanup(server.Close)
	m.bankURL = server.URL
	m.client = HTTPBank{URL: server.URL, Client: server.Client()}
	return m
}

const owed = 100 // the balance of a new seller, in cents

func (m *market) primary() *gorm.DB { return m.db.Clauses(dbresolver.Write) }

// seller adds a seller who has a balance.
func (m *market) seller(tenant string) Seller {
	m.sellers++
	s := Seller{
		TenantID: tenant, Email: tenant + "@example.com", IBAN: fmt.Sprint("XX", m.sellers), Balance: owed,
	}
	require.NoError(m, m.db.Create(&s).Error)
	return s
}

// payOut returns the pending payout of a new seller.
func (m *market) payOut(tenant string) Payout {
	s := m.seller(tenant)
	require.NoError(m, Create(m.db, tenant, s.ID))
	var p Payout
	require.NoError(m, m.primary().Take(&p, "seller_id = ?", s.ID).Error)
	return p
}

// payOutAndLoseTheAnswer returns a payout that is pending although the bank has paid it.
func (m *market) payOutAndLoseTheAnswer() Payout {
	p := m.payOut("north")
	m.bank.set(faults{afterPaying: timeout})
	require.Equal(m, 1, m.deliver().Retried)
	m.bank.set(faults{})
	m.expect(p, Pending, 1)
	return p
}

// deliver attempts what is due.
func (m *market) deliver() outbox.Summary {
	m.Helper()
	return outboxtest.DrainWith(m, m.db, config(m.db, m.client, m.mailer))
}

// after lets d pass in the outbox, at the bank and for the payouts, and then delivers.
func (m *market) after(d time.Duration) outbox.Summary {
	m.Helper()
	outboxtest.Elapse(m, m.db, d)
	m.bank.elapse(d)
	var payouts []Payout
	require.NoError(m, m.primary().Find(&payouts).Error)
	for _, p := range payouts {
		require.NoError(m, m.db.Model(&p).Update("created_at", p.CreatedAt.Add(-d)).Error)
	}
	return m.deliver()
}

// useEveryAttempt lets the bank be down until the only waiting message has failed.
func (m *market) useEveryAttempt() {
	m.bank.set(outage)
	for {
		summary := m.after(8 * time.Hour) // more than the longest backoff
		if summary.Failed == 1 {
			break
		}
		require.Equal(m, 1, summary.Retried)
	}
	m.bank.set(faults{})
}

// expect requires a payout's status and the number of transfers to its seller. The seller's balance
// must be back if the payout is refunded, and otherwise be empty.
func (m *market) expect(p Payout, status string, transfers int) {
	m.Helper()
	var stored Payout
	require.NoError(m, m.primary().Take(&stored, "id = ?", p.ID).Error)
	made := m.bank.paidTo(p.IBAN)
	require.Len(m, made, transfers, "transfers")
	require.Equal(m, status, stored.Status)
	if status == Paid {
		require.Equal(m, made[0].ID, stored.TransferID)
		require.EqualValues(m, owed, made[0].Cents)
	}

	var seller Seller
	require.NoError(m, m.primary().Take(&seller, p.SellerID).Error)
	if status == Refunded {
		require.EqualValues(m, owed, seller.Balance)
	} else {
		require.Zero(m, seller.Balance)
	}
}

// waiting returns the ID of the only pending message.
func (m *market) waiting() int64 {
	var ids []int64
	records := m.primary().Table(m.database.plugin().Table)
	require.NoError(m, records.Where("status = ?", outbox.StatusPending).Pluck("id", &ids).Error)
	require.Len(m, ids, 1)
	return ids[0]
}

// redrive requeues the failed messages and those in backoff, and returns their number.
func (m *market) redrive() int {
	n, err := outbox.Redrive(m.db, outbox.RedriveOptions{Filter: outbox.Filter{
		Topic: "payout", Many: true, Statuses: []outbox.Status{outbox.StatusFailed, outbox.StatusPending},
	}})
	require.NoError(m, err)
	return int(n)
}

// sendAgain copies the sent messages that have no copy yet, and returns their number.
func (m *market) sendAgain() int {
	n, err := outbox.SendAgain(m.db, outbox.RedriveOptions{Filter: outbox.Filter{Topic: "payout", Many: true}})
	require.NoError(m, err)
	return int(n)
}

// revise gives the waiting message a new ProviderKey.
func (m *market) revise() {
	id := m.waiting()
	require.NoError(m, m.db.Transaction(func(tx *gorm.DB) error {
		changed, err := outbox.Revise(tx, id, outbox.Revision{Recipient: new("revised")})
		require.NoError(m, err)
		require.True(m, changed)
		return nil
	}))
}

// cancel cancels the waiting message.
func (m *market) cancel() {
	id := m.waiting()
	require.NoError(m, m.db.Transaction(func(tx *gorm.DB) error {
		n, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{id}})
		require.NoError(m, err)
		require.EqualValues(m, 1, n)
		return nil
	}))
}

// killWorkerDuringPayment starts a worker process, and kills it once the bank has paid and before
// the bank responds.
func (m *market) killWorkerDuringPayment() {
	settings, err := json.Marshal(workerSettings{Database: m.database, BankURL: m.bankURL})
	require.NoError(m, err)
	program, err := os.Executable()
	require.NoError(m, err)

	alive, kill := context.WithCancel(m.Context())
	defer kill()
	dead := make(chan struct{})
	defer close(dead)
	m.bank.set(faults{afterPaying: func(http.ResponseWriter, *http.Request) {
		kill()
		<-dead
	}})
	defer m.bank.set(faults{})

	worker := exec.CommandContext(alive, program)
	worker.Env = append(os.Environ(), workerEnv+"="+string(settings))
	output, err := worker.CombinedOutput()
	require.Error(m, err, "the worker has finished: %s", output)
	require.Error(m, alive.Err(), "the worker has failed before it paid: %s", output)
}

// addStaleReplica sends reads to a copy of the sellers and payouts, which never catches up.
func (m *market) addStaleReplica() {
	var sellers []Seller
	require.NoError(m, m.db.Find(&sellers).Error)
	var payouts []Payout
	require.NoError(m, m.db.Find(&payouts).Error)

	replica := newDatabase(m.T, *replicaDSN, m.database.Prefix).migrate(m.T)
	require.NoError(m, replica.Create(sellers).Error)
	require.NoError(m, replica.Create(payouts).Error)
	dialectors := map[string]gorm.Dialector{
		"sqlite":   &sqlite.Dialector{Conn: replica.ConnPool},
		"postgres": postgres.New(postgres.Config{Conn: replica.ConnPool}),
		"mysql":    mysql.New(mysql.Config{Conn: replica.ConnPool}),
	}
	require.NoError(m, m.db.Use(dbresolver.Register(dbresolver.Config{
		Replicas: []gorm.Dialector{dialectors[*driver]},
	})))
}
