package upgrade

import (
	"flag"
	"io"
	"log"
	"os"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
)

var commit = flag.String("write", "", "write dumps of the checked out commit, which has this name")

const payload = `{"amount": 12345678901234567890.10, "name": "Zoë 🚚"}`

func TestMain(m *testing.M) {
	flag.Parse()
	log.SetOutput(io.MultiWriter(os.Stderr, &defaultLog))
	var err error
	if bin, err = os.MkdirTemp("", "outbox-upgrade"); err != nil {
		panic(err)
	}
	code := rig.Main(m)
	_ = os.RemoveAll(bin)
	os.Exit(code)
}

// configuration delivers every topic of the dumps through one transport.
func configuration(to outbox.Transport) outbox.ProcessorConfig {
	return outbox.ProcessorConfig{
		Owner:      "worker",
		Transports: map[string]outbox.Transport{"email": to, "news": to, "sms": to, "push": to},
		Topics:     map[string]outbox.TopicConfig{"orders": {Transport: to, OnDead: outbox.OnDeadBlock}},
	}
}
