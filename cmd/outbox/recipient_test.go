package main

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestANewRecipientLosesItsPadding(t *testing.T) {
	each(t, func(r *rig) {
		r.change(sent(), r.enqueue(mails(2)...)[1])
		for command, id := range map[string]string{"revise": "1", "send-again": "2"} {
			got := r.exits(exitUsage, command, "--id", id, "--recipient", " \r")
			require.Contains(r, got.stderr, "--recipient "+errEmpty.Error())
			r.ok(command, "--id", id, "--recipient", "\ufeff Bea Luz <bea@example.test>\r")
		}
		n, err := r.plugin.Count(r.db, outbox.Filter{Recipient: "Bea Luz <bea@example.test>"})
		require.NoError(r, err)
		require.EqualValues(r, 2, n)
	})
}
