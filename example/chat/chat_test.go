package main

import (
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/example/internal/fakemeta"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

func init() { testnet.Offline() }

// TestChatOnServers in tests/docs sets these.
var (
	onPostgres = flag.String("postgres", "", "DSN of an empty PostgreSQL database, in place of SQLite")
	onMySQL    = flag.String("mysql", "", "DSN of an empty MySQL or MariaDB database, in place of SQLite")
)

func Example() {
	main()
	// Output:
	// Ada writes, and Meta repeats the webhook:
	//   We received: Hello
	//   How can we help? ["Track my order" "Return an item"]
	// The 24-hour window closes, so our next two messages are rejected:
	//   template please_reply
}

// bot is the running program, and the customer of one test.
type bot struct {
	*testing.T
	database gorm.Dialector
	meta     *fakemeta.API
	db       *gorm.DB
	webhook  fakemeta.Webhook
	stop     func()
	customer string
}

func TestChat(t *testing.T) {
	database := sqlite.Open(filepath.Join(t.TempDir(), "chat.db") + sqliteOptions)
	if *onPostgres != "" {
		database = postgres.Open(*onPostgres)
	} else if *onMySQL != "" {
		database = mysql.Open(*onMySQL)
	}
	meta, number := startMeta(), int64(12025550100)
	defer meta.Close()
	for name, test := range map[string]func(*bot){
		"outage":           keepsTheOrderThroughAnOutage,
		"repeated webhook": answersConcurrentWebhooksOnce,
		"failing database": answersAWebhookThatFailedAtFirst,
		"refused window":   sendsOneTemplateAfterRefusals,
		"reported window":  sendsOneTemplateAfterReports,
		"other statuses":   storesOtherStatusesWithoutATemplate,
		"hidden number":    answersAButtonOfAHiddenNumber,
		"stop":             continuesAfterAStop,
	} {
		t.Run(name, func(t *testing.T) {
			number++
			meta.Screen(nil)
			b := &bot{T: t, database: database, meta: meta, customer: fmt.Sprint(number)}
			b.start()
			defer func() { b.stop() }()
			test(b)
		})
	}
}

func (b *bot) start() { b.db, b.webhook, b.stop = serve(b.database, b.meta) }

func (b *bot) write(texts ...string) {
	for _, text := range texts {
		assert.NoError(b, b.webhook.Reply(b.Context(), b.customer+text, b.customer, text))
	}
}

func (b *bot) await(what string, holds func() bool) {
	b.Helper()
	require.Eventually(b, holds, time.Minute, 10*time.Millisecond, what)
}

func (b *bot) count(table, where string, args ...any) (n int64) {
	assert.NoError(b, b.db.Table(table).Where(where, args...).Count(&n).Error)
	return n
}

func (b *bot) chats(status string) int64 {
	return b.count("chats", "phone = ? AND status = ?", "+"+b.customer, status)
}

// received returns the customer's messages, once the outbox has nothing left to send.
func (b *bot) received() (messages []string) {
	b.await("the deliveries", func() bool { return b.count("outbox", "status IN ('pending', 'processing')") == 0 })
	for _, m := range b.meta.To(b.customer) {
		messages = append(messages, describe(m))
	}
	return messages
}

// templates returns the expected templates, which are two if the test has run past midnight.
func (b *bot) templates() []string {
	var records []outbox.Record
	require.NoError(b, b.db.Find(&records, "recipient = ? AND ordering_key IS NOT NULL", "+"+b.customer).Error)
	days := map[int]string{}
	for _, r := range records {
		days[r.CreatedAt.UTC().Day()] = "template please_reply"
	}
	require.NotEmpty(b, days)
	return slices.Collect(maps.Values(days))
}

func answers(texts ...string) (messages []string) {
	for _, text := range texts {
		messages = append(messages, "We received: "+text, `How can we help? ["Track my order" "Return an item"]`)
	}
	return messages
}

func keepsTheOrderThroughAnOutage(b *bot) {
	b.meta.Screen(func(fakemeta.Message) int { return fakemeta.Unavailable })
	b.write("1", "2")
	b.await("a failure", func() bool { return b.count("outbox", "last_error_category = 'network'") > 0 })
	b.meta.Screen(nil)
	b.write("3")
	require.Equal(b, answers("1", "2", "3"), b.received())
}

func answersConcurrentWebhooksOnce(b *bot) {
	texts := []string{"1", "2", "3", "4"}
	var posting sync.WaitGroup
	for _, text := range slices.Repeat(texts, 3) {
		posting.Go(func() { b.write(text) })
	}
	posting.Wait()
	pairs := func(messages []string) [][]string { return slices.Collect(slices.Chunk(messages, 2)) }
	require.ElementsMatch(b, pairs(answers(texts...)), pairs(b.received()))
}

func answersAWebhookThatFailedAtFirst(b *bot) {
	require.NoError(b, b.db.Migrator().RenameTable("chats", "away"))
	require.ErrorContains(b, b.webhook.Reply(b.Context(), b.customer+"1", b.customer, "1"), "500")
	require.NoError(b, b.db.Migrator().RenameTable("away", "chats"))
	b.write("1")
	require.Equal(b, answers("1"), b.received())
}

func sendsOneTemplateAfterRefusals(b *bot) {
	b.meta.Screen(onlyTemplates)
	b.write("1", "2", "3")
	b.await("the dead letters", func() bool { return b.chats("failed") == 6 })
	require.Equal(b, b.templates(), b.received())
}

func sendsOneTemplateAfterReports(b *bot) {
	b.write("1", "2")
	require.Len(b, b.received(), 4)
	for range 2 { // the second round repeats the reports, and also fails the template
		for _, m := range b.meta.To(b.customer) {
			require.NoError(b, b.webhook.Report(b.Context(), m, "failed", fakemeta.WindowClosed))
		}
		require.Equal(b, b.templates(), b.received()[4:])
	}
	require.EqualValues(b, 4, b.chats("failed"))
}

func storesOtherStatusesWithoutATemplate(b *bot) {
	const notOnWhatsApp = 131026
	b.write("1")
	require.Len(b, b.received(), 2)
	sent := b.meta.To(b.customer)
	require.NoError(b, b.webhook.Report(b.Context(), sent[0], "read", 0))
	require.NoError(b, b.webhook.Report(b.Context(), sent[1], "failed", notOnWhatsApp))
	require.NoError(b, b.webhook.Report(b.Context(), fakemeta.Message{ID: "wamid.other"}, "read", 0))
	b.meta.Screen(func(fakemeta.Message) int { return notOnWhatsApp })
	b.write("2")
	b.await("the dead letters", func() bool { return b.chats("failed") == 3 })
	require.EqualValues(b, 1, b.chats("read"))
	require.EqualValues(b, 1, b.count("chats JOIN outbox ON outbox.id = outbox_id", "report_status = 'delivered'"))
	require.EqualValues(b, 4, b.count("outbox", "recipient = ?", "+"+b.customer))
}

func answersAButtonOfAHiddenNumber(b *bot) {
	b.customer = "US.1349"
	require.NoError(b, b.webhook.Post(b.Context(), `{"messages": [{"id": "wamid.button", "from_user_id": "US.1349",
		"type": "interactive", "interactive": {"button_reply": {"id": "track", "title": "Track my order"}}}]}`))
	require.Equal(b, answers("Track my order"), b.received())
}

func continuesAfterAStop(b *bot) {
	var inFlight atomic.Bool
	respond := make(chan struct{})
	b.meta.Screen(func(fakemeta.Message) int {
		inFlight.Store(true)
		<-respond
		return 0
	})
	b.write("1", "2", "3")
	b.await("a request", inFlight.Load)
	time.AfterFunc(200*time.Millisecond, func() { close(respond) })
	b.stop()
	require.NotEmpty(b, b.meta.To(b.customer), "the stop waits for the request")

	b.start()
	b.write("3")
	require.Equal(b, answers("1", "2", "3"), b.received())
}
