package address

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestACorrectionKeepsTheKindOfItsRecipient(t *testing.T) {
	for old, c := range map[string]struct{ accepted, refused []string }{
		"bob@gmial.com":          {[]string{"bob@gmail.com", "Bob <bob@gmail.com>"}, []string{"bob", "+14155550100"}},
		"Acme, Inc. <a@b.test>":  {[]string{`"Acme, Inc." <a@b.test>`}, []string{"Acme, Ltd. <a@b.test>"}},
		"+14155550199":           {[]string{"+1 (415) 555-0100", "+4930123456"}, []string{"4155550100", "14155550100", "+1415", "+14155550100.0", "a@b.test"}},
		"14155550199":            {[]string{"14155550100", "+4930123456"}, []string{"4155550100", "014155550100", "a@b.test"}},
		"0151 7654321":           {[]string{"0151 7654322", "+491517654321"}, []string{"a@b.test"}},
		"+1415":                  {[]string{"+14155550100"}, []string{"4155550100"}},
		"https://a.test/hooks":   {[]string{"http://b.test:8080/x?y=1"}, []string{"not a url", "b.test/hooks", "https://", "https://b.test/a b", "htps://b.test", "a@b.test"}},
		"htps://a.test":          {[]string{"https://a.test"}, []string{"a.test"}},
		"amqp://user@a.test/one": {[]string{"amqp://user@a.test/two"}, []string{"user@a.test"}},
		"bob.gmail.com":          {[]string{"bob@gmail.com"}, nil},
		"user:17":                {[]string{"user:18"}, nil},
		"":                       {[]string{"a@b.test"}, nil},
	} {
		for _, corrected := range c.accepted {
			assert.Empty(t, Expected(old, corrected), "%q for %q", corrected, old)
		}
		for _, corrected := range c.refused {
			assert.NotEmpty(t, Expected(old, corrected), "%q for %q", corrected, old)
		}
	}
}

func TestDigitsWithoutAPlusAreNotCalledAPhoneNumber(t *testing.T) {
	assert.Equal(t, "a number", Expected("48213", "ana@example.com"))
	assert.Contains(t, Expected("14155550199", "4155550100"), "if it is a phone number")
}

func TestAShorterNumberIsRefusedWithTheReason(t *testing.T) {
	assert.Contains(t, Expected("1234567890", "987654"), "as long as the old one")
	assert.Contains(t, Expected("1234567890", "98-76 54"), "may have lost its country code")
	assert.NotContains(t, Expected("14155550199", "014155550100"), "shorter")
}
