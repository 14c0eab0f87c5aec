package handback

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

type cancelled bool

func (c cancelled) Cancelled() bool { return bool(c) }

func TestACancelledMessageTakesNoSlot(t *testing.T) {
	slots := make(chan struct{}, 1)
	attempt := func(c cancelled) context.Context {
		return context.WithValue(t.Context(), Key{}, &Attempt{Message: c})
	}
	require.Equal(t, Failure(), Enter(attempt(true), slots))
	require.Empty(t, slots)
	require.NoError(t, Enter(attempt(false), slots))
	require.Len(t, slots, 1)
}
