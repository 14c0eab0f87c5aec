package testnet

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOfflineStopsLookups(t *testing.T) {
	Offline()
	require.NotNil(t, net.DefaultResolver.Dial) // or the lookup below would use the real resolver
	_, err := net.LookupHost("provider.invalid")
	require.ErrorContains(t, err, "tests do not use DNS")
}

func TestRefusing(t *testing.T) {
	_, err := net.Dial("tcp", Refusing(t))
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
}
