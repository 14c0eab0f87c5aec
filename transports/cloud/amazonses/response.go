package amazonses

import (
	"errors"
	"net/mail"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aws/smithy-go"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/internal/mailapi"
)

var (
	// errorName matches the name of an error. Any other text is not passed on as a code.
	errorName = regexp.MustCompile(`^[A-Za-z]{1,64}$`)
	// quoted matches what SES repeats from the email, whose words could be mistaken for its own.
	quoted = regexp.MustCompile(`"(\\.|[^"\\])*"|'.*'|<[^>]*>|\S+@\S+`)

	invalidDomain = regexp.MustCompile(`^[^"']*Invalid domain name: '([^']*)'`)
	quotaText     = regexp.MustCompile(`(?i)\bdaily (message|sending) quota exceeded\b`)
	contentText   = regexp.MustCompile(`(?i)\bmessage length is more than\b` +
		`|\b(message|attachment) (is )?too (large|long|big)\b|\b(message|attachment) size exceed` +
		`|\b(illegal|invalid|unsupported) (attachment )?file ?(name|extension|type)\b`)
)

// refusal classifies a response that is not a success of SES, given the SDK's error, if any.
func refusal(status int, err error, a mailapi.Addresses) *policy.Failure {
	var api smithy.APIError
	if !errors.As(err, &api) {
		return mailapi.ByStatus(status, "")
	}
	code := api.ErrorCode()
	if code == "UnknownError" || !errorName.MatchString(code) { // the first is the SDK's default
		return mailapi.ByStatus(status, "")
	}
	switch {
	case quotaText.MatchString(ownWords(api.ErrorMessage())):
		return mailapi.Throttled(code, time.Hour)
	case code == "TooManyRequestsException", strings.HasPrefix(code, "Throttling"):
		return mailapi.Throttled(code, time.Second)
	case code == "MessageRejected", code == "BadRequestException":
		if category := aboutEmail(api.ErrorMessage(), a); category != "" {
			return &policy.Failure{Category: category, Code: code}
		}
	}
	return mailapi.ByStatus(status, code)
}

// aboutEmail returns the category of an error message that is certainly about the recipient or the
// content of this email, and "" for all others.
func aboutEmail(text string, a mailapi.Addresses) policy.Category {
	named := invalidDomain.FindStringSubmatch(text)
	invalid := func(mailbox mail.Address) bool {
		_, domain, found := strings.Cut(mailbox.Address, "@")
		return found && named != nil && strings.EqualFold(domain, named[1])
	}
	switch {
	case invalid(a.To):
		return policy.CategoryNumber
	case invalid(a.From):
		return ""
	case invalid(a.ReplyTo), slices.ContainsFunc(a.Copies(), invalid),
		contentText.MatchString(ownWords(text)):
		return policy.CategoryRejected
	}
	return ""
}

// ownWords returns an error message without what it quotes, and without the list of unverified
// identities, in which display names may have no quotes.
func ownWords(text string) string {
	text, _, _ = strings.Cut(text, "failed the check")
	return quoted.ReplaceAllString(text, "")
}
