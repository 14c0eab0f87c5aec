package transport

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"slices"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/webhook"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"
)

// Endpoint is the model of docs/webhooks.md.
type Endpoint struct{ UUID, TenantID, URL string }

func signWithKey(db *gorm.DB, privateKey string) webhook.Config {
	return webhook.Config{
		Secrets: func(context.Context, outbox.Delivery) ([]string, error) {
			return []string{privateKey}, nil
		},
		EndpointID: func(ctx context.Context, d outbox.Delivery) (string, error) {
			var e Endpoint
			// A replica may not have the endpoint yet. Without dbresolver, leave out the clause.
			err := db.WithContext(ctx).Clauses(dbresolver.Write).
				Take(&e, "tenant_id = ? AND url = ?", d.TenantID, d.Recipient).Error
			return e.UUID, err
		},
	}
}

// newHookKey returns a key pair. The private key has the given number of bytes.
func newHookKey(t *testing.T, size int) (public, private string) {
	publicKey, privateKey, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	encode := base64.StdEncoding.EncodeToString
	return "whpk_" + encode(publicKey), "whsk_" + encode(privateKey[:size])
}

// verifyFor checks a request with the official library.
func (h hook) verifyFor(t *testing.T, endpointID, publicKey string) error {
	verifier, err := standardwebhooks.NewWebhookAsymmetric(endpointID, []string{publicKey})
	require.NoError(t, err)
	return verifier.Verify(h.body, h.header)
}

func TestOneKeySignsForEachEndpoint(t *testing.T) {
	t.Parallel()
	for _, size := range []int{ed25519.SeedSize, ed25519.PrivateKeySize} {
		r, h := rig.New(t), newHooks(t)
		db := r.Open()
		require.NoError(t, db.AutoMigrate(&Endpoint{}))
		endpoints := []Endpoint{{UUID: "a", URL: h.URL + "/a/200"}, {UUID: "b", URL: h.URL + "/b/200"}}
		require.NoError(t, db.Create(endpoints).Error)
		emptyReplica := postgres.New(postgres.Config{Conn: rig.New(t).DB.ConnPool})
		require.NoError(t, db.Use(dbresolver.Register(dbresolver.Config{Replicas: []gorm.Dialector{emptyReplica}})))
		public, private := newHookKey(t, size)
		cfg, printed := h.config(), signWithKey(db, private)
		cfg.Secrets, cfg.EndpointID = printed.Secrets, printed.EndpointID

		records := deliverHooks(r, cfg, endpoints[0].URL, endpoints[1].URL, h.URL+"/unknown/200")

		requireEnd(t, records[h.URL+"/unknown/200"], outbox.StatusPending, policy.CategoryCredentials,
			"endpoint_id_error")
		require.Len(t, h.received(), 2)
		for _, got := range h.received() {
			for _, e := range endpoints {
				require.Equal(t, h.URL+got.path == e.URL, got.verifyFor(t, e.UUID, public) == nil)
				altered := hook{header: got.header, body: slices.Concat(got.body, []byte(" "))}
				require.Error(t, altered.verifyFor(t, e.UUID, public))
			}
		}
	}
}

func TestAnEndpointCanMoveFromASecretToAKey(t *testing.T) {
	t.Parallel()
	r, h := rig.New(t), newHooks(t)
	public, private := newHookKey(t, ed25519.SeedSize)
	cfg := h.config()
	cfg.Secrets = func(context.Context, outbox.Delivery) ([]string, error) {
		return []string{hookSecret, private}, nil
	}
	cfg.EndpointID = func(context.Context, outbox.Delivery) (string, error) { return "ep_1", nil }

	deliverHooks(r, cfg, h.URL+"/200")

	got := h.received()[0]
	require.NoError(t, got.verifyFor(t, "ep_1", public))
	verifier, err := standardwebhooks.NewWebhook(hookSecret)
	require.NoError(t, err)
	require.NoError(t, verifier.Verify(got.body, got.header))
}
