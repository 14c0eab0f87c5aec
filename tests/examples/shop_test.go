package examples

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// shop is example/service, set up as docs/production.md says, with its servers.
type shop struct {
	*reader
	cluster *pgtest.Cluster
	db      *gorm.DB // as the owner of the tables
	mail    *mailServer
}

// newShop creates the database. The service may call webhooks at hooksAddr.
func newShop(r *reader, hooksAddr string) *shop {
	t := r.t
	require.NoError(t, buildService())
	cluster, err := pgtest.Start(pgtest.Options{}) // of its own, because roles belong to a server
	require.NoError(t, err)
	t.Cleanup(cluster.Stop)
	dsn, err := url.Parse(cluster.DSN("shop"))
	require.NoError(t, err)
	s := &shop{reader: r, cluster: cluster, mail: startMailServer(t)}
	for port, addr := range map[string]string{
		"5432": dsn.Host, "1025": s.mail.addr, "9000": hooksAddr, "8080": freeAddr(t), "8081": freeAddr(t),
	} {
		r.move(port, addr)
	}
	const source = "../../example/service/"
	require.NoError(t, os.CopyFS(filepath.Join(r.dir, "migrations"), os.DirFS(source+"migrations")))
	settings := r.localize(read(t, source+"local.env"))
	require.NoError(t, os.WriteFile(filepath.Join(r.dir, "local.env"), []byte(settings), 0o600))
	r.programs["."] = filepath.Join(bin, "service")

	r.follow("CREATE DATABASE")
	r.prelude = ". ./local.env\n"
	s.db = rig.OpenGorm(t, postgres.Open(dsn.String()), gorm.Config{})
	return s
}

func (s *shop) count(from string) int {
	return rig.Scalar[int](s.t, s.db, "SELECT count(*) FROM "+from)
}

func (s *shop) awaitCount(n int, from string) {
	s.t.Helper()
	rig.Await(s.t, fmt.Sprint(n, " rows of ", from), func() bool { return s.count(from) == n })
}

// replica is a process of the service that handles requests.
type replica struct {
	*process
	addr string
}

// replica starts "go run . serve" or "go run . web" at addr, and waits until it listens.
func (s *shop) replica(addr, command string) replica {
	p := s.start("PUBLIC_ADDR=" + addr + " INTERNAL_ADDR=127.0.0.1:0\n" + command)
	p.prints(`"listening","addr":"` + addr)
	return replica{p, addr}
}

// terminate sends SIGTERM, and returns once the replica has stopped listening.
func (r replica) terminate() {
	require.NoError(r.t, r.Cmd.Process.Signal(syscall.SIGTERM))
	rig.Await(r.t, "the replica stops listening", func() bool { return !listening(r.addr) })
}

const storefront, operator = "storefront:api-password", "ana:operator-password"

var client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: rig.Patience}

// call returns the status and the body of a response. Without a response, the status is zero.
func call(login, method, addrAndPath, body string) (int, string) {
	request, err := http.NewRequest(method, "http://"+login+"@"+addrAndPath, strings.NewReader(body))
	check(err)
	response, err := client.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(text)
}

func putOrder(addr, tenant string, id int, email string) int {
	status, _ := call(storefront, "PUT", fmt.Sprintf("%s/shops/%s/orders/%d", addr, tenant, id),
		fmt.Sprintf(`{"email": %q, "product": "tea", "quantity": 2}`, email))
	return status
}

func (r replica) order(tenant string, id int, email string) {
	r.t.Helper()
	require.Equal(r.t, http.StatusNoContent, putOrder(r.addr, tenant, id, email))
}

// requireNoPrivateData checks a log for buyers' addresses, endpoints' URLs, secrets and passwords.
func requireNoPrivateData(t *testing.T, log string) {
	t.Helper()
	require.NotRegexp(t, `example\.com|/hooks|whsec_|-password|shop:shop`, log)
}

// hookServer is the shops' web server. It verifies and counts webhooks.
type hookServer struct {
	*httptest.Server
	addr string

	mu        sync.Mutex
	endpoints map[string]hookEndpoint // by path
	counts    map[string]int          // by path and order
}

type hookEndpoint struct {
	verifier *webhooks.Webhook
	respond  func() (status int)
}

func accept() int { return http.StatusOK }

func startHookServer(t *testing.T) *hookServer {
	s := &hookServer{endpoints: map[string]hookEndpoint{}, counts: map[string]int{}}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var event struct{ Data map[string]any }
		assert.NoError(t, json.Unmarshal(body, &event))
		s.mu.Lock()
		endpoint := s.endpoints[r.URL.Path]
		s.counts[fmt.Sprint(r.URL.Path, " ", event.Data["order_id"])]++
		s.mu.Unlock()
		assert.NoError(t, endpoint.verifier.Verify(body, r.Header))
		w.WriteHeader(endpoint.respond())
	}))
	t.Cleanup(s.Close)
	s.addr = s.Listener.Addr().String()
	return s
}

// register adds the endpoint /hooks/TENANT through the service's API, and returns its secret.
func (s *hookServer) register(r replica, tenant string, respond func() int) string {
	status, body := call(storefront, "POST", r.addr+"/shops/"+tenant+"/endpoints",
		`{"url": "`+s.URL+"/hooks/"+tenant+`"}`)
	require.Equal(r.t, http.StatusOK, status, body)
	var endpoint struct{ Secret string }
	require.NoError(r.t, json.Unmarshal([]byte(body), &endpoint))
	verifier, err := webhooks.NewWebhook(endpoint.Secret)
	require.NoError(r.t, err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endpoints["/hooks/"+tenant] = hookEndpoint{verifier, respond}
	return endpoint.Secret
}

func (s *hookServer) received() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.counts)
}
