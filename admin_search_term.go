package outbox

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/gorm-outbox/outbox/internal/address"
	"github.com/gorm-outbox/outbox/internal/keys/copykey"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/internal/word"
)

// searchTerm is the text of a search in each of its possible meanings.
type searchTerm struct {
	word word.Word
	// spellings are compared with whole IDs, keys and recipients. The first is the text as it was
	// typed. With Words, it is also tried without invisible marks, and with single spaces.
	spellings   []string
	id          int64    // zero if the text is no record ID
	messageID   string   // empty if the text is no message ID
	externalIDs []string // nil without Words
}

func newSearchTerm(o SearchOptions) searchTerm {
	t := searchTerm{word: word.New(o.Text), spellings: []string{o.Text}}
	if o.Words {
		t.word = t.word.Loosely()
		visible := word.Visible(o.Text)
		for _, text := range []string{visible, word.SingleSpaced(visible)} {
			if text != "" && !slices.Contains(t.spellings, text) {
				t.spellings = append(t.spellings, text)
			}
		}
	}
	for _, text := range t.spellings {
		if id, err := strconv.ParseInt(text, 10, 64); err == nil {
			t.id = id
		}
		t.messageID = cmp.Or(t.messageID, messageID(text))
		if o.Words {
			t.externalIDs = append(t.externalIDs, externalIDs(text)...)
		}
	}
	return t
}

// externalIDs returns the providers' IDs that a text can mean. Headers and logs disagree about
// whether the angle brackets belong to an email's Message-ID.
func externalIDs(text string) []string {
	switch {
	case !strings.Contains(text, "@"):
		return []string{text}
	case strings.HasPrefix(text, "<") && strings.HasSuffix(text, ">"):
		return []string{text, text[1 : len(text)-1]}
	}
	return []string{text, "<" + text + ">"}
}

// respell returns the selection for each further spelling of the text.
func (t searchTerm) respell(selection store.Filter) (others []store.Filter) {
	for _, text := range t.spellings[1:] {
		others = append(others, naming(selection, text))
	}
	return others
}

// isKey reports whether the text is a key, or the key of its original before a Route.
func (t searchTerm) isKey(key string) bool {
	return slices.ContainsFunc(t.spellings, func(text string) bool {
		prefix, digits := copykey.OfCopies(text)
		hash, routed := strings.CutPrefix(key, prefix)
		return key == text || routed && len(hash) == digits
	})
}

// isRecipient reports whether the text is a spelling of a recipient.
func (t searchTerm) isRecipient(recipient string) bool {
	return slices.ContainsFunc(t.spellings, func(text string) bool {
		return address.Same(text, recipient)
	})
}
