package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestListShowsTheReportedCode(t *testing.T) {
	each(t, func(r *rig) {
		ids := r.enqueue(mails(3)...)
		r.change(sent(), ids[:2]...)
		r.change(failed(), ids[2])
		r.change(values{"report_status": "failed", "report_code": "131042"}, ids...)
		r.change(values{"report_status": "delivered"}, ids[0])
		require.Regexp(r, `LAST ERROR\n.* network/timeout,reported:131042\n.* reported:131042\n.* -\n$`,
			r.ok("list"))
		require.NotContains(r, r.ok("list", "--code", "131042"), "reported")
	})
}
