package worker

import "time"

// A wake-up comes before the commit, so rounds follow it at pauses that double up to the
// PollInterval. Once its message is found, the shortest pauses are skipped. The later rounds must
// remain: they also find retries, short delays and the messages of slower transactions.
const (
	// firstPause is the pause after the round that a wake-up causes.
	firstPause = 150 * time.Microsecond

	// nudgedPause is the longest pause after the round that a nudge causes. If no other nudge
	// follows, the next round finds the messages that were committed late. It is slightly longer
	// than the longest pause between nudges, so that a busy process does not look twice for each.
	nudgedPause = 60 * time.Millisecond

	// answeredPause is the pause once a lone wake-up has found its message.
	answeredPause = 20 * time.Millisecond

	// loneAfter is the time without signals after which a wake-up is lone: it probably stands for
	// the only open transaction.
	loneAfter = 50 * time.Millisecond

	// usualCommit is the pause from which a round rarely finds the message of a wake-up.
	usualCommit = 2 * time.Millisecond
)

// polling says whether a round asks for the work of a single topic before it claims. A poll delays
// a claim that finds something, but costs less than an empty one, which is a transaction on MySQL
// and two writes with a rate.
type polling int32

const (
	pollRarely  polling = iota // once in a PollInterval
	pollForKeys                // more often: a wake-up may be for the topic's first ordering key
	pollFirst                  // now: a claim would probably be empty
)

// cadence decides when an idle claim loop looks for records again, and whether it polls first. Its
// methods are pure: each returns the cadence after an event.
type cadence struct {
	interval  time.Duration // the PollInterval
	batchWait time.Duration // the Wait of the pool's batches

	pause     time.Duration // before the next round
	polling   polling       // of the next round, as far as the last event tells
	signalled time.Time     // of the last wake-up or nudge
	awaiting  bool          // that was a lone wake-up, whose message has not been found
	skipped   time.Duration // the first of the pauses that were skipped since; zero: none
}

func newCadence(interval, batchWait time.Duration) cadence {
	return cadence{interval: interval, batchWait: batchWait, pause: interval}
}

// woken follows a wake-up.
func (c cadence) woken(now time.Time) cadence {
	c.awaiting = now.Sub(c.signalled) >= loneAfter
	c.signalled = now
	c.pause = firstPause
	c.polling = pollRarely
	c.skipped = 0
	return c
}

// nudged follows a nudge whose first message had waited for the given time.
func (c cadence) nudged(now time.Time, waited time.Duration) cadence {
	c.awaiting = false
	c.signalled = now
	c.pause = min(2*waited, nudgedPause, c.interval)
	c.polling = pollForKeys
	c.skipped = 0
	return c
}

// elapsed follows a wait without a signal. The wait was shorter than the pause if a hold has ended
// or a rate has tokens again, and then records are probably waiting.
func (c cadence) elapsed(wait time.Duration) cadence {
	switch {
	case c.pause >= c.interval:
		c.polling = pollRarely
	case wait == c.pause && wait >= usualCommit:
		c.polling = pollFirst
	default:
		c.polling = pollForKeys
	}
	c.pause = min(2*wait, c.interval)
	return c
}

// freed follows the signal that a message has become free to claim. It is committed, so one round
// finds it, and the interrupted wait begins again.
func (c cadence) freed(wait time.Duration) cadence {
	c.pause = wait
	c.polling = min(c.polling, pollForKeys)
	return c
}

// answers reports whether a record with this due time can be the message of the wake-up. An older
// one was waiting anyway. If the database's clock is behind, no pause is skipped.
func (c cadence) answers(due time.Time) bool {
	return c.awaiting && c.signalled.Sub(due) < answeredPause
}

// answered follows a round that has seen everything that was committed when, at the given time, a
// pool found the message of a wake-up. Batches pause for longer, because their messages wait anyway
// and each of their topics has a claim loop of its own.
func (c cadence) answered(at time.Time) cadence {
	if !c.awaiting || at.Before(c.signalled) {
		return c
	}
	c.awaiting = false
	if pause := min(answeredPause+4*c.batchWait, nudgedPause, c.interval/4); pause > c.pause {
		c.skipped = c.pause
		c.pause = pause
	}
	return c
}

// returned follows an outcome that has left its record pending. Each retry needs a round of its
// own, so the skipped pauses are made up for.
func (c cadence) returned() cadence {
	c.pause = soonest(c.pause, c.skipped)
	c.skipped = 0
	return c
}

// fewInFlight is the number of records, claimed or being claimed, above which there is a backlog. A
// poll is not cheap then, because it reads past the leased records and those just sent.
const fewInFlight = 100

// pollingFor returns the polling of the next round. A topic with ordering keys has two sources, of
// which one is usually empty. The poll for fair claims cannot tell whether records are due.
func (c cadence) pollingFor(ordered, fair bool, inFlight int64) polling {
	switch {
	case fair || inFlight > fewInFlight:
		return min(c.polling, pollForKeys)
	case ordered:
		return pollFirst
	default:
		return c.polling
	}
}
