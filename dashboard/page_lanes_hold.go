package dashboard

import (
	"net/http"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
)

// hold is the page that asks the user to confirm pausing or resuming a lane.
type hold struct {
	outbox.Lane

	Own    *outbox.LaneState  `json:"-"` // the lane's own hold, or nil
	Others []outbox.LaneState `json:"-"` // those that still hold its messages after a resume

	Counts  bool  `json:"-"` // the page says how many unsent messages the lane has
	Unsent  int64 `json:"-"` // that number, at most countLimit
	Counted bool  `json:"-"` // false if counting failed or timed out
}

// Capped reports whether there may be more messages than Unsent.
func (h hold) Capped() bool { return h.Unsent == countLimit }

// holdQuestion returns the function that builds such a page from the lanes of a database.
func holdQuestion(template, title string) question {
	return func(h *Handler, r *http.Request) (view, error) {
		if err := h.authorize(r, on(Pause, r.URL.Query())); err != nil {
			return view{}, err
		}
		data, err := hold{Lane: laneOf(r.URL.Query())}, error(nil)
		if data.Topic != "" && isForPerson(r) {
			data, err = h.readHold(r, data.Lane)
		}
		resumes := template == "resume" && data.Own != nil
		if data.Counts = resumes && h.authorize(r, on(View, r.URL.Query())) == nil; data.Counts {
			data.Unsent, data.Counted = h.tryCount(r, unsentIn(data.Lane, countLimit))
		}
		return view{Template: template, Title: title, Section: "lanes", Data: data}, err
	}
}

// ownHoldPage returns the page that pauses or resumes a lane in this database.
func (h *Handler) ownHoldPage(template, title string) pageFunc {
	return func(r *http.Request) (view, error) { return holdQuestion(template, title)(h, r) }
}

// joinedHoldPage returns the page that pauses or resumes a lane in all databases. Its JSON is only
// the lane.
func (f *Fleet) joinedHoldPage(template, title string) pageFunc {
	return func(r *http.Request) (view, error) {
		if wantsJSON(r) || laneOf(r.URL.Query()).Topic == "" { // no database is asked
			return holdQuestion(template, title)(f.databases[0], r)
		}
		return f.join(holdQuestion(template, title), func(*view, parts) {})(r)
	}
}

func (h *Handler) readHold(r *http.Request, lane outbox.Lane) (hold, error) {
	all, err := h.options.Plugin.Lanes(h.db.WithContext(r.Context()))
	found := hold{Lane: lane, Others: health.StillHeld(all, lane)}
	if i := slices.IndexFunc(all, func(l outbox.LaneState) bool { return l.Lane == lane }); i >= 0 {
		found.Own = &all[i]
	}
	return found, err
}

// Pause returns the lane's own pause, or nil.
func (h hold) Pause() *outbox.LaneState {
	if h.Own == nil || !isPause(h.Own.Reason) {
		return nil
	}
	return h.Own
}

// Covered reports whether all messages of the lane still wait after it is resumed.
func (h hold) Covered() bool {
	return slices.ContainsFunc(h.Others, func(l outbox.LaneState) bool {
		return health.Covers(l.Lane, h.Lane)
	})
}

// Shown returns the value with which a form says that it has shown the lane's pause.
func (h hold) Shown() string {
	q := laneQuery(h.Lane)
	q.Set("for", endOf(h.Pause()))
	return q.Encode()
}

// endOf returns the value of the field "for" that keeps the end of a pause.
func endOf(pause *outbox.LaneState) string {
	if pause.Until == nil {
		return ""
	}
	return precise(*pause.Until)
}

// outlasts reports whether a pause ends after until. Nil stands for a pause without an end.
func outlasts(pause *outbox.LaneState, until *time.Time) bool {
	return until != nil && (pause.Until == nil || pause.Until.After(*until))
}

// pauseForm has the values with which the form of a pause opens.
type pauseForm struct {
	For, Note string
	Ends      []time.Time // the ends of existing pauses that the form offers
}

// PauseForm returns what the user has entered, or else the values of the lane's pause. In a Fleet,
// that is the one that lasts longest.
func (l layout) PauseForm() pauseForm {
	var longest *outbox.LaneState
	for _, page := range l.Sources() {
		p := page.Data.(hold).Pause()
		if p != nil && (longest == nil || outlasts(p, longest.Until)) {
			longest = p
		}
	}
	form := pauseForm{For: "1h"}
	if longest != nil && longest.Until != nil {
		form.Ends = append(form.Ends, *longest.Until)
	}
	switch {
	case l.Problem != "":
		form.For, form.Note = l.Entered("for"), l.Entered("note")
		chosen, err := time.Parse(time.RFC3339Nano, form.For)
		if err == nil && !slices.ContainsFunc(form.Ends, chosen.Equal) {
			form.Ends = append(form.Ends, chosen)
		}
	case longest != nil:
		form.For, form.Note = endOf(longest), l.Unsigned(longest.Note)
	case l.Cancelling() != nil:
		form.For = ""
	}
	return form
}

// parsePause parses the field "for", which is a duration, the time at which the pause ends, or
// empty.
func parsePause(text string) (o outbox.PauseOptions, err error) {
	if o.Until, err = time.Parse(time.RFC3339Nano, text); err == nil || text == "" {
		return o, nil
	}
	if o.For, err = time.ParseDuration(text); err != nil || o.For <= 0 {
		return o, refusal{http.StatusBadRequest, "Enter a duration like 30m or 4h."}
	}
	return o, nil
}

// respectPause refuses a page's form if it would shorten a pause that the page has not shown, or
// replace its reason. The user may have typed another lane, or somebody may have paused it since.
// If the user has left the reason as it was, it keeps the name of its author. Scripts do not send
// "check", and simply replace the pause.
func (h *Handler) respectPause(r *http.Request, lane outbox.Lane, o *outbox.PauseOptions) error {
	if !r.PostForm.Has("check") {
		return nil
	}
	now, err := h.options.Plugin.Now(h.db.WithContext(r.Context()))
	if err != nil {
		return err
	}
	var until *time.Time
	switch {
	case o.For > 0:
		end := now.Add(o.For)
		until = &end
	case o.Until.After(now):
		until = &o.Until
	case !o.Until.IsZero():
		return refusal{http.StatusBadRequest, "That time has passed. Choose another duration."}
	}
	found, err := h.readHold(r, lane)
	pause := found.Pause()
	if err != nil || pause == nil {
		return err
	}
	if pause.Note != "" && r.PostForm.Get("note") == h.unsigned(r, pause.Note) {
		o.Note = pause.Note
	}
	loses := outlasts(pause, until) || pause.Note != "" && pause.Note != o.Note
	if loses && !slices.Contains(r.PostForm["shown"], found.Shown()) {
		return refusal{http.StatusConflict,
			"An existing pause was left as it is. To replace it, submit the form again."}
	}
	return nil
}
