package enqueue

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// awkward are payloads that every database must return unchanged.
var awkward = []any{
	nil, true, "", "text", 0, -1.5, []any{}, map[string]any{}, json.RawMessage(nil), json.RawMessage(`null`),
	json.RawMessage(` {"a" : [1, 2.50, 1e3, {"b":null}] } `),
	json.RawMessage(`12345678901234567890123456789012345678901234567890`),
	json.RawMessage(`"\u00e9\ud83d\ude00\/\\\"\b\f\n\r\t"`),
	"quotes ' \" \\ ? $1 :name @name %s {now} \u2028 \ufffd \U0001f600 é",
	map[string]any{"?": "?", "$1": "$1", "@name": "@name", "a.b": nil, "": 0, "é\U0001f600": []any{"'", "\\u0000"}},
	strings.Repeat("x", outbox.DefaultMaxPayload-2),
	nested(500),
	json.RawMessage(`1e1000`), json.RawMessage(`-0.0`), json.RawMessage(`1E-400`),
	json.RawMessage(`{"a":1,"b":[]}`), json.RawMessage(`"\u001f\u007f\u0080\ud7ff\ue000"`),
}

func nested(depth int) json.RawMessage {
	return json.RawMessage(strings.Repeat(`[`, depth) + `1` + strings.Repeat(`]`, depth))
}

func TestAwkwardContentComesBackAsItWas(t *testing.T) {
	const text = "quotes ' \" \\ ? $1 @name %s {now} \t\n\u200b\ufeff\U0001f600 é"
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		var messages []outbox.Message
		for i, payload := range awkward {
			messages = append(messages, outbox.Message{
				Topic: "email", Type: fmt.Sprint(i), Payload: payload, Recipient: text, TenantID: text,
				IdempotencyKey: text + fmt.Sprint(i),
				Headers:        map[string]string{text: text, "": "", "n": "1"},
			})
		}
		for _, m := range messages {
			rig.Enqueue(t, db, m) // alone,
			m.IdempotencyKey += "again"
			rig.Enqueue(t, db, rig.Mail("other"), m) // and among others
		}
		box := &rig.Mailbox{}
		require.Equal(t, 3*len(messages), rig.Drain(t, db, box).Sent)
		seen := map[string]int{}
		for _, d := range box.Deliveries() {
			if d.Type == "other" {
				require.JSONEq(t, "null", string(d.Payload))
				require.Nil(t, d.Headers)
				continue
			}
			seen[d.Type]++
			for i, payload := range awkward {
				if d.Type == fmt.Sprint(i) {
					requireSameJSON(t, payload, d.Payload)
				}
			}
			require.Equal(t, text, d.Recipient)
			require.Equal(t, text, d.TenantID)
			require.Equal(t, map[string]string{text: text, "": "", "n": "1"}, d.Headers)
		}
		for i := range awkward {
			require.Equal(t, 2, seen[fmt.Sprint(i)])
		}
	})
}

// requireSameJSON compares two JSON texts. Numbers of any size and form are compared exactly.
func requireSameJSON(t *testing.T, want any, got json.RawMessage) {
	t.Helper()
	text, err := json.Marshal(want)
	require.NoError(t, err)
	if raw, ok := want.(json.RawMessage); ok && len(raw) > 0 {
		text = raw
	}
	require.Equal(t, decoded(t, text), decoded(t, got))
}

func decoded(t *testing.T, text []byte) any {
	t.Helper()
	var v any
	decoder := json.NewDecoder(strings.NewReader(string(text)))
	decoder.UseNumber()
	require.NoError(t, decoder.Decode(&v), "%.200s", text)
	return exact(t, v)
}

// exact writes numbers in one form: 2.50 and 25e-1 become equal.
func exact(t *testing.T, v any) any {
	t.Helper()
	switch v := v.(type) {
	case json.Number:
		n, ok := new(big.Rat).SetString(v.String())
		require.True(t, ok, v)
		return n.RatString()
	case []any:
		for i := range v {
			v[i] = exact(t, v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = exact(t, v[name])
		}
	}
	return v
}

// What is within the limits fits into the columns, the indexes and the calendar.
func TestTheLongestAndTheLatest(t *testing.T) {
	wide := func(n int) string { return strings.Repeat("\U0001f600", n) }
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		longest := outbox.Message{
			Topic: wide(200), Type: wide(200), Recipient: wide(2000), TenantID: wide(200), IdempotencyKey: wide(200),
			Payload:     strings.Repeat("x", outbox.DefaultMaxPayload-2),
			Headers:     map[string]string{"h": strings.Repeat("x", 16<<10-8)},
			MaxAttempts: 1000,
		}
		first, latest, delayed := rig.Mail("first"), rig.Mail("latest"), rig.Mail("delayed")
		first.ScheduledFor = time.Date(1970, 1, 1, 0, 0, 0, 0, time.UTC)
		latest.ScheduledFor = time.Date(9999, 12, 31, 23, 59, 59, 999_999_999, time.UTC)
		delayed.Delay = math.MaxInt64
		for _, m := range []outbox.Message{longest, first, latest, delayed} {
			rig.Enqueue(t, db, m)
			m.IdempotencyKey = ""
			rig.Enqueue(t, db, m, m)
		}
		for _, r := range rig.Records(t, db) {
			switch r.Type {
			case "first":
				require.True(t, r.DueAt.Equal(first.ScheduledFor))
			case "latest":
				require.WithinDuration(t, latest.ScheduledFor, r.DueAt, time.Millisecond)
				require.False(t, r.DueAt.After(latest.ScheduledFor))
			case "delayed":
				require.WithinDuration(t, r.CreatedAt.Add(math.MaxInt64), r.DueAt, 2*time.Millisecond)
			}
		}
		box := &rig.Mailbox{}
		p, err := outbox.NewProcessor(
			db, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"email": box, wide(200): box}},
		)
		require.NoError(t, err)
		require.Equal(t, outbox.Summary{Claimed: 6, Sent: 6}, p.ProcessOnce(t.Context()))
		require.Equal(t, longest.Recipient, box.Deliveries()[0].Recipient)
		require.LessOrEqual(t, len(box.Deliveries()[0].ProviderKey), 256)
	})
}
