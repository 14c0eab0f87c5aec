package worker

// lot identifies the messages of a claim that can be in one batch.
//
// After a call without an answer, its messages must come together again, because the provider may
// know the batch by one key. They are claimed together, as they are due at the same time; see
// retryTogether. If the worker died, their leases end at the same time. UnknownSince is the time of
// the claim in which they were together, and no message of another claim has the same.
type lot struct {
	held  bool   // not to be sent now
	token string // of the claim
	group string
	since int64 // UnknownSince; zero: no earlier attempt counts
	due   int64 // zero: it does not matter
}

func lotOf(c *claim) lot {
	l := lot{token: c.Token, group: c.group, held: c.blocked || c.wait > 0}
	if !c.UnknownSince.IsZero() {
		l.since = c.UnknownSince.UnixMicro()
		if !c.Reclaimed {
			l.due = c.DueAt.UnixMicro()
			l.token = "" // see completeLot
		}
	}
	return l
}

// groupOf returns the group of a claim. Claims of ordering keys do not find the same messages
// again, so each of these is alone if calls are keyed.
func (b Batch) groupOf(c *claim) string {
	switch {
	case b.Keyed && c.OrderingKey != "":
		return c.MessageID
	case b.Group != nil:
		return b.Group(c.Claim)
	}
	return ""
}

// unansweredPart returns the claims at the end that repeat an unanswered call, unless they fill it.
func unansweredPart(claims []*claim, size int) []*claim {
	last := lotOf(claims[len(claims)-1])
	if last.due == 0 || last.held {
		return nil
	}
	n := 1
	for n < len(claims) && lotOf(claims[len(claims)-1-n]) == last {
		n++
	}
	return claims[len(claims)-n%size:]
}
