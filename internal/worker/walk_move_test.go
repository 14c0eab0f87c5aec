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

		{situation{listed: true, due: 1}, moveListed},
		{situation{listed: true, due: 99, exhaustive: true}, moveListed},
		{situation{listed: true, due: 1, sparse: true, resting: true}, moveListed},
	} {
		assert.Equal(t, c.want, c.given.next(), "%+v", c.given)
	}
}
