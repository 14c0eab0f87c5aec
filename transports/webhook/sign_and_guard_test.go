package webhook

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"testing"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// TestSignature uses the example of the specification.
func TestSignature(t *testing.T) {
	const text = `msg_p5jXN8AQM9LWM0D4loKWxJek.1614265330.{"test": 2432232314}`
	for secret, want := range map[string]string{
		"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw": "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=",
		"MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw":       "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=",
	} {
		got, ok := signWith(secret, "", text)
		require.True(t, ok)
		require.Equal(t, want, got)
	}
	key, ok := decodeSecret("the-secret-of-2019")
	require.True(t, ok)
	require.Equal(t, "the-secret-of-2019", string(key))
}

// TestSignatureByAPrivateKey uses the example of the specification, with its key in both forms.
func TestSignatureByAPrivateKey(t *testing.T) {
	const text = `msg_2KWPBgLlAfxdpx2AI54pPJ85f4W.1674087231.{"type":"contact.created",` +
		`"timestamp":"2022-11-03T20:26:10.344522Z","data":{"id":"1f81eb52-5198-4599-803e-771906343485"}}`
	const want = "v2a,kG9XaxZjAEpKB8KeQQb5G1Xp73YH5Rf5gxoWe7cg1kYMiyspdtZXe9w+dAwKeOurAwxfqmlOG/QR4m9s37DzAg=="
	seed, err := base64.StdEncoding.DecodeString("4uKPjji/dhB8w6GW3YYDnIMYvXcdHrvH6lidTr4Z+EY=")
	require.NoError(t, err)
	for _, key := range [][]byte{seed, ed25519.NewKeyFromSeed(seed)} {
		got, ok := signWith("whsk_"+base64.StdEncoding.EncodeToString(key), "ep_2fVZdC8Kx9TR4ZoCqHWt3NnLgRb", text)
		require.True(t, ok)
		require.Equal(t, want, got)
	}
}

func TestReachable(t *testing.T) {
	for _, a := range []string{
		"0.0.0.0", "0.1.2.3", "10.0.0.1", "10.255.255.255", "100.64.0.1", "100.127.255.255", "127.0.0.1",
		"127.255.255.255",
		"169.254.169.254", "172.16.0.1", "172.31.255.255", "192.0.0.1", "192.0.0.9", "192.0.0.170", "192.0.2.1",
		"192.31.196.1",
		"192.52.193.1", "192.88.99.1", "192.168.0.1", "192.175.48.1", "198.18.0.1", "198.19.255.255", "198.51.100.1",
		"203.0.113.1", "224.0.0.1", "239.255.255.255", "240.0.0.1", "255.255.255.255",
		"::", "::1", "::7f00:1", "::8.8.8.8", "::ffff:127.0.0.1", "::ffff:10.0.0.1", "::ffff:169.254.169.254",
		"::ffff:0:127.0.0.1",
		"64:ff9b::7f00:1", "64:ff9b::10.0.0.1", "64:ff9b:1::a00:1", "100::1", "100:0:0:1::1", "2001::1",
		"2001:0:7f00:1::", "2001:1::1",
		"2001:2::1", "2001:3::1", "2001:4:112::1", "2001:10::1", "2001:20::1", "2001:30::1", "2001:1ff:ffff::1",
		"2001:db8::1",
		"2002:7f00:1::", "2002:a00:1::1", "2620:4f:8000::1", "3fff::1", "3fff:fff:ffff::1", "5f00::1", "fc00::1",
		"fd00:ec2::254",
		"fe80::1", "fe80::1%eth0", "febf::1", "fec0::1", "ff02::1", "ff02::1%lo", "::1%lo", "1000::1", "4000::1",
		"8000::1",
	} {
		require.False(t, reachable(netip.MustParseAddr(a), nil), a)
	}
	for _, a := range []string{
		"1.1.1.1", "8.8.8.8", "9.255.255.255", "11.0.0.0", "100.63.255.255", "100.128.0.0", "126.255.255.255",
		"128.0.0.0",
		"169.253.255.255", "169.255.0.0", "172.15.255.255", "172.32.0.0", "192.0.1.0", "192.167.255.255", "192.169.0.0",
		"198.17.255.255", "198.20.0.0", "223.255.255.255", "::ffff:8.8.8.8", "64:ff9b::8.8.8.8",
		"2001:200::1", "2001:4860:4860::8888", "2001:db7:ffff::1", "2001:db9::1", "2003::1", "2606:4700::1111",
		"2a00:1450::1", "3ffe::1",
	} {
		require.True(t, reachable(netip.MustParseAddr(a), nil), a)
	}
	require.False(t, reachable(netip.Addr{}, nil))
}

func TestReachableAllowed(t *testing.T) {
	allowed := []netip.Prefix{
		netip.MustParsePrefix("10.1.0.0/16"), netip.MustParsePrefix("fe80::/10"), netip.MustParsePrefix("64:ff9b::/96"),
	}
	for a, want := range map[string]bool{
		"10.1.2.3": true, "::ffff:10.1.2.3": true, "10.2.0.1": false, "fe80::1%eth0": true, "fe80::1": true,
		"127.0.0.1":        false,
		"64:ff9b::a01:203": true, "64:ff9b::a02:1": false, "2002:a01:203::": false, "8.8.8.8": true,
	} {
		require.Equal(t, want, reachable(netip.MustParseAddr(a), allowed), a)
	}
}

// TestNoProxy checks that no proxy is used, because the guard would check its address instead of the
// endpoint's.
func TestNoProxy(t *testing.T) {
	require.Nil(t, newRoundTripper(Config{}, newDialer(Config{})).Proxy)
}

func TestPlainHost(t *testing.T) {
	for _, host := range []string{
		"", ".", "2130706433", "0x7f000001", "0X7F.1", "017700000001", "127.1", "127.0.1", "0177.0.0.1", "127.0.0.01",
		"127.0.0.1.",
		"1.2.3.4.5", "256.1.1.1", "0x", "example.0x1f", "example.123", "..",
	} {
		require.False(t, plainHost(host), host)
	}
	for _, host := range []string{
		"127.0.0.1", "::1", "fe80::1%eth0", "example.com", "example.com.", "1.example.com", "0x7f.example",
		"xn--nxasmq6b", "a1", "0xg", "ex-1",
	} {
		require.True(t, plainHost(host), host)
	}
}

func FuzzCheckURL(f *testing.F) {
	for _, recipient := range []string{
		"https://example.com/a?b#c", "http://u:p@[::1%25lo]:80", "//x", "https:x", "https://0x7f.1", "%", "https://é",
	} {
		f.Add(recipient)
	}
	transport := &Transport{cfg: Config{Ports: []int{443}}}
	f.Fuzz(func(t *testing.T, recipient string) {
		if err := transport.checkURL(recipient); err != nil {
			require.Equal(t, policy.Permanent, policy.Classify(err))
			return
		}
		u, err := url.Parse(recipient)
		require.NoError(t, err)
		require.Equal(t, "https", u.Scheme)
		require.Nil(t, u.User)
		require.NotEmpty(t, u.Hostname())
		require.Contains(t, []string{"", "443"}, u.Port())
		_, err = http.NewRequest(http.MethodPost, recipient, nil)
		require.NoError(t, err)
	})
}

// FuzzCheckHeaders compares the rules with those of net/http, which refuses a header before it connects.
func FuzzCheckHeaders(f *testing.F) {
	for _, header := range [][2]string{
		{"X-A", "b"}, {"", ""}, {"a b", "c"}, {"A", "\r\n"}, {"A", "\t \x80\xff"}, {"A\x80", "\x7f"}, {"`|~", "ñ"},
	} {
		f.Add(header[0], header[1])
	}
	f.Fuzz(func(t *testing.T, name, value string) {
		connects := errors.New("connects")
		client := &http.Transport{
			DialContext: func(context.Context, string, string) (net.Conn, error) { return nil, connects },
		}
		request, err := http.NewRequest(http.MethodPost, "http://example.com", nil)
		require.NoError(t, err)
		request.Header = http.Header{name: {value}}
		_, err = client.RoundTrip(request)
		require.Equal(
			t, errors.Is(err, connects), validName(name) && !invalidValue(value), "%q: %q: %v", name, value, err,
		)
	})
}

// TestGuard calls the dialer's check with addresses as the net package formats them. It dials nothing.
func TestGuard(t *testing.T) {
	check := newDialer(Config{}).ControlContext
	for _, address := range []string{
		"10.0.0.1:443", "169.254.169.254:80", "[::]:443", "[::1]:443", "[::1%lo]:443", "[fe80::1%eth0]:443",
		"[fd00:ec2::254]:80", "[64:ff9b::7f00:1]:443", "[2002:7f00:1::]:443", "unparsable",
	} {
		require.ErrorIs(t, check(t.Context(), "tcp", address, nil), errBlocked, address)
	}
	require.NoError(t, check(t.Context(), "tcp", "[2606:4700::1111]:443", nil))
}
