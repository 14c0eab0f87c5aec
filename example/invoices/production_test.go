package invoices

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/transports/email/postmark"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestDeliveriesDoNotReadAReplica(t *testing.T) {
	s := newService(t)
	corrected := s.customer("north", typo)
	s.addStaleReplica()

	s.issue(corrected, "A-1", 14*day)
	require.NoError(t, SetEmail(s.db, "north", corrected.ID, ana))
	s.issue(s.customer("north", "new@example.com"), "A-2", 14*day)
	s.secrets["/north"] = "whsec_" + strings.Repeat("next", 8)
	require.NoError(t, s.db.Model(&Tenant{ID: "north"}).Update("webhook_secret", s.secrets["/north"]).Error)

	var stale Customer
	require.NoError(t, s.db.Take(&stale, corrected.ID).Error)
	require.Equal(t, typo, stale.Email, "an ordinary query reads the replica")

	require.ElementsMatch(t, []string{ana + ": Invoice A-1", "new@example.com: Invoice A-2"}, s.after(0))
	require.Len(t, s.hooks, 2, "the endpoint checks that they are signed with the new secret")
}

func TestEveryInvoiceArrivesAfterAProviderHasRefusedEverybody(t *testing.T) {
	// Each delivery has a new processor, as in a cron job. Only one that sees ten refusals in a row
	// suspects the provider.
	for _, perRun := range []int{30, 3} {
		t.Run(fmt.Sprint(perRun, " in each run"), func(t *testing.T) {
			s := newService(t)
			s.setRefusing(true)
			var want []string
			flagged := 0
			for n := 1; n <= 30; n++ {
				c := s.customer("north", fmt.Sprintf("c%d@example.com", n))
				inv := s.issue(c, fmt.Sprint("A-", n), 14*day)
				want = append(want, c.Email+": Invoice "+inv.Number)
				if n%perRun == 0 {
					require.Empty(t, s.after(0))
				}
			}
			for id := range int64(30) {
				if s.flagged(Customer{ID: id + 1}) {
					flagged++
				}
			}
			require.GreaterOrEqual(t, flagged, 9, "the tenant sees the refusals")

			s.setRefusing(false)
			s.redrive()
			require.ElementsMatch(t, want, append(s.after(time.Hour), s.after(time.Hour)...))
		})
	}
}

func TestARedriveSkipsARefusedInvoiceThatWasSentAnew(t *testing.T) {
	s := newService(t)
	c := s.customer("north", inactive)
	s.issue(c, "A-1", 14*day)
	require.Empty(t, s.after(0))
	require.NoError(t, SetEmail(s.db, "north", c.ID, ana))
	require.Equal(t, []string{ana + ": Invoice A-1"}, s.after(0))
	s.redrive()
	require.Empty(t, s.after(0))
}

func TestABounceStopsLaterEmailsEvenIfARefusalFollows(t *testing.T) {
	s := newService(t)
	c := s.customer("north", typo)
	s.issue(c, "A-1", 14*day)
	s.after(0)
	s.bounce(s.emails[0], "HardBounce")

	refusal := outbox.Record{
		TenantID: "north", Recipient: fmt.Sprint(c.ID),
		Status: outbox.StatusRejected, LastErrorCategory: new("number"), DeadAt: new(time.Now()),
	}
	require.True(t, refusal.BadAddress())
	require.NoError(t, flagCustomer(s.db, refusal))

	s.issue(c, "A-2", 14*day)
	require.Empty(t, s.after(0))
}

func TestABounceThatOvertakesTheResponseFlagsACorrectedAddress(t *testing.T) {
	s := newService(t)
	c := s.customer("north", "")
	require.NoError(t, SetEmail(s.db, "north", c.ID, typo))
	s.issue(c, "A-1", 14*day)
	s.onAccept = func(e posted) { s.bounce(e, "HardBounce") }
	s.after(0)
	require.True(t, s.stored(c).Bounced)
}

func TestRemindersFollowASoftBounce(t *testing.T) {
	s := newService(t)
	s.issue(s.customer("north", ana), "A-1", 0)
	s.after(0)
	s.bounce(s.emails[0], "SoftBounce")
	require.Equal(t, reminders(3), s.emailsByDay(4))
}

func TestAnInvoiceThatIsPaidBeforeTheCorrectionIsNotSentAgain(t *testing.T) {
	s := newService(t)
	c := s.customer("north", "")
	s.pay("all", s.issue(c, "A-1", 0), 5000)
	require.Empty(t, s.after(0))
	require.NoError(t, SetEmail(s.db, "north", c.ID, ana))
	require.Empty(t, s.after(30*day))
}

func TestTwoTenantsGetPaymentsWithTheSameID(t *testing.T) {
	s := newService(t)
	north := s.issue(s.customer("north", ana), "A-1", 0)
	south := s.issue(s.customer("south", "bo@example.com"), "B-1", 0)
	s.after(0)
	for range 2 {
		s.pay("1001", north, 5000)
		s.pay("1001", south, 5000)
	}

	var paid []int64
	require.NoError(t, s.db.Model(&Invoice{}).Pluck("paid_cents", &paid).Error)
	require.Equal(t, []int64{5000, 5000}, paid)
	require.ElementsMatch(t,
		[]string{ana + ": Receipt for invoice A-1", "bo@example.com: Receipt for invoice B-1"}, s.after(30*day))
}

func TestAPaymentNeedsItsSignature(t *testing.T) {
	w := httptest.NewRecorder()
	newService(t).mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/payments", nil))
	require.Equal(t, http.StatusUnauthorized, w.Code)
}

func TestSetUpRequiresCheckSignature(t *testing.T) {
	db, mux := sqlitetest.OpenEmpty(t), http.NewServeMux()
	settings := Settings{
		From: "billing@example.com", Postmark: postmark.Config{ServerToken: "token"}, ReportPassword: "password",
	}
	_, err := SetUp(db, mux, settings)
	require.ErrorContains(t, err, "CheckSignature")

	settings.CheckSignature = checkSignature
	_, err = SetUp(db, mux, settings)
	require.NoError(t, err, "the first call has registered nothing")
}

func TestRetriesAndRedrivesGoToTheCorrectedURL(t *testing.T) {
	s := newService(t)
	c := s.customer("north", "")
	s.setDown(true)
	s.issue(c, "A-1", 100*day)
	for range 16 { // every attempt
		s.after(8 * time.Hour)
	}
	s.issue(c, "A-2", 100*day)
	s.after(0)
	s.setDown(false)

	var north Tenant
	require.NoError(t, s.db.Take(&north, "id = ?", "north").Error)
	s.addStaleReplica()
	s.secrets["/north/corrected"] = north.WebhookSecret
	require.NoError(t, s.db.Model(&north).Update("webhook_url", north.WebhookURL+"/corrected").Error)

	s.after(time.Hour)
	require.Len(t, s.hooks, 1, "the retry")
	s.redrive()
	s.after(0)
	require.Equal(t, []string{
		"/north/corrected invoice.issued map[customer:1 invoice:2]",
		"/north/corrected invoice.issued map[customer:1 invoice:1]",
	}, s.hooks)
}

func TestAWebhookIsDroppedOnceItsTenantHasNoURL(t *testing.T) {
	s := newService(t)
	s.issue(s.customer("north", ana), "A-1", 14*day)
	s.issue(s.customer("south", ana), "B-1", 14*day)
	require.NoError(t, s.db.Model(&Tenant{ID: "north"}).Update("webhook_url", "").Error)
	s.after(0)
	require.Equal(t, []string{"/south invoice.issued map[customer:2 invoice:2]"}, s.hooks)

	dropped, err := outbox.Count(s.db, outbox.Filter{Topic: "webhook", Code: "no_url"})
	require.NoError(t, err)
	require.EqualValues(t, 1, dropped)
}

func TestSavingAnUnchangedDueDateSendsNoReminder(t *testing.T) {
	due := time.Now().Add(-5 * day).Truncate(time.Minute).Add(41*time.Second + 987654321)
	for name, c := range map[string]struct{ stored, saved time.Time }{
		"exact":                        {due, due},
		"in another zone":              {due, due.In(time.FixedZone("", -5*60*60))},
		"the column has microseconds":  {due.Truncate(time.Microsecond), due},
		"the column rounds to seconds": {due.Round(time.Second), due},
		"the form drops the seconds":   {due, due.Truncate(time.Minute)},
	} {
		t.Run(name, func(t *testing.T) {
			s := newService(t)
			inv := invoice(s.customer("north", ana), "A-1", 0)
			inv.DueAt = c.stored
			require.NoError(t, Import(s.db, inv))
			require.Equal(t, []string{ana + ": Reminder: invoice A-1"}, s.after(0))

			for range 3 {
				require.NoError(t, MoveDueDate(s.db, "north", inv.ID, c.saved))
				require.Empty(t, s.after(0))
			}
			require.Equal(t, reminders(5), s.emailsByDay(6), "the next reminder still comes")
		})
	}
}

func TestATenantCannotReachAnotherTenantsCustomer(t *testing.T) {
	s := newService(t)
	c := s.customer("north", ana)
	s.issue(c, "A-1", 0)
	s.after(0)

	foreign := Customer{ID: c.ID, TenantID: "south"}
	_, err := Erase(s.db, foreign)
	require.NoError(t, err)
	history, err := History(s.db, foreign)
	require.NoError(t, err)
	require.Empty(t, history)

	_, err = Erase(s.db, Customer{ID: c.ID})
	require.ErrorIs(t, err, errNoTenant)
	_, err = History(s.db, Customer{ID: c.ID})
	require.ErrorIs(t, err, errNoTenant)

	require.Equal(t, c, s.stored(c))
	require.Equal(t, reminders(3), s.emailsByDay(4))
}

func TestTheEmailsOfADeletedCustomerCanBeErased(t *testing.T) {
	s := newService(t)
	c := s.customer("north", ana)
	s.issue(c, "A-1", 0)
	s.after(0)
	require.NoError(t, s.db.Delete(&c).Error)

	done, err := Erase(s.db, c)
	require.NoError(t, err)
	require.True(t, done)
	history, err := History(s.db, c)
	require.NoError(t, err)
	require.Empty(t, history)
}

func TestImportTakesTheHandleOfABatch(t *testing.T) {
	s := newService(t)
	c := s.customer("north", ana)
	require.NoError(t, s.db.Transaction(func(tx *gorm.DB) error {
		var tenants []Tenant
		return tx.Where("id = 'north'").FindInBatches(&tenants, 10, func(tx *gorm.DB, _ int) error {
			return Import(tx, invoice(c, "A-1", 0))
		}).Error
	}))
	require.Equal(t, reminders(3, 10, 20), s.emailsByDay(21))
}

func TestImportKeepsTheConditionsOfItsHandle(t *testing.T) {
	s := newService(t)
	c := s.customer("north", ana)
	require.ErrorIs(t, s.db.Transaction(func(tx *gorm.DB) error {
		south := tx.Where("tenant_id = ?", "south").Session(&gorm.Session{})
		return Import(south, invoice(c, "A-1", 0))
	}), gorm.ErrRecordNotFound)
}

func TestSetEmailClearsEitherFlag(t *testing.T) {
	s := newService(t)
	c := s.customer("north", ana)
	require.NoError(t, s.db.Model(&c).Update("bounced", true).Error)
	require.NoError(t, SetEmail(s.db, c.TenantID, c.ID, ana))
	require.NoError(t, s.db.Take(&c).Error)
	require.False(t, c.Bounced)
}

func TestEraseRefusesACustomerWithoutAnID(t *testing.T) {
	done, err := Erase(newService(t).db, Customer{TenantID: "north"})
	require.Error(t, err)
	require.False(t, done)
}

func TestImportStoresEverythingOrNothing(t *testing.T) {
	s := newService(t)
	c := s.customer("north", ana)
	require.NoError(t, Import(s.db, invoice(c, "A-1", 0)))

	errLater := errors.New("a later step has failed")
	require.ErrorIs(t, s.db.Transaction(func(tx *gorm.DB) error {
		require.NoError(t, Import(tx, invoice(c, "A-2", 0)))
		return errLater
	}), errLater)

	// The outbox refuses the reminders of this one, because they would come after the year 9999.
	tooLate := invoice(c, "A-3", 0)
	tooLate.DueAt = time.Date(9999, time.December, 31, 0, 0, 0, 0, time.UTC)
	require.ErrorIs(t, Import(s.db, tooLate), outbox.ErrInvalid)

	var numbers []string
	require.NoError(t, s.db.Model(&Invoice{}).Pluck("number", &numbers).Error)
	require.Equal(t, []string{"A-1"}, numbers)
	require.Equal(t, reminders(3, 10, 20), s.emailsByDay(21))
}
