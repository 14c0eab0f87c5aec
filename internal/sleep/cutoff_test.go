package sleep

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWithinCostsNothingWithoutATimeout(t *testing.T) {
	ctx := t.Context()
	same := func(given context.Context) bool { return given == ctx }
	require.Zero(t, testing.AllocsPerRun(10, func() {
		if unchanged, _ := Within(ctx, 0, same); !unchanged {
			t.Error("the context has changed")
		}
	}))
}

func TestANestedCallDoesNotInheritTheCutoff(t *testing.T) {
	set := func(ctx context.Context) bool { return CutoffOf(ctx).Set() }
	got, _ := Within(t.Context(), CutoffMargin, func(ctx context.Context) [2]bool {
		inner, _ := Within(ctx, 0, set)
		return [2]bool{set(ctx), inner}
	})
	require.Equal(t, [2]bool{true, false}, got)
}
