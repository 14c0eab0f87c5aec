package dashboard

import (
	"context"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// process makes one attempt for each due message of a topic, on any engine.
func process(t *testing.T, db *gorm.DB, topic string, attempt func() error) {
	t.Helper()
	transport := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) { return "", attempt() })
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{topic: transport}})
	require.NoError(t, err)
	require.Zero(t, p.ProcessAll(t.Context()).Errors)
}

func accept() error { return nil }

func price(idempotencyKey string) outbox.Message {
	return outbox.Message{
		Topic: "prices", Type: "price_changed", Recipient: "shop-1", OrderingKey: "sku:7", Replace: true,
		IdempotencyKey: idempotencyKey,
	}
}

func TestExplainingAnOldPrice(t *testing.T) {
	rig.Long(t, "a browser")
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, price("price:100"))
		rig.Enqueue(t, db, price(""))
		rig.Enqueue(t, db, price("price:120"))
		var once sync.Once
		process(t, db, "prices", func() error { // record 3 is replaced while it is in flight
			once.Do(func() { rig.Enqueue(t, db, price("price:130")) })
			return nil
		})
		process(t, db, "prices", accept)
		home, page := serve(t, db, revealing), chromium.Open(t)

		for id, status := range map[string]string{"1": "Rejected", "2": "Cancelled", "3": "Sent"} {
			page.Visit(home + "messages/" + id)
			require.Regexp(t, "^"+status+` Replaced\s`, page.Text(".why"))
			require.NotRegexp(t, "Redrive|Correct|Send again", page.Text(".why"))
			require.Zero(t, browser.Eval[int](page, `document.querySelectorAll(".bad, #correct form").length`))
			require.Contains(t, timeline(page), "Replaced by a newer message")
			require.NotContains(t, timeline(page), "Cancelled")
			inspect(page, "replaced-"+id)
		}
		page.Click("sku:7")
		require.Regexp(t, `(?s)price:130.*Sent\s.*Sent Replaced.*Cancelled Replaced.*Rejected Replaced`, page.Text(".records"))
		inspect(page, "replaced-list")

		for action, id := range map[string]string{"Redrive": "1", "Send again": "3"} {
			searchFor(page, home, "sku:7")
			page.Settle()
			require.Contains(t, page.Text(".records"), "Rejected Replaced")
			page.Tick("Select record " + id)
			page.Click(action)
			require.Contains(t, page.Text(".empty"), "was replaced by a newer one cannot be sent")
		}
		inspect(page, "replaced-nothing")

		page.Visit(home + "send-again?id=3&id=4")
		require.Equal(t, "Send 1 message again", page.Text("h1"))
		require.Contains(t, page.Text("#order"), "arrives after any later messages with that key")
		require.Equal(t, "Left out: 1 message that was replaced by a newer one.", page.Text("#replaced"))
		inspect(page, "replaced-send-again")
	})
}

func TestAReplacedMessageThatBlocksItsKeyCanBeRedriven(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, price("price:100"))
	deliver(r, "prices", policy.Failure{Category: policy.CategoryRejected})
	r.Exec("UPDATE outbox SET blocks_key = true, replaced_at = now()")
	page := chromium.Open(t)
	page.Visit(serve(t, r.DB, revealing) + "messages/1")
	require.Regexp(t, `^Rejected Replaced\s`, page.Text(".why"))
	page.Click("Redrive")
	confirm(page, "Redrive")
	require.Equal(t, 1, r.Count("status = 'pending'"))
}
