package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/address"
	"gorm.io/gorm"
)

// mentionsOf returns the IDs of the messages to other recipients whose payload has the address that
// f selects. The other fields of f apply to them too.
func (c *call) mentionsOf(db *gorm.DB, f outbox.Filter) (ids []int64, err error) {
	person := f.Recipient
	f.Recipient, f.Limit = "", defaultPage // a page has its payloads in memory
	defer c.watch(func() string { return "searching the payloads for the address" })()
	for _, text := range address.Written(person) {
		onlyInLonger := inLongerAddresses(text)
		o := outbox.SearchOptions{Text: text, Payloads: true, Reveal: true, Filter: f}
		for more := true; more; more = o.After.ID != 0 {
			found, err := c.plugin.Search(db, o)
			if err != nil {
				return nil, err
			}
			for _, r := range found.Records {
				if slices.Contains(found.Matches[r.ID], "payload") &&
					!address.Same(person, r.Recipient) && !onlyInLonger(r.Payload) {
					ids = append(ids, r.ID)
				}
			}
			o.After = found.Next
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// inLongerAddresses returns a function that reports whether a payload has an email address only as
// a part of somebody else's. A search finds the word ana@example.com in maria.ana@example.com and
// in ana@example.com.br too.
func inLongerAddresses(text string) func(payload []byte) bool {
	_, isEmail := address.Mailbox(text)
	pattern := regexp.MustCompile(
		`(?i)([a-z0-9][._+-]?)?` + regexp.QuoteMeta(text) + `([.-]?[a-z0-9])?`)
	return func(payload []byte) (longer bool) {
		tokens := json.NewDecoder(bytes.NewReader(payload))
		tokens.UseNumber()
		for token, err := tokens.Token(); isEmail && err == nil; token, err = tokens.Token() {
			value, _ := token.(string)
			for _, match := range pattern.FindAllStringSubmatch(value, -1) {
				if longer = match[1]+match[2] != ""; !longer {
					return false
				}
			}
		}
		return longer
	}
}

// whyMentioned says what to do about the messages that mention an address.
func whyMentioned(ids []int64) string {
	return fmt.Sprintf("messages to other recipients mention the address in their payload, for "+
		"example in Cc; they are not copies, and running the command again will not clear them: "+
		`read them with "outbox list --reveal", then revise or redact them: --id %s`, joinIDs(ids))
}
