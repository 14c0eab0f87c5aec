package webhook

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"syscall"
)

// Confine adds a second check behind the address guard, which lets the transport connect only to
// the given ports on 127.0.0.1. A test of a broken guard then fails without reaching anything else.
func (t *Transport) Confine(ports []int) {
	if t.own == nil {
		return
	}
	d := newDialer(t.cfg)
	guard := d.ControlContext
	d.ControlContext = func(ctx context.Context, network, address string, c syscall.RawConn) error {
		if guard != nil {
			if err := guard(ctx, network, address, c); err != nil {
				return err
			}
		}
		host, service, _ := net.SplitHostPort(address)
		if port, _ := strconv.Atoi(service); host != "127.0.0.1" || !slices.Contains(ports, port) {
			return fmt.Errorf("the test did not set up %s", address)
		}
		return nil
	}
	t.own.DialContext, t.own.DialTLSContext = d.plain, d.secure
}

// Remembered returns the number of URLs whose latest request timed out.
func (t *Transport) Remembered() int {
	t.endpoints.mu.Lock()
	defer t.endpoints.mu.Unlock()
	return len(t.endpoints.silent)
}
