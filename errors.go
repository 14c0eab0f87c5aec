package outbox

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gorm-outbox/outbox/internal/jsoncheck"
	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// Errors that the caller can fix. Test for them with errors.Is.
var (
	// ErrNoTransaction is returned when the handle is not in an open transaction. A message must be
	// written in the same transaction as the business data that causes it. Begin a transaction and
	// pass its handle.
	ErrNoTransaction = errors.New("outbox: no transaction")
	// ErrNotInstalled is returned when the outbox is not installed on the handle's database. Call
	// db.Use(outbox.Plugin{…}) once at startup.
	ErrNotInstalled = errors.New("outbox: not installed")
	// ErrInvalid is returned when a message, an option or a filter is not valid. Nothing was
	// written. The text lists all problems, or only the first one for a message.
	ErrInvalid = errors.New("outbox: invalid")
)

// invalid returns an [ErrInvalid] with a reason.
func invalid(format string, args ...any) error { return because(ErrInvalid, format, args...) }

// because returns an error that wraps the sentinel and a reason. Errors that the format wraps with
// %w can still be found with errors.Is.
func because(sentinel error, format string, args ...any) error {
	return fmt.Errorf("%w: %w", sentinel, fmt.Errorf(format, args...))
}

// reason returns the reason that was passed to invalid, without the sentinel.
func reason(err error) error {
	if parts, ok := err.(interface{ Unwrap() []error }); ok && len(parts.Unwrap()) == 2 &&
		parts.Unwrap()[0] == ErrInvalid {
		return parts.Unwrap()[1]
	}
	return err
}

// problems collects configuration errors, so that all of them are reported together.
type problems []error

func (p *problems) addf(format string, args ...any) { *p = append(*p, fmt.Errorf(format, args...)) }

func (p *problems) add(err error) {
	if err != nil {
		*p = append(*p, err)
	}
}

// addIn adds err, if it is not nil, with the place where it was found.
func (p *problems) addIn(place string, err error) {
	if err != nil {
		p.addf("%s: %w", place, reason(err))
	}
}

// unless adds the described problem if ok is false.
func (p *problems) unless(ok bool, format string, args ...any) {
	if !ok {
		p.addf(format, args...)
	}
}

// err returns an [ErrInvalid] that lists all problems, or nil if there are none.
func (p problems) err(subject string) error {
	if len(p) == 0 {
		return nil
	}
	texts := make([]string, len(p))
	for i, e := range p {
		// errors joined by another package are separated by newlines
		texts[i] = strings.ReplaceAll(reason(e).Error(), "\n", "; ")
	}
	return invalid("%s: %s", subject, strings.Join(texts, "; "))
}

// wrap adds the failed operation to err. It returns nil if err is nil.
func wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("outbox: %s: %w", what, err)
}

// loggable returns what may be logged of an error: a code, because its text may quote anything, or
// our own text, which contains only names and numbers.
func loggable(err error) string {
	if errors.Is(err, ErrInvalid) || errors.Is(err, ErrNotInstalled) {
		return err.Error()
	}
	return store.ErrorCode(err)
}

// Limits of a rate per second, for [Limit] and [RedriveOptions]: about one record in 17 minutes,
// and one per microsecond, the resolution of the database clock.
const (
	minRate = 0.001
	maxRate = 1e6
)

// checkText refuses a text that a column cannot hold. Its error never quotes the text.
func checkText(name, text string, limit int) error {
	if err := jsoncheck.Text(text); err != nil {
		return invalid("%s: %w", name, err)
	}
	if n := utf8.RuneCountInString(text); n > limit {
		return invalid("%s has %d characters, may have %d", name, n, limit)
	}
	return nil
}

// checkInstant refuses a time that a column cannot hold.
func checkInstant(name string, t time.Time) error {
	if year := t.UTC().Year(); !t.IsZero() && (year < 1970 || year > 9999) {
		return invalid("%s is in the year %d, must be 1970 to 9999", name, year)
	}
	return nil
}

// checkRate refuses a rate per second that is out of its range.
func checkRate(name string, rate float64) error {
	if rate == 0 || rate >= minRate && rate <= maxRate { // not NaN
		return nil
	}
	return invalid("%s is %v, must be %v to %v, or 0 for no limit", name, rate, minRate, maxRate)
}

// between adds a problem if a value is out of its range.
func between[T int | time.Duration](found *problems, name string, value, least, most T) {
	if value < least || value > most {
		found.addf("%s is %v, must be %v to %v", name, value, least, most)
	}
}

// isNil also detects a nil function or pointer inside the interface. Calling a method of it would
// usually panic.
func isNil(value any) bool {
	v := reflect.ValueOf(value)
	return value == nil || (v.Kind() == reflect.Func || v.Kind() == reflect.Pointer) && v.IsNil()
}

// setDefault sets a field that has its zero value.
func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// checkTransaction returns an error if the statements of tx would not run in a transaction.
func checkTransaction(tx *gorm.DB) error {
	switch {
	case tx == nil || tx.Config == nil || tx.Statement == nil:
		return because(ErrNoTransaction, "the handle is nil")
	case tx.Error != nil:
		return because(ErrNoTransaction, "the handle already carries an error: %w", tx.Error)
	case tx.DryRun:
		return because(ErrNoTransaction, "the handle is in DryRun mode and writes nothing")
	case store.InTransaction(tx.Statement.ConnPool):
		return nil
	case tx.SkipDefaultTransaction:
		return because(ErrNoTransaction, "begin one with db.Transaction and pass its handle; "+
			"with SkipDefaultTransaction, GORM begins none for model hooks, so "+
			"save the model inside one")
	default:
		return because(ErrNoTransaction, "begin one with db.Transaction and pass its handle")
	}
}

// ownTransactions returns an error if db is a transaction. It is for operations that use many short
// transactions.
func ownTransactions(db *gorm.DB) error {
	switch {
	case db.Error != nil:
		return invalid("the handle already carries an error: %w", db.Error)
	case store.InTransaction(db.Statement.ConnPool):
		return invalid(
			"the handle is a transaction; pass the database handle, because this " +
				"operation begins its own transactions",
		)
	}
	return nil
}
