package outbox

import (
	"cmp"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// searchKeysFor is how long the first page of a search with Words reads the index of idempotency
// keys for older matches. It does that only if the text has an ASCII letter or digit.
const searchKeysFor = time.Second

// matchOlder adds matches with IDs below before, which the scan has not reached, but which are
// quicker to find in another way. Later pages have them again, so it may stop at any time.
func (in *installation) matchOlder(
	db *gorm.DB, m *matcher, selection store.Filter, before int64,
) error {
	scanned := len(m.found.Records)
	m.room = m.Filter.Limit - m.scanned
	err := in.matchOlderExactly(db, m, selection, before)
	parts := m.term.word.Parts()
	if err == nil && m.Words && len(parts) > 0 && m.room > 0 && hasTimeToScan(db) {
		err = store.SearchKeys(in.store, db, selection, store.KeySearch{
			Parts: parts, Matches: m.term.word.InKey,
			Before: before, Deadline: time.Now().Add(searchKeysFor),
		}, m.examiner(m.takeOlder))
	}
	slices.SortFunc(m.found.Records[scanned:], func(a, b Record) int {
		return cmp.Compare(b.ID, a.ID)
	})
	if store.CutShort(db, err) {
		return nil
	}
	return err
}

// matchOlderExactly adds exact matches. An application's own index or the time in a message ID
// finds these at any age, but a condition for words cannot use either.
func (in *installation) matchOlderExactly(
	db *gorm.DB, m *matcher, selection store.Filter, before int64,
) error {
	if selection.Indexed() && !m.Words && !m.Payloads && m.Allow == nil {
		return in.matchOlderByStatus(db, m, selection)
	}
	if (m.Words || m.Payloads) && hasTimeToScan(db) {
		exact := store.Words{Respelled: m.term.respell(selection)}
		deadline := time.Now().Add(searchFor)
		to, err := store.SearchWords(
			in.store, db, selection, exact, before, deadline, m.examiner(m.takeOlder),
		)
		if before = to.Next; err != nil || before == 0 {
			return err
		}
	}
	for _, columns := range m.found.Matches {
		if slices.Contains(columns, "message_id") {
			return nil
		}
	}
	guessed, err := in.guessByMessageID(db, m.byMessageID(selection), before, false)
	m.takeOlderRecords(guessed)
	return err
}

// matchOlderByStatus adds the exact matches that the index of unfinished or dead records has. It is
// not for a search with Allow, because refused matches would displace others from its one page.
func (in *installation) matchOlderByStatus(db *gorm.DB, m *matcher, selection store.Filter) error {
	records, _, err := store.List[Record](
		in.store, db, selection, store.Position{}, m.Filter.Limit, m.Recipients, searchFor,
	)
	m.takeOlderRecords(records)
	return err
}

func (m *matcher) takeOlderRecords(records []Record) {
	for _, r := range records {
		m.takeOlder([]candidate{m.reduce(r)})
	}
}

// byMessageID returns a selection of only the records that have the text as their message ID.
func (m *matcher) byMessageID(selection store.Filter) store.Filter {
	if selection.MessageID == "" {
		selection.MessageID = m.term.messageID
	}
	selection.NamedMessage = m.term.messageID
	selection.NamedRecipient, selection.Address = false, nil
	return selection
}

// takeOlder is like take for candidates that the scan has not reached.
func (m *matcher) takeOlder(candidates []candidate) (last int64) {
	for _, r := range candidates {
		if m.room == 0 {
			break
		}
		if columns := m.columns(r); columns != nil && m.found.Matches[r.ID] == nil {
			m.add(r.Record, columns)
			m.room--
		}
	}
	if m.room == 0 {
		return 0
	}
	return candidates[len(candidates)-1].ID
}
