package worker

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/stretchr/testify/require"
)

// If the walk began again after each hold, the last tenants of a throttled topic would starve.
// A poll reports nothing for a topic that was held when its statement ran.
func TestAPollOfAHeldTopicLeavesTheWalkInItsPlace(t *testing.T) {
	for has, want := range map[store.Work]string{
		{}: "tenant 500", {Due: true}: "tenant 500", {Due: true, Later: true}: "tenant 500",
		{Later: true}: "",
	} {
		var w walk
		w.end("", 500, "tenant 500", time.Millisecond)
		w.polledTenants(has)
		after, _ := w.begin()
		require.Equal(t, want, after, "%+v", has)
	}
}
