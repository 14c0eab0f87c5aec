package dashboard

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

const (
	// continueFor is how long a request that continues a search keeps starting calls of Search.
	// Each call takes about half a second.
	continueFor = 1750 * time.Millisecond
	// quickPass is the time within which a page's first request must finish the first pass in order
	// to begin the second one too.
	quickPass = 500 * time.Millisecond
)

// searchRun collects the matches for one page of an interactive search, during one request.
type searchRun struct {
	plugin  outbox.Plugin
	db      *gorm.DB
	options outbox.SearchOptions

	knowsOldest bool // the user may learn the time of the table's oldest record

	searchPosition
	records []outbox.Record
	matches map[int64][]string
	beyond  int64 // the number of matches counted beyond this page
	counted bool  // that count is complete
}

// searchForPerson begins a page of matches, or continues one whose earlier hits are in the form.
func (h *Handler) searchForPerson(r *http.Request, o outbox.SearchOptions) (searched, error) {
	position, hits, err := parseSearchFields(r.PostForm)
	if err != nil {
		return searched{}, err
	}
	run := searchRun{
		plugin: h.options.Plugin, db: h.db.WithContext(r.Context()), options: o,
		searchPosition: position, matches: map[int64][]string{}, knowsOldest: h.mayKnowOldest(r),
	}
	if !isContinued(r) {
		if err := run.begin(); err != nil {
			return searched{}, err
		}
		return run.page(position.after == 0), nil
	}
	if err := run.recall(hits); err != nil {
		return searched{}, err
	}
	var interruption string
	switch {
	case !run.open():
	case !h.long.begin():
		interruption = "Other searches or summaries are running, so this one has paused."
	default:
		defer h.long.end()
		err := run.proceed(min(continueFor, h.options.Timeout*2/5))
		if errors.Is(err, context.DeadlineExceeded) {
			interruption = "The database is slow to respond, so the search has paused."
		} else if err != nil {
			return searched{}, err
		}
	}
	page := run.page(r.PostForm.Get("more") == "")
	page.Interruption = interruption
	return page, nil
}

// open reports whether the page is not yet full and there is more to search.
func (s *searchRun) open() bool { return s.pass != passEnded && len(s.records) < pageSize }

// begin makes the first call of Search for a page. If that quickly completes the first pass, as it
// does in a small table, begin starts the second pass too.
func (s *searchRun) begin() error {
	if s.pass == passEnded {
		return nil
	}
	began, pass := time.Now(), s.pass
	if err := s.step(true); err != nil {
		return err
	}
	if s.pass == pass || !s.open() || time.Since(began) > quickPass {
		return nil
	}
	if err := s.step(false); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

// recall restores the hits of earlier requests. Their IDs come from the form and cannot be trusted,
// so it searches them again with the request's filter and the user's current permissions.
func (s *searchRun) recall(hits []int64) error {
	if len(hits) == 0 {
		return nil
	}
	o := s.options
	o.Filter.IDs, o.Filter.All, o.After, o.Count = hits, false, outbox.Record{}, false
	found, err := s.plugin.Search(s.db, o)
	if err == nil {
		s.records, s.matches = found.Records, found.Matches
	}
	return err
}

// proceed searches until the page is full, the search has ended or the time is up.
func (s *searchRun) proceed(patience time.Duration) error {
	for began := time.Now(); ; {
		if err := s.step(false); err != nil || !s.open() || time.Since(began) >= patience {
			return err
		}
	}
}

// defersPayloads reports whether the current pass leaves the payloads to a second one. It does if
// the text looks like an email address or a phone number, because that is usually a recipient, and
// searching recipients is much faster.
func (s *searchRun) defersPayloads() bool {
	// Copied phone numbers often begin with an invisible character.
	invisible := func(r rune) bool { return unicode.Is(unicode.Cf, r) }
	text := strings.TrimLeftFunc(s.options.Text, invisible)
	return s.pass == passFirst && s.options.Payloads &&
		(strings.Contains(text, "@") || strings.HasPrefix(text, "+"))
}

// step calls Search once, and adds its matches to the page.
func (s *searchRun) step(count bool) error {
	o, deferred := s.options, s.defersPayloads()
	o.After, o.Count, o.Payloads = outbox.Record{ID: s.after}, count, o.Payloads && !deferred
	found, err := s.plugin.Search(s.db, o)
	if err != nil {
		return err
	}
	if left := s.add(found); left != 0 {
		s.after, s.reached = left+1, time.Time{}
		return nil
	}
	if count && s.pass == passFirst { // the second pass would count the first one's matches again
		s.beyond = found.Total - int64(len(found.Records))
		s.counted = !found.TotalCapped && !deferred
	}
	switch {
	case found.Next.ID != 0:
		s.after, s.reached = found.Next.ID, found.Since
	case deferred: // with a position, Search does not repeat the extra work of a first page
		s.searchPosition = searchPosition{pass: passPayloads, after: math.MaxInt64}
	default:
		s.searchPosition = searchPosition{pass: passEnded, after: 1}
		if s.knowsOldest { // a Fleet's form has the position, so the template cannot hide it
			s.reached = found.Oldest
		}
	}
	return nil
}

// add puts the new matches of a result on the page. It returns the ID of the first match that does
// not fit, or zero. A search's first result is added whole, because it is not sorted by ID and so
// cannot be continued in the middle.
func (s *searchRun) add(found outbox.SearchResult) (left int64) {
	for _, r := range found.Records {
		columns := found.Matches[r.ID]
		switch {
		case s.matches[r.ID] != nil:
		case s.pass == passPayloads && !slices.Equal(columns, []string{"payload"}):
			continue // the first pass has shown it on an earlier page
		case len(s.records) >= pageSize && s.after != 0:
			return r.ID
		default:
			s.records = append(s.records, r)
		}
		s.matches[r.ID] = columns
	}
	return 0
}

// page returns the matches that the run has found. first says whether this is the first page.
func (s *searchRun) page(first bool) searched {
	slices.SortFunc(s.records, func(a, b outbox.Record) int { return cmp.Compare(b.ID, a.ID) })
	page := searched{
		messages: newMessages(outbox.SearchResult{Records: s.records}),
		Matches:  s.matches, position: s.searchPosition, PayloadsLater: s.defersPayloads(),
	}
	total := int64(len(s.records)) + s.beyond
	page.First, page.Total = first, &total
	if s.pass != passEnded {
		page.Next, page.TotalCapped = s.cursor(), !s.counted
		page.Partial, page.Since = s.open(), s.reached
	}
	if page.Partial {
		page.percent = s.progress()
	}
	return page
}
