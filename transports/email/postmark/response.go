package postmark

import (
	"encoding/json"
	"net/mail"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/internal/mailapi"
)

// The values of ErrorCode that the HTTP status does not classify.
const (
	codeMaintenance   = "100"
	codeInvalid       = "300"
	codeMayNotSend    = "405"
	codeInactive      = "406"
	codeForbiddenFile = "411"
)

// The first three patterns are anchored, because the rest of such a message quotes the email.
var (
	invalidFrom  = regexp.MustCompile(`(?i)^(invalid|error parsing) 'From'`)
	invalidTo    = regexp.MustCompile(`(?i)^(invalid|error parsing) 'To'`)
	invalidOther = regexp.MustCompile(`(?i)^(invalid|error parsing) '(Cc|Bcc|Reply-?To)'`)
	inactiveList = regexp.MustCompile(`(?i)inactive addresses:\s*([^\s,]+(?:\s*,\s*[^\s,]+)*)`)
)

// outcome returns the ID of an accepted email, or the failure that a response stands for.
func outcome(status int, body []byte, cutOff bool, a mailapi.Addresses) (string, *policy.Failure) {
	var said struct {
		ErrorCode          int // missing from a success while Postmark has delays
		Message, MessageID string
	}
	_ = json.Unmarshal(body, &said) // if the body is not JSON, only the status counts
	switch {
	case said.ErrorCode != 0:
		return "", refusal(status, strconv.Itoa(said.ErrorCode), said.Message, a)
	case status/100 != 2, said.MessageID == "" && !cutOff:
		return "", mailapi.ByStatus(status, "")
	case listsAsInactive(said.Message, a.To.Address): // only the copies were sent
		return "", inactive(said.Message, a)
	default:
		return said.MessageID, nil
	}
}

// refusal classifies a response that has an ErrorCode.
func refusal(status int, code, text string, a mailapi.Addresses) *policy.Failure {
	switch {
	case code == codeInactive:
		return inactive(text, a)
	case code == codeInvalid && invalidTo.MatchString(text):
		return &policy.Failure{Category: policy.CategoryNumber, Code: code}
	case code == codeForbiddenFile, code == codeInvalid && invalidOther.MatchString(text):
		return &policy.Failure{Category: policy.CategoryRejected, Code: code}
	case code == codeMayNotSend:
		return mailapi.Unpaid(code)
	case code == codeMaintenance:
		return &policy.Failure{Category: policy.CategoryNetwork, Code: code}
	default:
		return mailapi.ByStatus(status, code)
	}
}

// refusesEmptyFile reports whether a file of zero bytes has caused the failure f. The wording of
// that response may change, so any invalid request counts unless it blames an address.
func refusesEmptyFile(f *policy.Failure, body []byte, files []email.File) bool {
	empty := func(file email.File) bool { return len(file.Content) == 0 }
	if f.Code != codeInvalid || f.Category != policy.CategoryCredentials ||
		!slices.ContainsFunc(files, empty) {
		return false
	}
	var said struct{ Message string }
	_ = json.Unmarshal(body, &said) // it has an ErrorCode, so it is JSON
	return !invalidFrom.MatchString(said.Message)
}

// inactive returns the failure of an email with inactive addresses. Postmark may have sent it to
// the others, and would do so at every retry. The unknown outcome says so, and keeps the processor
// from retrying it during a streak of rejections.
func inactive(text string, a mailapi.Addresses) *policy.Failure {
	active := func(mailbox mail.Address) bool { return !listsAsInactive(text, mailbox.Address) }
	f := &policy.Failure{Category: policy.CategoryNumber, Code: codeInactive}
	if len(a.Copies()) > 0 && active(a.To) {
		f.Category, f.OutcomeUnknown = policy.CategoryRejected, true
	} else {
		f.OutcomeUnknown = slices.ContainsFunc(a.Copies(), active)
	}
	return f
}

// listsAsInactive reports whether the message of a response names the address as inactive.
func listsAsInactive(text, address string) bool {
	list := inactiveList.FindStringSubmatch(text)
	if list == nil {
		return false
	}
	for listed := range strings.SplitSeq(strings.TrimRight(list[1], "."), ",") {
		if strings.EqualFold(strings.TrimSpace(listed), address) {
			return true
		}
	}
	return false
}
