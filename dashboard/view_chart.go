package dashboard

import (
	"fmt"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox"
)

// The size of a chart in units of its viewBox.
const chartWidth, chartHeight = 240, 40

// ageChart shows how long the oldest message of a topic has waited, over the last hour. Line is an
// SVG path.
type ageChart struct {
	Line string
	Max  time.Duration
}

// newAgeChart draws a line through the samples of a topic, with gaps where samples are missing.
func newAgeChart(samples []sample, topic string, now time.Time) ageChart {
	c := ageChart{}
	for _, s := range samples {
		c.Max = max(c.Max, s.oldest[topic])
	}
	top := max(c.Max, time.Minute) // a minimum scale keeps short waits from looking like peaks
	var line strings.Builder
	var before time.Time
	for _, s := range samples {
		x := chartWidth * (1 - float64(now.Sub(s.at))/float64(chartSpan))
		y := 1 + (chartHeight-2)*(1-float64(s.oldest[topic])/float64(top))
		step := "L"
		if s.at.Sub(before) > 3*sampleInterval {
			step = "M"
		}
		fmt.Fprintf(&line, "%s%.1f %.1f", step, x, y)
		before = s.at
	}
	c.Line = line.String()
	return c
}

// Shows reports whether the chart is worth showing: a message has waited, and the line covers five
// minutes. The samples are kept in memory, so there are none after a restart.
func (c ageChart) Shows() bool {
	return c.Max >= time.Second && strings.Count(c.Line, "L") >= int(5*time.Minute/sampleInterval)
}

// attemptChart is the number of attempts of a topic in each minute of the last hour, as bars. Sent
// and Failed are the paths of an SVG.
type attemptChart struct {
	Sent, Failed string
	Max          int64 // attempts in a minute
	AllSent      int64
	AllFailed    int64
}

// newAttemptChart draws the attempts of a topic, with the failed ones stacked on the successful
// ones.
func newAttemptChart(minutes []outbox.MinuteStats, topic string, now time.Time) attemptChart {
	c := attemptChart{}
	for _, m := range minutes {
		if m.Topic == topic {
			c.Max = max(c.Max, m.Sent+m.Failed)
			c.AllSent += m.Sent
			c.AllFailed += m.Failed
		}
	}
	const bar = float64(chartWidth) / 60
	var sent, failed strings.Builder
	for _, m := range minutes {
		x := chartWidth - bar/2 - bar*now.Truncate(time.Minute).Sub(m.Minute).Minutes()
		if m.Topic != topic || x < 0 || x > chartWidth {
			continue
		}
		height := func(n int64) float64 { return chartHeight * (1 - float64(n)/float64(c.Max)) }
		if m.Sent > 0 {
			fmt.Fprintf(&sent, "M%.1f %dV%.1f", x, chartHeight, height(m.Sent))
		}
		if m.Failed > 0 {
			fmt.Fprintf(&failed, "M%.1f %.1fV%.1f", x, height(m.Sent), height(m.Sent+m.Failed))
		}
	}
	c.Sent = sent.String()
	c.Failed = failed.String()
	return c
}
