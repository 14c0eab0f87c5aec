package worker

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheNextMoveOfAWalk(t *testing.T) {
	for _, c := range []struct {
		given situation
		want  move
	}{
		{situation{}, moveStep},
		{situation{lacksIndex: true}, moveStep},

		// New messages wait neither for a long pass nor for the pause after it.
		{situation{sparse: true}, moveRecent},
		{situation{resting: true}, moveRecent},
		{situation{sparse: true, lacksIndex: true}, moveStep},
		{situation{resting: true, lacksIndex: true}, moveRest},
		{situation{sparse: true, resting: true, lacksIndex: true}, moveRest},

		// Only steps prove that nothing is due, unless there is a list.
		{situation{exhaustive: true, sparse: true}, moveStep},
		{situation{exhaustive: true, resting: true}, moveStep},
		{situation{exhaustive: true, resting: true, lacksIndex: true}, moveStep},
		{situation{listed: true}, moveRestart},
		{situation{listed: true, exhaustive: true}, moveRestart},
		{situation{listed: true, sparse: true, resting: true}, moveRestart},
		{situation{ordered: true, listed: true}, moveRestart},

		{situation{ordered: true, listed: true, due: 1, limit: 10}, moveListed},
		{situation{ordered: true, listed: true, due: 99, limit: 10, exhaustive: true}, moveListed},
		{situation{ordered: true, listed: true, due: 1, sparse: true, resting: true}, moveListed},

		// Tenants need a walk only if their records compete for the claim.
		{situation{listed: true, due: 10, limit: 10}, moveAll},
		{situation{listed: true, due: 1, limit: 10, exhaustive: true}, moveAll},
		{situation{listed: true, due: 1, limit: 10, sparse: true, resting: true}, moveAll},
		{situation{listed: true, due: 11, limit: 10}, moveStep},
		{situation{listed: true, due: 11, limit: 10, resting: true}, moveRecent},
	} {
		assert.Equal(t, c.want, c.given.next(), "%+v", c.given)
	}
}
