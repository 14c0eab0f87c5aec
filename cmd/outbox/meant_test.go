package main

import (
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func emailTo(recipient string, payload any) outbox.Message {
	return outbox.Message{Topic: "email", Recipient: recipient, Payload: payload}
}

func TestPurgeRefusesAnAgeThatMayLackItsUnit(t *testing.T) {
	each(t, func(r *rig) {
		r.change(sent(), r.enqueue(mails(1)...)...)
		for _, more := range [][]string{nil, {"--consumed"}} {
			got := r.exits(exitUsage, append([]string{"purge", "--older-than", "6m"}, more...)...)
			require.Contains(r, got.stderr, "180d for months, or 6m0s for minutes")
		}
		require.Contains(r, r.exits(exitUsage, "purge", "--older-than", "30ms").stderr, "at least a second")
		require.EqualValues(r, 1, r.count())
		r.ok("purge", "--older-than", "6m0s")
		require.Zero(r, r.count())
	})
}

func TestRedriveSendsOldMessagesOnlyIfAFlagMeansThem(t *testing.T) {
	each(t, func(r *rig) {
		ids := r.enqueue(mails(3)...)
		r.change(failed(), ids[0], ids[1])
		r.change(values{"dead_at": time.Now().UTC().Add(-6 * 24 * time.Hour)}, ids[1])
		r.change(retrying(), ids[2])
		r.change(values{"due_at": later}, ids[2])

		for _, line := range []string{"--topic email", "--category network --limit 1", "--topic email --dry-run"} {
			got := r.exits(exitUsage, strings.Fields("redrive "+line)...)
			require.Contains(r, got.stderr, "--died-from", line)
		}
		r.exits(exitUsage, "redrive", "--waiting", "--died-from", "2019-01-01T00:00:00Z")
		require.Equal(r, "1 record redriven\n", r.ok("redrive", "--topic", "email", "--waiting"))
		require.Equal(r, map[string]int{"failed": 2, "pending": 1}, r.statuses())
		for _, line := range []string{"--all", "--died-from 2019-01-01T00:00:00Z", "--id " + joinIDs(ids[:2])} {
			require.Contains(r, r.ok(strings.Fields("redrive --dry-run "+line)...), "2 records", line)
		}

		r.ok("purge", "--id", joinIDs(ids[:1]))
		require.Equal(r, "1 record redriven\n", r.ok("redrive", "--topic", "email"))
	})
}

func TestSendAgainGivesOnePersonsMessagesToANewRecipient(t *testing.T) {
	each(t, func(r *rig) {
		ids := r.enqueue(emailTo("ana@example.test", 1), emailTo("Ana@example.test", 2), emailTo("bo@example.test", 3))
		r.change(sent(), ids...)
		r.exits(exitUsage, "send-again", "--id", joinIDs(ids), "--recipient", "guest@example.test")
		require.EqualValues(r, 3, r.count())
		r.ok("send-again", "--id", joinIDs(ids[:2]), "--recipient", "guest@example.test")
		require.EqualValues(r, 5, r.count())
	})
}

func TestCancelMatchesEverySpellingOfARecipient(t *testing.T) {
	each(t, func(r *rig) {
		r.enqueue(emailTo("ana@example.test", 1), emailTo("Ana <Ana@example.test>", 2),
			emailTo("ANA@EXAMPLE.TEST", 3), emailTo("diana@example.test", 4))
		r.ok("cancel", "--recipient", "ana@example.test")
		require.Equal(r, map[string]int{"cancelled": 3, "pending": 1}, r.statuses())
	})
}

func TestAnErasureListsTheMessagesThatMentionTheAddress(t *testing.T) {
	type result struct {
		Complete         bool
		Copies, Mentions []int64
	}
	for _, command := range []string{"redact", "purge"} {
		t.Run(command, func(t *testing.T) {
			each(t, func(r *rig) {
				const ana = "ana@bücher.example"
				r.change(sent(), r.enqueue(emailTo(ana, "Dear "+ana))...)
				mentions := r.enqueue(
					emailTo("bo@example.test", values{"cc": []string{"Ana <ANA@bücher.example>"}}),
					outbox.Message{Topic: "webhook", Payload: values{"email": "ana@xn--bcher-kva.example"}},
					emailTo("bo@example.test", "Write to maria."+ana+" or "+ana+"."),
				)
				r.enqueue(emailTo("bo@example.test", []string{"di" + ana, "maria." + ana, ana + ".br"}))
				erase := []string{command, "--recipient", "Ana <" + ana + ">"}

				require.Contains(r, r.exits(exitOK, append(erase, "--dry-run")...).stderr, joinIDs(mentions))
				got := r.exits(exitRemains, erase...)
				require.Contains(r, got.stdout, "1 ")
				require.Contains(r, got.stderr, "not copies, and running the command again will not clear them")
				require.Contains(r, got.stderr, "--id "+joinIDs(mentions)+"\n")
				got = r.exits(exitRemains, append(erase, "--json")...)
				require.Equal(r, result{Mentions: mentions}, decode[result](r.T, got.stdout))
				require.Equal(r, 4, r.statuses()["pending"], "other people's messages are unchanged")
				r.ok(append(erase, "--tenant", "other")...)

				r.ok("redact", "--id", joinIDs(mentions))
				r.ok(erase...)
			})
		})
	}
}

func TestMentionsAreListedBeyondTheFirstPage(t *testing.T) {
	each(t, func(r *rig) {
		messages := mails(2*defaultPage + 1)
		for i := range messages {
			messages[i].Payload = values{"phone": "+491517654321"}
		}
		ids := r.enqueue(messages...)
		require.Contains(r, r.exits(exitRemains, "redact", "--recipient", "+49 151 7654321").stderr, joinIDs(ids))
	})
}
