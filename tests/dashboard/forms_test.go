package dashboard

import (
	"net/http"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestASecondEngineerDoesNotShortenAPause(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{Topic: "email", Type: "newsletter"})
	o := revealing
	o.Actor = func(*http.Request) string { return "bob" }
	home, page := serve(t, r.DB, o), chromium.Open(t)
	lane := outbox.Lane{Topic: "email", Type: "newsletter"}
	for _, lasts := range []time.Duration{0, 72 * time.Hour} {
		require.NoError(t, outbox.Pause(r.DB, lane, outbox.PauseOptions{For: lasts, Note: "ana: wrong link"}))
		before, err := outbox.Lanes(r.DB)
		require.NoError(t, err)
		page.Visit(home + "messages/1")
		page.Click("Pause this type")
		require.Contains(t, page.Text(".existing"), "is paused until")
		require.Equal(t, "ana: wrong link", page.Value("Reason"))
		lookAt(page, "pause-again")
		page.Click("Pause delivery")
		after, err := outbox.Lanes(r.DB)
		require.NoError(t, err)
		require.Equal(t, before, after)
	}

	require.NoError(t, outbox.Pause(r.DB, outbox.Lane{Topic: "email"}, outbox.PauseOptions{}))
	page.ClickIn("newsletter", "Resume")
	require.Contains(t, page.Text(".held"), "The topic email is still paused")
	lookAt(page, "resume-still-paused")
}

func TestAnErasureWithinATopicLeadsToTheOtherTopics(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	const ana = "ana@example.com"
	r := rig.New(t)
	r.Enqueue(2, outbox.Message{Topic: "email", Recipient: ana})
	r.Enqueue(1, outbox.Message{Topic: "invoices", Recipient: ana})
	home, page := serve(t, r.DB, revealing), chromium.Open(t)
	eraseInTopic := func() {
		page.Visit(home + "messages/1")
		page.Click("email")
		page.Fill("ID, key", ana)
		page.Click("Search")
		page.Settle()
		require.Contains(t, page.Text(".bulk .help"), "all messages to this recipient in the topic email")
		lookAt(page, "search-narrowed")
		page.Click("Delete content")
		require.Equal(t, "Delete the content of 2 messages", page.Text("h1"))
		require.Contains(t, page.Text("#narrowed"), "limited by Topic: email")
	}
	eraseInTopic()
	lookAt(page, "erase-narrowed")
	page.Click("Search again in all messages")
	page.Settle()
	require.Equal(t, "3 messages match.", page.Text(".total"))

	eraseInTopic()
	confirm(page, "Delete content")
	require.Contains(t, page.Text("#narrowed"), "limited by Topic: email")
	lookAt(page, "erase-narrowed-result")
	page.Click("Search again in all messages")
	page.Settle()
	require.Equal(t, "1 message matches.", page.Text(".total"))
	page.Click("Delete content")
	require.NotContains(t, page.Text("main"), "limited by")
	confirm(page, "Delete content")
	require.Equal(t, 3, r.Count("recipient = ''"))
}

func TestTheWarningsOfTheFormsFitAPhone(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	price := outbox.Message{Topic: "prices", OrderingKey: "sku:7", Recipient: "shop-1", ExpiresAt: time.Now().Add(time.Hour)}
	r.Enqueue(1, price)
	deliver(r, "prices", nil)
	r.Enqueue(3, price)
	deliver(r, "prices", policy.Failure{Category: policy.CategoryRejected, Code: "550"})
	change(t, r.DB, map[string]any{"last_error_category": "outcome_unknown", "last_error_text": "550 shop-1"}, "id = 2")
	change(t, r.DB, map[string]any{"last_error_category": "suppressed"}, "id = 4")
	r.Enqueue(1, price)
	require.NoError(t, outbox.Pause(r.DB, outbox.Lane{Topic: "prices"}, outbox.PauseOptions{For: 4 * time.Hour}))
	r.Enqueue(1, outbox.Message{Topic: "webhook"})
	require.NoError(t, outbox.Pause(r.DB, outbox.Lane{Topic: "webhook"}, outbox.PauseOptions{For: time.Hour}))
	r.Exec("UPDATE outbox_lanes SET reason = 'breaker_open', held_until = paused_until, paused_until = NULL WHERE topic = 'webhook'")
	home, page := serve(t, r.DB, revealing), chromium.Open(t)
	for _, c := range []struct{ name, path, selector, text string }{
		{"redrive-warnings", "redrive?id=2&id=3", ".pause .bad", "The first of them expires"},
		{"send-again-ordered", "send-again?id=1", "#order", "sku:7"},
		{"correct-ordered", "messages/1", "#order", "sku:7"},
		{"error-text-hidden", "messages/2", ".private", "the error text are hidden"},
		{"suppressed", "messages/4", "#correct", "cannot be corrected"},
		{"cancel-unticked", "cancel?found=4&found=5", "#unticked", "must be ticked"},
		{"lanes-breaker", "lanes", "#lanes", "Pause…"},
		{"topic-breaker", "topic?topic=webhook", "#topic", "Pause…"},
	} {
		page.Visit(home + c.path)
		require.Contains(t, page.Text(c.selector), c.text)
		lookAt(page, c.name)
	}
}

func TestTheFormsOfAFleetNameEachDatabasesPause(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	east, west := rig.New(t), rig.New(t)
	newsletter := outbox.Lane{Topic: "email", Type: "newsletter"}
	for _, r := range []*rig.Rig{east, west} {
		r.Enqueue(1, outbox.Message{Topic: "email", Type: "newsletter"})
	}
	require.NoError(t, outbox.Pause(east.DB, newsletter, outbox.PauseOptions{Note: "ana: wrong link"}))
	require.NoError(t, outbox.Pause(west.DB, outbox.Lane{Topic: "email"}, outbox.PauseOptions{For: time.Hour}))
	fleet, err := dashboard.NewFleet(map[string]*gorm.DB{"east": east.DB, "west": west.DB}, dashboard.Options{
		Authorize: func(*http.Request, dashboard.Action) error { return nil },
	})
	require.NoError(t, err)
	home, page := publish(t, fleet, fleet.Run), chromium.Open(t)
	for _, c := range []struct{ name, path, text string }{
		{"fleet-lanes-paused", "lanes", "Pause…"},
		{"fleet-pause-again", "pause?topic=email&type=newsletter", "east: The type newsletter in topic email is paused"},
		{"fleet-resume", "resume?topic=email&type=newsletter", "The topic email is still paused"},
	} {
		page.Visit(home + c.path)
		lookAt(page, c.name)
		require.Contains(t, page.Text("main"), c.text)
	}
}
