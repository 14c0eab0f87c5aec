package policy

import (
	"net"
	"slices"
)

// unknownInBranch reports whether err joins several errors, of which one has an unknown outcome.
// Each is judged by itself, because a refusal by one provider says nothing about another. If
// network is set, a bare io.EOF counts as the end of a connection.
func unknownInBranch(err error, network bool) bool {
	if isFailure(err) { // the usual case, which needs no allocation
		return false
	}
	return (&errorTree{left: maxErrors}).unknown(err, cause{network: network}, false)
}

// unknown follows each branch of err to its end. c has what the outer errors of the branch reveal.
// judge says whether that counts: it does after a join, unless a Failure speaks for the branch.
func (t *errorTree) unknown(err error, c cause, judge bool) bool {
	if t.left--; t.left < 0 {
		return false
	}
	if err == nil {
		return judge && c.unanswered
	}
	var f Failure
	var said bool
	decided, wrapped := look(err, func(err error) bool {
		f, said, _ = toFailure(err)
		c.look(err)
		// A match by an As method decides nothing, because some lists of errors are chains whose
		// links each stand for one error.
		return isFailure(err) || c.dial || fromClose(err)
	})
	switch {
	case f.OutcomeUnknown:
		return true
	case decided:
		return false
	case len(wrapped) > 1:
		return slices.ContainsFunc(wrapped, func(branch error) bool {
			return t.unknown(branch, cause{network: c.network}, true)
		})
	case len(wrapped) == 1:
		return t.unknown(wrapped[0], c, judge && !said)
	default:
		return judge && !said && c.unanswered
	}
}

// fromClose reports whether err comes from closing a connection. Deferred calls often join such an
// error to the result, and it says nothing about the request.
func fromClose(err error) bool {
	e, ok := err.(*net.OpError)
	return ok && e.Op == "close"
}

func isFailure(err error) bool {
	switch err.(type) {
	case Failure, *Failure:
		return true
	default:
		return false
	}
}
