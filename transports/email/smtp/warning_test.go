package smtp_test

import (
	"log"
	"net"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

func TestAPortInTheHostIsReported(t *testing.T) {
	defer log.SetOutput(log.Writer())
	for _, c := range []struct {
		cfg      smtp.Config
		warnings int
	}{
		{smtp.Config{Host: "mail.invalid:587"}, 1},
		{smtp.Config{Host: "[::1]:25"}, 1},
		{smtp.Config{Host: "mail.invalid"}, 0},
		{smtp.Config{Host: "::1"}, 0},
		{smtp.Config{Host: "mail.invalid:587", Dial: new(net.Dialer).DialContext}, 0},
	} {
		var logged strings.Builder
		log.SetOutput(&logged)
		_, err := smtp.New(c.cfg)
		require.NoError(t, err)
		require.Equal(t, c.warnings, strings.Count(logged.String(), "move the port"), c.cfg.Host)
	}
}
