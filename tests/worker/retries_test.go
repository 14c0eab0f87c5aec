package worker

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func TestTheDefaultsOutliveAnOutageOfADay(t *testing.T) {
	var shortest time.Duration
	for attempt := range outbox.DefaultMaxAttempts - 1 {
		shortest += policy.Backoff{}.Delay(attempt, 0)
	}
	require.GreaterOrEqual(t, shortest, 30*time.Hour, "with the worst luck in the jitter")
}

func TestRetriesThatEndSoonAreAWarning(t *testing.T) {
	transport := outboxtest.NewRecorder()
	brief := policy.Backoff{Base: time.Second, Max: time.Minute}
	tests := []struct {
		name   string
		plugin outbox.Plugin
		cfg    outbox.ProcessorConfig
		want   []string
	}{
		{name: "defaults", cfg: outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"email": transport}}},
		{
			name: "few attempts", plugin: outbox.Plugin{MaxAttempts: 3},
			cfg:  outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"email": transport}},
			want: []string{"(email after 1m30s)", "Plugin.MaxAttempts, now 3"},
		},
		{
			name: "the backoff of one topic",
			cfg: outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
				"email": {Transport: transport}, "sms": {Transport: transport, Backoff: brief},
			}},
			want: []string{"(sms after 10m3s)"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var log bytes.Buffer
			tt.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			p, err := outbox.NewProcessor(sqlitetest.Open(t, tt.plugin), tt.cfg)
			require.NoError(t, err)
			warnings := strings.Join(p.ProcessOnce(context.Background()).Warnings, "\n")
			if tt.want == nil {
				require.Empty(t, warnings)
				require.Empty(t, log.String())
			}
			for _, text := range tt.want {
				require.Contains(t, warnings, text)
				require.Contains(t, log.String(), text)
			}
		})
	}
}

func TestATopicThatThePluginDoesNotListIsAWarning(t *testing.T) {
	transport := outboxtest.NewRecorder()
	var log bytes.Buffer
	p, err := outbox.NewProcessor(
		sqlitetest.Open(t, outbox.Plugin{Topics: []string{"email", "sms"}}), outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{"emial": transport, "sms": transport},
			Logger:     slog.New(slog.NewTextHandler(&log, nil)),
		})
	require.NoError(t, err)
	warnings := p.ProcessOnce(context.Background()).Warnings
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0], `no new messages for "emial": `)
	require.Contains(t, warnings[0], "(email, sms)")
	require.Contains(t, log.String(), "emial")
}

func TestRunLogsWhatItDelivers(t *testing.T) {
	transport := outboxtest.NewRecorder()
	var log bytes.Buffer
	p, err := outbox.NewProcessor(sqlitetest.Open(t), outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": transport},
		Topics: map[string]outbox.TopicConfig{"sms": {
			Transport: transport, Backoff: policy.Backoff{Base: time.Hour, Max: time.Hour},
		}},
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	require.NoError(t, p.Run(ctx))
	require.Contains(t, log.String(), "retries_for.email=38h31m30s retries_for.sms=15h0m0s")
}
