package explain

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnAnswerIsShownAsItWasWritten(t *testing.T) {
	for answer, want := range map[string]string{
		`{"error":"no \"to\""}`:   `{"error":"no \"to\""}`,
		"550-full\r\n550 für uns": "550-full 550 für uns",
		"a\x1b[2J\u202eb":         `a\x1b[2J\u202eb`,
	} {
		require.Equal(t, want, oneLine(answer))
	}
}
