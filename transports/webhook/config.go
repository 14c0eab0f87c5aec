package webhook

import (
	"fmt"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/wire"
)

// check returns an error that wraps ErrInvalid and lists all problems.
func (c Config) check() error {
	var problems []string
	wrong := func(is bool, format string, args ...any) {
		if is {
			problems = append(problems, fmt.Sprintf(format, args...))
		}
	}
	wrong(c.Secrets == nil && c.Format == nil, "Secrets is required, except with a Format")
	wrong(c.MaxBody < 0, "MaxBody must not be negative, is %d", c.MaxBody)
	wrong(!printable(c.UserAgent), "UserAgent must be printable ASCII")
	err := checkHeaders(c.StaticHeaders)
	wrong(err != nil, "StaticHeaders: %v", err)
	wrong(
		c.Timeout != 0 && c.Timeout < minTimeout, "Timeout must be at least %v, is %v", minTimeout,
		c.Timeout,
	)
	wrong(c.Cooldown > 0 && c.Cooldown < time.Second || c.Cooldown > time.Hour,
		"Cooldown must be from 1s to 1h, or negative for none, is %v", c.Cooldown)
	wrong(c.MaxRetryAfter < 0, "MaxRetryAfter must not be negative, is %v", c.MaxRetryAfter)
	for _, status := range c.PermanentStatuses {
		wrong(
			status < 300 || status > 599, "PermanentStatuses must be from 300 to 599, one is %d",
			status,
		)
	}
	for _, port := range c.Ports {
		wrong(port < 1 || port > 65535, "Ports must be from 1 to 65535, one is %d", port)
	}
	for _, network := range c.AllowedNetworks {
		wrong(!network.IsValid(), "AllowedNetworks must not contain the zero Prefix")
		wrong(
			network.Addr().Is4In6(), "AllowedNetworks must have IPv4 networks as IPv4, one is %v",
			network,
		)
	}
	wrong(c.IdleConnTimeout != 0 && c.IdleConnTimeout < minTimeout,
		"IdleConnTimeout must be at least %v, is %v", minTimeout, c.IdleConnTimeout)
	wrong(c.MaxIdleConns < 0, "MaxIdleConns must not be negative, is %d", c.MaxIdleConns)
	wrong(c.MaxIdleConnsPerHost < 0,
		"MaxIdleConnsPerHost must not be negative, is %d", c.MaxIdleConnsPerHost)
	wrong(c.IdleConnTimeout == 0 && (c.MaxIdleConns != 0 || c.MaxIdleConnsPerHost != 0),
		"MaxIdleConns and MaxIdleConnsPerHost need an IdleConnTimeout")
	own := c.AllowedNetworks != nil || c.Resolver != nil || c.TLS != nil || c.IdleConnTimeout != 0
	wrong(c.RoundTripper != nil && own,
		"RoundTripper cannot be combined with AllowedNetworks, Resolver, TLS or IdleConnTimeout")
	if problems == nil {
		return nil
	}
	return fmt.Errorf("%w: webhook: %s", outbox.ErrInvalid, strings.Join(problems, "; "))
}

// withDefaults returns a copy with defaults. Later changes to the application's slices and maps do
// not affect it.
func (c Config) withDefaults() Config {
	c.StaticHeaders = c.StaticHeaders.Clone()
	if c.Format == nil {
		c.Format = wire.StandardWebhooks
	}
	if c.MaxBody == 0 {
		c.MaxBody = DefaultMaxBody
	}
	if c.UserAgent == "" {
		c.UserAgent = DefaultUserAgent
	}
	if c.Timeout == 0 {
		c.Timeout = DefaultTimeout
	}
	if c.Cooldown == 0 {
		c.Cooldown = DefaultCooldown
	}
	if c.MaxRetryAfter == 0 {
		c.MaxRetryAfter = DefaultMaxRetryAfter
	}
	if c.MaxIdleConns == 0 {
		c.MaxIdleConns = DefaultMaxIdleConns
	}
	if c.MaxIdleConnsPerHost == 0 {
		c.MaxIdleConnsPerHost = DefaultMaxIdleConnsPerHost
	}
	if c.PermanentStatuses == nil {
		c.PermanentStatuses = DefaultPermanentStatuses()
	}
	switch {
	case len(c.Ports) > 0:
		c.Ports = append([]int(nil), c.Ports...)
	case c.AllowHTTP:
		c.Ports = []int{443, 80}
	default:
		c.Ports = []int{443}
	}
	return c
}

// printable reports whether s is printable ASCII.
func printable(s string) bool {
	return strings.IndexFunc(s, func(r rune) bool { return r < ' ' || r > '~' }) < 0
}
