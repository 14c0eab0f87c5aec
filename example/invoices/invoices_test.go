package invoices

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

const ana, typo = "ana@example.com", "anna@example.com"

// reminders returns what Ana gets for the invoice A-1 on some days.
func reminders(days ...int) map[int][]string {
	all := map[int][]string{}
	for _, n := range days {
		all[n] = []string{ana + ": Reminder: invoice A-1"}
	}
	return all
}

func TestIssuingEmailsTheInvoiceAndPostsAWebhook(t *testing.T) {
	s := newService(t)
	c := s.customer("north", ana)
	s.issue(c, "A-1", 14*day)
	require.Equal(t, []string{ana + ": Invoice A-1"}, s.after(0))
	e := s.emails[0]
	require.Equal(t, "books@example.com", bare(e.Cc))
	require.Len(t, e.Attachments, 1)
	require.Equal(t, "application/pdf", e.Attachments[0].ContentType)
	require.Equal(t, "%PDF A-1", string(e.Attachments[0].Content))
	require.Equal(t, []string{`/north invoice.issued map[customer:1 invoice:1]`}, s.hooks)

	require.Error(t, Issue(s.db, invoice(c, "A-1", day)), "a repeated request")
	c.TenantID = "south"
	require.ErrorIs(t, Issue(s.db, invoice(c, "B-1", day)), gorm.ErrRecordNotFound, "another tenant's customer")
	require.Empty(t, s.after(0))
}

func TestThreeRemindersFollowTheDueDate(t *testing.T) {
	s := newService(t)
	s.issue(s.customer("north", ana), "A-1", 2*day)
	s.after(0)
	require.Equal(t, reminders(5, 12, 22), s.emailsByDay(25))
	require.Empty(t, s.emails[1].Cc)
	require.Empty(t, s.emails[1].Attachments)
}

func TestNoReminderComesWithAnInvoiceThatIsIssuedLate(t *testing.T) {
	s := newService(t)
	s.issue(s.customer("north", ana), "A-1", -4*day)
	require.Equal(t, []string{ana + ": Invoice A-1"}, s.after(0))
	require.Equal(t, reminders(3), s.emailsByDay(4))
}

func TestTheDueDateMovesAfterTheFirstReminder(t *testing.T) {
	s := newService(t)
	inv := s.issue(s.customer("north", ana), "A-1", 0)
	s.after(0)
	require.Equal(t, reminders(3), s.emailsByDay(4))
	require.NoError(t, MoveDueDate(s.db, "north", inv.ID, time.Now().Add(4*day)))
	require.Equal(t, reminders(7, 14, 24), s.emailsByDay(25))
}

func TestAnImportedInvoiceGetsOnlyTheRemindersThatStillApply(t *testing.T) {
	for overdue, want := range map[int][]int{5: {0, 5, 15}, 9: {1, 11}, 12: {0, 8}, 400: {0}} {
		s := newService(t)
		inv := invoice(s.customer("north", ana), "A-1", -time.Duration(overdue)*day)
		require.NoError(t, s.db.Transaction(func(tx *gorm.DB) error { return Import(tx, inv) }))
		today := s.after(0)
		got := s.emailsByDay(16)
		if today != nil {
			got[0] = today
		}
		require.Equal(t, reminders(want...), got, "%d days overdue", overdue)
		all, err := outbox.Count(s.db, outbox.Filter{All: true})
		require.NoError(t, err)
		require.EqualValues(t, len(want), all, "none has expired")
	}
}

func TestAPaymentIsBookedOnce(t *testing.T) {
	s := newService(t)
	inv := s.issue(s.customer("north", ana), "A-1", 0)
	s.after(0)
	s.pay("part", inv, 2000)
	s.pay("part", inv, 2000)
	require.Equal(t, reminders(3), s.emailsByDay(4))

	var requests sync.WaitGroup
	for range 3 {
		requests.Go(func() { s.pay("rest", inv, 3000) })
	}
	requests.Wait()
	require.NoError(t, s.db.Take(&inv).Error)
	require.EqualValues(t, 5000, inv.PaidCents)
	s.pay("too much", inv, 100)
	require.NoError(t, MoveDueDate(s.db, "north", inv.ID, time.Now().Add(day)))
	require.Equal(t, []string{ana + ": Receipt for invoice A-1"}, s.after(0))
	require.Empty(t, s.after(30*day))
	require.Equal(t, []string{`/north invoice.paid map[customer:1 invoice:1]`}, s.hooks[1:])

	require.Equal(t, http.StatusBadRequest, s.post("/payments", Payment{"", "north", inv.ID, 1}))
	require.Equal(t, http.StatusBadRequest, s.post("/payments", Payment{"part", "", inv.ID, 1}))
	require.Equal(t, http.StatusInternalServerError, s.post("/payments", Payment{"other", "south", inv.ID, 1}))
}

func TestTheInvoiceReachesTheCorrectedAddressBeforeAnyReminder(t *testing.T) {
	for name, c := range map[string]struct {
		first   string
		bounce  string
		flagged bool
	}{
		"missing":     {"", "", false},
		"malformed":   {"ana@", "", true},
		"inactive":    {inactive, "", true},
		"hard bounce": {typo, "HardBounce", true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newService(t)
			customer := s.customer("north", c.first)
			s.issue(customer, "A-1", -2*day)
			if s.after(0); c.bounce != "" {
				s.bounce(s.emails[0], c.bounce)
			}
			require.Equal(t, c.flagged, s.flagged(customer))
			require.Empty(t, s.after(4*day), "the first reminder is suppressed or refused")

			require.NoError(t, SetEmail(s.db, "north", customer.ID, ana))
			require.False(t, s.flagged(customer))
			require.Equal(t, []string{ana + ": Invoice A-1"}, s.after(0))
			require.NoError(t, SetEmail(s.db, "north", customer.ID, ana), "the same address changes nothing")
			require.Equal(t, reminders(3, 10, 20), s.emailsByDay(21))
		})
	}
}

func TestOnlyAHardBounceOfTheCurrentAddressFlagsIt(t *testing.T) {
	s := newService(t)
	c := s.customer("north", typo)
	s.issue(c, "A-1", 14*day)
	s.after(0)
	s.after(time.Minute)
	require.NoError(t, SetEmail(s.db, "north", c.ID, ana))
	s.bounce(s.emails[0], "HardBounce")
	require.False(t, s.flagged(c), "the old address has bounced")
	require.Equal(t, []string{ana + ": Invoice A-1"}, s.after(0))
	s.bounce(s.emails[1], "SoftBounce")
	require.False(t, s.flagged(c))

	s.issue(c, "A-2", 14*day)
	s.after(0)
	s.bounce(s.emails[2], "HardBounce")
	require.True(t, s.flagged(c), "the new address has bounced")
}

func TestAnInvoiceThatStillWaitsFollowsTheAddressAndArrivesOnce(t *testing.T) {
	s := newService(t)
	c := s.customer("north", typo)
	s.issue(c, "A-1", 14*day)
	s.pay("all", s.issue(c, "A-2", 14*day), 5000)
	require.NoError(t, SetEmail(s.db, "north", c.ID, ana))
	require.ElementsMatch(t,
		[]string{ana + ": Invoice A-1", ana + ": Invoice A-2", ana + ": Receipt for invoice A-2"}, s.after(0))
}

func TestTheHistoryHasEverySentEmailAndNoOther(t *testing.T) {
	s := newService(t)
	c, other := s.customer("north", ana), s.customer("south", ana)
	s.issue(other, "B-1", 14*day)
	for n := range 30 {
		s.pay(fmt.Sprint(n), s.issue(c, fmt.Sprint("A-", n), 14*day), 5000)
	}
	s.issue(c, "A-30", 14*day)
	s.after(0)
	history, err := History(s.db, c)
	require.NoError(t, err)
	kinds := map[string]int{}
	for _, r := range history {
		kinds[r.Type]++
		require.Contains(t, string(r.Payload), "A-")
	}
	require.Equal(t, map[string]int{"invoice": 31, "receipt": 30}, kinds)
}

func TestErasureLeavesTheWebhooksAndOtherCustomers(t *testing.T) {
	s := newService(t)
	c := s.customer("north", ana)
	paid := s.issue(c, "A-1", 0)
	s.issue(c, "A-2", 0)
	s.after(0)
	s.pay("all", paid, 5000)
	s.issue(s.customer("north", "bo@example.com"), "B-1", 400*day)

	done, err := Erase(s.db, c)
	require.NoError(t, err)
	require.True(t, done)
	require.Equal(t, []string{"bo@example.com: Invoice B-1"}, s.after(30*day))
	require.Contains(t, s.hooks, `/north invoice.paid map[customer:1 invoice:1]`)
	records, err := outbox.List(s.db, outbox.ListOptions{Filter: outbox.Filter{All: true}, Reveal: true})
	require.NoError(t, err)
	stored, err := json.Marshal(records)
	require.NoError(t, err)
	require.Contains(t, string(stored), "B-1")
	require.NotRegexp(t, `"A-[12]"|ana@`, string(stored))
}

func TestNobodyWhoHasPaidIsDunnedAfterAnOutage(t *testing.T) {
	s := newService(t)
	bounced := s.customer("north", typo)
	suppressed, waiting := s.issue(bounced, "P-1", 0), s.issue(s.customer("north", "bo@example.com"), "P-2", 0)
	s.issue(s.customer("north", ana), "A-1", 0)
	s.after(0)
	require.NoError(t, s.db.Model(&bounced).Updates(Customer{BadEmail: true, Bounced: true}).Error)

	s.setDown(true)
	require.Empty(t, s.after(4*day))
	s.pay("1", suppressed, 5000)
	s.pay("2", waiting, 5000)
	require.NoError(t, SetEmail(s.db, "north", bounced.ID, "cy@example.com"))
	outboxtest.Elapse(t, s.db, 7*day) // by now, the second reminders are due too
	s.setDown(false)
	for _, f := range []outbox.Filter{{All: true}, {Category: "suppressed", Many: true}} {
		_, err := outbox.Redrive(s.db, outbox.RedriveOptions{Filter: f})
		require.NoError(t, err)
	}
	require.ElementsMatch(t, []string{
		"cy@example.com: Receipt for invoice P-1", "bo@example.com: Receipt for invoice P-2",
		ana + ": Reminder: invoice A-1",
	}, s.after(0))
}
