package dashboard

import (
	"fmt"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
)

// maxBars keeps each bar of a chart wide enough to be clicked.
const maxBars = 42

// maxLabels is the number of times that fit on the axis.
const maxLabels = 8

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
	NoAttempts, NoMessages             bool // no data, as opposed to zero
	Label                              bool // the axis shows its time
	NearEnd                            bool // its label would not fit on a narrow screen
}

// Chart draws the period.
func (p *period) Chart() periodChart {
	var c periodChart
	buckets := p.bars()
	for _, b := range buckets {
		c.Top, c.Bottom = max(c.Top, b.Sent+b.Failed), max(c.Bottom, b.Affected)
	}
	c.Top, c.Bottom = roundScale(c.Top), roundScale(c.Bottom)
	labels := stepFor(p.To.Sub(p.From), maxLabels)
	for i, bucket := range buckets {
		b := bar{PeriodBucket: bucket, End: bucket.Start.Add(p.Step)}
		if i == len(buckets)-1 {
			b.End = p.To
		}
		sent := height(b.Sent, c.Top)
		b.SentPath = column(100, -sent)
		b.FailedPath = column(100-sent, -failedHeight(bucket, c.Top))
		b.AffectedPath = column(0, height(b.Affected, c.Bottom))
		b.NoAttempts = p.CountedSince.IsZero() || !b.End.After(p.CountedSince)
		if p.TenantID != "" { // its attempts come from the records that the scan has reached
			b.NoAttempts = b.Failed == 0 && b.Start.Before(p.Since)
		}
		b.NoMessages = b.Affected == 0 && b.Start.Before(p.Since)
		b.Label = b.Start.Sub(b.Start.Truncate(labels)) < p.Step
		if p.To.Sub(p.From) > maxLabels*labels { // even the longest interval would crowd the axis
			b.Label = i%(len(buckets)/maxLabels+1) == 0
		}
		// A label is to the right of its time, and needs room there.
		b.Label = b.Label && 10*i < 9*len(buckets)
		b.NearEnd = 4*i >= 3*len(buckets)
		c.Bars = append(c.Bars, b)
	}
	return c
}

// bars returns the buckets to draw. A period that ends now has a minute more than its name says. As
// a bar of its own, that minute would look like the end of an outage, so it joins the previous one.
func (p *period) bars() []outbox.PeriodBucket {
	n := len(p.Buckets) - 1
	if n < 1 || p.To.Sub(p.Buckets[n].Start) > min(time.Minute, p.Step/10) {
		return p.Buckets
	}
	bars, rest := slices.Clone(p.Buckets[:n]), p.Buckets[n]
	bars[n-1].Sent += rest.Sent
	bars[n-1].Failed += rest.Failed
	bars[n-1].Affected += rest.Affected
	return bars
}

// During returns the URL of the current page for another period.
func (s summary) During(start, end time.Time) string {
	from, to := iso(start), iso(end)
	if s.Page.Template == "topic" {
		return s.Page.URL("topic", "topic", s.Topic, "from", from, "to", to) + "#period"
	}
	s.Page.Root = root(s.Page.request) // in a Fleet, stay on the page of all databases
	return s.Page.URL("failures",
		"topic", s.Topic, "tenant", s.TenantID, "ended_from", from, "ended_to", to)
}

// Eventful reports whether the period has an attempt or an affected message.
func (p *period) Eventful() bool {
	return p.Attempts() != outbox.PeriodBucket{} || p.Earlier != nil && p.Earlier.Affected > 0
}

// HasGaps reports whether some bar has no data.
func (c periodChart) HasGaps() bool {
	return slices.ContainsFunc(c.Bars, func(b bar) bool { return b.NoAttempts || b.NoMessages })
}

// Half returns the middle of the scale of attempts.
func (c periodChart) Half() int64 { return c.Top / 2 }

// Days reports whether the period is longer than a day, so that its labels need a date.
func (p *period) Days() bool { return p.To.Sub(p.From) > day+time.Minute }

// WholeDays reports whether each bar is a day or more, so that the axis needs no time of day.
func (p *period) WholeDays() bool { return p.Step >= day }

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
