package smtp_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// signer is a mail filter that fails at the end of each e-mail while it has no key.
type signer struct {
	hasKey atomic.Bool
	takes  time.Duration // for each e-mail

	mu       sync.Mutex
	received []string // the recipients of the e-mails that have reached their end
}

// startBehindPostfix returns the port of a Postfix that passes its e-mails through the filter.
func (s *signer) startBehindPostfix(t *testing.T, settings ...string) (port int) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, listener.Close()) })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go s.serve(conn)
		}
	}()
	return startPostfix(t, append(settings, "smtpd_milters = inet:"+listener.Addr().String())...)
}

func (s *signer) recipients() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.received)
}

// serve speaks the milter protocol, whose packets are a length, a command and its data.
func (s *signer) serve(conn net.Conn) {
	defer conn.Close()
	var recipients []string
	for {
		var length uint32
		if binary.Read(conn, binary.BigEndian, &length) != nil {
			return
		}
		packet := make([]byte, length)
		if _, err := io.ReadFull(conn, packet); err != nil {
			return
		}
		reply := []byte{'c'} // continue
		switch packet[0] {
		case 'D', 'A', 'Q': // macros, abort and quit have no reply
			continue
		case 'O': // version 6, without actions or options
			reply = []byte{'O', 0, 0, 0, 6, 0, 0, 0, 0, 0, 0, 0, 0}
		case 'M':
			recipients = nil
		case 'R':
			address, _, _ := bytes.Cut(packet[1:], []byte{0})
			recipients = append(recipients, string(address))
		case 'E':
			s.mu.Lock()
			s.received = append(s.received, recipients...)
			s.mu.Unlock()
			time.Sleep(s.takes)
			if !s.hasKey.Load() {
				reply = []byte{'t'} // a temporary failure
			}
		}
		if _, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(reply))), reply...)); err != nil {
			return
		}
	}
}

func TestPostfixWithAFilterThatCannotSign(t *testing.T) {
	filter := &signer{}
	sender := plainSender(t, filter.startBehindPostfix(t, "local_recipient_maps ="))
	n := 0
	send := func(attempt int) error {
		n++
		e := mail()
		e.To.Address, e.Attempt = fmt.Sprintf("ana%d@shop.example", n), attempt
		_, err := sender.Send(t.Context(), e)
		return err
	}

	for range 2 { // an accepted e-mail begins a new count
		filter.hasKey.Store(false)
		for i, c := range []struct {
			attempt  int
			category policy.Category
			alone    bool
		}{
			{1, policy.CategoryRateLimited, true}, {1, policy.CategoryNetwork, true},
			{2, policy.CategoryRateLimited, true}, {1, policy.CategoryNetwork, true},
			{1, policy.CategoryNetwork, false}, {2, policy.CategoryNetwork, false},
		} {
			f := policy.FailureOf(send(c.attempt))
			require.Equal(t, "451 4.7.1", f.Code)
			require.Equal(t, c.category, f.Category, "e-mail %d", i)
			require.Equal(t, c.alone, f.RetryAlone, "e-mail %d", i)
		}
		filter.hasKey.Store(true)
		require.NoError(t, send(1))
	}
}
