package policy_test

import (
	"crypto/tls"
	"encoding/binary"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// The types of HTTP/2's frames, and its error codes.
const (
	dataFrame, resetFrame, settingsFrame, goAwayFrame = 0, 3, 4, 7
	internalError, refusedStream, cancelled           = 2, 7, 8
)

func frame(kind byte, stream uint32, payload ...uint32) []byte {
	b := binary.BigEndian.AppendUint32([]byte{0, 0, byte(4 * len(payload)), kind, 0}, stream)
	for _, word := range payload {
		b = binary.BigEndian.AppendUint32(b, word)
	}
	return b
}

// answerWith reads the first request of a connection, sends a frame and hangs up.
func answerWith(reply []byte) func(*http.Server, *tls.Conn, http.Handler) {
	return func(_ *http.Server, conn *tls.Conn, _ http.Handler) {
		const preface, endsStream = 24, 1
		_, _ = io.CopyN(io.Discard, conn, preface)
		_, _ = conn.Write(frame(settingsFrame, 0))
		for header := make([]byte, 9); ; {
			if _, err := io.ReadFull(conn, header); err != nil {
				return
			}
			_, _ = io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(header)>>8))
			if header[3] == dataFrame && header[4]&endsStream != 0 {
				break
			}
		}
		_, _ = conn.Write(reply)
		_ = conn.CloseWrite()
		_, _ = io.Copy(io.Discard, conn)
	}
}

// FailureOf knows these errors by the names of their types, which a new Go may change.
func TestFailureOfAnHTTP2Stream(t *testing.T) {
	for name, c := range map[string]struct {
		reply   []byte
		unknown bool
	}{
		"reset":     {frame(resetFrame, 1, internalError), true},
		"cancelled": {frame(resetFrame, 1, cancelled), true},
		"gone away": {frame(goAwayFrame, 0, 1, internalError), true},
		"refused":   {frame(resetFrame, 1, refusedStream), false},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewUnstartedServer(nil)
			server.EnableHTTP2 = true
			server.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){"h2": answerWith(c.reply)}
			server.StartTLS()
			defer server.Close()
			request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL, strings.NewReader("{}"))
			require.NoError(t, err)
			request.GetBody = nil // or net/http would repeat the refused request

			_, err = server.Client().Do(request)

			require.Regexp(t, "stream error|REFUSED_STREAM|GOAWAY", err)
			require.Equal(t, c.unknown, policy.FailureOf(err).OutcomeUnknown)
		})
	}
}
