package transport

import (
	"bufio"
	"fmt"
	"log/slog"
	"net"
	"net/textproto"
	"strings"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// tenPerConnection is a mail server with Stalwart's default limit. It stays connected after that.
func tenPerConnection(deliver func(to string)) func(net.Conn, *bufio.Reader) {
	return func(conn net.Conn, r *bufio.Reader) {
		text := textproto.NewReader(r)
		say := func(reply string) { _, _ = fmt.Fprintf(conn, "%s\r\n", reply) }
		say("220 mail.example")
		for to, taken := "", 0; ; {
			line, err := text.ReadLine()
			switch {
			case err != nil:
				return
			case strings.HasPrefix(line, "RCPT"):
				to = line
			case line == "DATA" && taken == 10:
				say("452 4.4.5 Maximum number of messages per session exceeded.")
				continue
			case line == "DATA":
				say("354 go on")
				if _, err := text.ReadDotBytes(); err != nil {
					return
				}
				taken++
				deliver(to)
			}
			say("250 ok")
		}
	}
}

func TestOneJobSendsEveryEmailDespiteALimitPerConnection(t *testing.T) {
	var mu sync.Mutex
	copies := map[string]int{}
	address := tcpServer(t, tenPerConnection(func(to string) {
		mu.Lock()
		defer mu.Unlock()
		copies[to]++
	}))
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	var messages []outbox.Message
	for i := range 200 {
		messages = append(messages,
			outbox.Message{Topic: mails, Type: "code", Recipient: fmt.Sprintf("ana-%d@example.test", i)})
	}
	rig.Enqueue(t, db, messages...)
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{mails: smtpAt(t, address)},
		Logger:     slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)

	require.Equal(t, 200, p.ProcessAll(t.Context()).Sent)
	require.Equal(t, 200, rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE attempts = 1"))
	mu.Lock()
	defer mu.Unlock()
	require.Len(t, copies, 200)
	for to, n := range copies {
		require.Equal(t, 1, n, to)
	}
}
