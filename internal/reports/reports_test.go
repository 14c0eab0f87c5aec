package reports

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInterpret(t *testing.T) {
	for want, reports := range map[Meaning][]string{
		{Lost: true, Permanent: true}: {
			"bounced", "bounced Permanent/General", "bounced Permanent/Suppressed", "bounced bounce",
			"bounced bounce/5.1.1", "bounced HardBounce", "bounced BadEmailAddress", "bounced 550",
			"complained OnAccountSuppressionList", "failed suppressed", "failed Bounced_Address",
			"failed Spam_Reporting_Address", "failed Invalid", "failed suppress-bounce",
			"failed suppress-complaint",
		},
		{Lost: true}: {
			"failed", "failed 131026", "failed old", "bounced Transient/MailboxFull",
			"bounced Transient/MessageTooLarge", "bounced Undetermined/Undetermined",
			"bounced Transient/General/failed", "bounced Temporary", "bounced Temporary/MailboxFull",
			"bounced blocked", "bounced blocked/5.7.1", "bounced SoftBounce", "bounced DMARCPolicy",
			"failed suppressed/copies", "failed Unsubscribed_Address", "failed suppress-unsubscribe",
			"failed Invalid_SMTPAPI_header",
		},
		{Permanent: true}: {"complained", "complained abuse"},
		{}: {
			"", "delivered", "bounced Transient/General", "bounced SpamNotification",
			"complained not-spam", "complained auth-failure",
		},
	} {
		for _, report := range reports {
			status, code, _ := strings.Cut(report, " ")
			require.Equal(t, want, Interpret(status, code), report)
		}
	}
}
