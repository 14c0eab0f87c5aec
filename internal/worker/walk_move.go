package worker

// move is what a walk does next.
type move string

const (
	moveStep    move = "step"    // claim from the next keys or tenants
	moveListed  move = "listed"  // claim from the next of the keys that were listed as due
	moveAll     move = "all"     // claim the due records of all tenants at once, without a walk
	moveRecent  move = "recent"  // claim the records that have recently become due
	moveRest    move = "rest"    // claim nothing until the pause between two passes ends
	moveRestart move = "restart" // claim nothing and end the pass, because nothing is due
)

// situation is what the next move of a walk depends on.
type situation struct {
	ordered    bool // the walk is over ordering keys, not tenants
	limit      int  // the most records that the claim may take
	exhaustive bool // the round must find any due record, so it takes no shortcut and no pause
	listed     bool // the index by due time has just listed all due records
	due        int  // the number of those records
	sparse     bool // the last move was a step that ended early, with room for more records
	resting    bool // the pause after a slow pass has not ended
	lacksIndex bool // the table is known to have no index by due time
}

// next chooses the move.
func (s situation) next() move {
	switch {
	case s.listed && s.due == 0:
		return moveRestart
	case s.listed && s.ordered:
		return moveListed
	case s.listed && s.due <= s.limit:
		return moveAll
	case s.exhaustive:
		return moveStep
	case (s.sparse || s.resting) && !s.lacksIndex:
		return moveRecent
	case s.resting:
		return moveRest
	default:
		return moveStep
	}
}
