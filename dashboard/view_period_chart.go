package dashboard

import (
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
)

// maxBars keeps each bar of a chart wide enough to be clicked.
const maxBars = 42

// steps are the possible durations of a bar, and the possible intervals between axis labels.
var steps = []time.Duration{
	time.Minute, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute, 15 * time.Minute,
	30 * time.Minute, time.Hour, 2 * time.Hour, 4 * time.Hour, 6 * time.Hour, 12 * time.Hour, day,
	2 * day,
}

// stepFor returns the shortest step that divides length into at most the given number of parts.
func stepFor(length time.Duration, parts int) time.Duration {
	i := slices.IndexFunc(steps, func(step time.Duration) bool {
		return length <= time.Duration(parts)*step
	})
	if i < 0 {
		return steps[len(steps)-1]
	}
	return steps[i]
}

// periodChart has the attempts of a period above its time axis, and the affected messages below it.
// Each of the two has its own scale.
type periodChart struct {
	Bars        []bar
	Top, Bottom int64 // the maximum of each scale
}

// bar is a bucket in a chart. The paths are for a viewBox of 1 by 100.
type bar struct {
	outbox.PeriodBucket

	End                                time.Time
	SentPath, FailedPath, AffectedPath string
	NoAttempts, NoMessages             bool       // no data, as opposed to zero
	Label                              bool       // the axis shows its time
	NearEnd                            bool       // its label would not fit on a narrow screen
	Query                              url.Values // zooms in on the bar; nil if it is the only one
}

// Chart draws the period.
func (p *period) Chart() periodChart {
	var c periodChart
	for _, b := range p.Buckets {
		c.Top, c.Bottom = max(c.Top, b.Sent+b.Failed), max(c.Bottom, b.Affected)
	}
	c.Top, c.Bottom = roundScale(c.Top), roundScale(c.Bottom)
	labels := stepFor(p.To.Sub(p.From), 8)
	for i, bucket := range p.Buckets {
		b := bar{PeriodBucket: bucket, End: bucket.Start.Add(p.Step)}
		if b.End.After(p.To) {
			b.End = p.To
		}
		sent := height(b.Sent, c.Top)
		b.SentPath = column(100, -sent)
		b.FailedPath = column(100-sent, -failedHeight(bucket, c.Top))
		b.AffectedPath = column(0, height(b.Affected, c.Bottom))
		b.NoAttempts = p.CountedSince.IsZero() || !b.End.After(p.CountedSince)
		b.NoMessages = b.Affected == 0 && b.Start.Before(p.Since)
		// A label is to the right of its time, and needs room there.
		b.Label = b.Start.Sub(b.Start.Truncate(labels)) < p.Step && 10*i < 9*len(p.Buckets)
		b.NearEnd = 4*i >= 3*len(p.Buckets)
		if len(p.Buckets) > 1 {
			b.Query = url.Values{"topic": {p.Topic}, "from": {iso(b.Start)}, "to": {iso(b.End)}}
		}
		c.Bars = append(c.Bars, b)
	}
	return c
}

// Half returns the middle of the scale of attempts.
func (c periodChart) Half() int64 { return c.Top / 2 }

// Days reports whether the period is longer than a day, so that its labels need a date.
func (p *period) Days() bool { return p.To.Sub(p.From) > day }

// roundScale returns a round, even number that is at least n.
func roundScale(n int64) int64 {
	for power := int64(1); ; power *= 10 {
		for _, factor := range []int64{2, 4, 6, 8, 10} {
			if factor*power >= n {
				return factor * power
			}
		}
	}
}

// height returns the height of a count in percent of the scale. It is at least 2 for any count
// above zero, so that small counts stay visible.
func height(n, scale int64) float64 {
	if n == 0 {
		return 0
	}
	return max(2, 100*float64(n)/float64(scale))
}

// failedHeight is like height for the failed attempts of a bucket. They are enlarged only if they
// are the majority, as the probes of an outage are. Otherwise a few would look like many.
func failedHeight(b outbox.PeriodBucket, scale int64) float64 {
	if b.Failed > b.Sent {
		return height(b.Failed, scale)
	}
	return 100 * float64(b.Failed) / float64(scale)
}

// column returns the path of a rectangle of the full width, or "" if it has no height.
func column(y, height float64) string {
	if height == 0 {
		return ""
	}
	return fmt.Sprintf("M0 %.1fv%.1fh1V%.1fz", y, height, y)
}
