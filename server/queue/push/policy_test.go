package push

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// fakeNetwork resolves names from a table and records dials. It opens no socket.
type fakeNetwork struct {
	names    map[string]string
	resolved []string
	dialed   []string
}

var errFakeDial = errors.New("fake dial")

func (f *fakeNetwork) policy(t *testing.T, allow string, listeners ...string) *Policy {
	t.Helper()
	p, err := NewPolicy([]string{allow}, func() []string { return listeners }, Network{
		Resolve: func(_ context.Context, host string) (addrs []netip.Addr, err error) {
			f.resolved = append(f.resolved, host)
			text, ok := f.names[strings.ToLower(host)]
			if text == "" {
				return nil, &net.DNSError{Name: host, IsNotFound: !ok}
			}
			for addr := range strings.FieldsSeq(text) {
				addrs = append(addrs, netip.MustParseAddr(addr))
			}
			return addrs, nil
		},
		Dial: func(_ context.Context, to netip.AddrPort) (net.Conn, error) {
			f.dialed = append(f.dialed, to.String())
			return nil, errFakeDial
		},
		Interfaces: func() ([]net.Addr, error) {
			return []net.Addr{&net.IPNet{IP: net.IPv4(10, 0, 0, 1), Mask: net.CIDRMask(24, 32)}}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestCheck(t *testing.T) {
	network := fakeNetwork{names: map[string]string{
		"public.test": "8.8.8.8", "private.test": "10.0.0.9", "local.test": "127.0.0.1 ::1", "metadata.test": "169.254.169.254",
		"node2.test": "10.0.0.2", "alias.test": "::ffff:10.0.0.2",
	}}
	listeners := []string{"[::]:8080", "node2.test:9092", "stopped.test:9092"}
	for _, tc := range []struct{ allow, url, want string }{
		{"", "https://public.test/", "push delivery is off; start every node with --push-allow public.test:443"},
		{"*", "HTTPS://Public.Test/a?token=hidden", ""},
		{"*:443", "http://public.test/a?token=hidden", "public.test:80 is not in --push-allow"},
		{"*", "http://private.test/", "a private address, which a wildcard does not permit"},
		{"*", "http://[::ffff:127.0.0.1]/", "a loopback address"},
		{"private.test:80", "http://private.test/", ""},
		{"10.0.0.0/8", "http://private.test/", ""},
		{"10.0.0.0/8", "http://public.test/", "not in --push-allow"},
		{"10.0.0.0/8", "http://later.test/", "not in --push-allow"},
		{"later.test", "http://later.test/", ""},
		{"metadata.test", "http://metadata.test/", "link-local address, which is always denied"},
		{"*", "http://[fe80::1%25eth0]/", "always denied"},
		{"fd00::/8", "http://[fd00:ec2::23]/", "metadata address"},
		{"fd00::/8", "http://[fd20:ce::254]/", "metadata address"},
		{"fd00::/8", "http://[fd00:c1::a9fe:a9fe]/", "metadata address"},
		{"local.test", "http://local.test:3000/", ""},
		{"local.test", "http://local.test:8080/", "a listener of this cluster"},
		{"127.0.0.0/8", "http://127.0.0.2:08080/", "a listener of this cluster"},
		{"10.0.0.0/8", "http://10.0.0.1:8080/", "a listener of this cluster"},
		{"10.0.0.0/8", "http://10.0.0.9:8080/", ""},
		{"10.0.0.0/8", "http://alias.test:9092/", "a listener of this cluster"},
		{"10.0.0.0/8", "http://10.0.0.1:9092/", ""},
		{"*", "http://2130706433/", "not a host name"},
		{"*", "http://0x7f000001/", "not a host name"},
		{"*", "http://bücher.test/", "Punycode"},
		{"*", "http://user:hidden@public.test/", "set push.authorization"},
		{"*", "ftp://public.test/hidden", "must have the form"},
		{"*", "public.test/hidden", "must have the form"},
		{"*", "http://public.test/?hidden= x", "must have the form"},
		{"*", "http://public.test:65536/", "from 1 to 65535"},
		{"*", "http://public.test/" + strings.Repeat("a", maxURLBytes), "the limit is"},
	} {
		err := network.policy(t, tc.allow, listeners...).Check(t.Context(), tc.url)
		if tc.want == "" && err != nil || tc.want != "" && (!errors.Is(err, ErrDestination) || !strings.Contains(err.Error(), tc.want)) {
			t.Errorf("%q with %q: %v, want %q", tc.url, tc.allow, err, tc.want)
		}
		if err != nil && strings.Contains(err.Error(), "hidden") {
			t.Errorf("the error shows a secret part of the URL: %v", err)
		}
	}
	if len(network.dialed) > 0 {
		t.Errorf("Check dialed %v", network.dialed)
	}
}

func TestUnlistedNamesAreNotResolved(t *testing.T) {
	var network fakeNetwork
	if err := network.policy(t, "a.test").Check(t.Context(), "http://b.test/"); err == nil || len(network.resolved) > 0 {
		t.Errorf("error %v after resolving %v", err, network.resolved)
	}
}

func TestEachConnectionIsChecked(t *testing.T) {
	network := fakeNetwork{names: map[string]string{"hook.test": "8.8.8.8"}}
	policy := network.policy(t, "*", "node.test:80")
	if err := policy.Check(t.Context(), "http://hook.test/"); err != nil {
		t.Fatal(err)
	}
	transport := newTransport(policy)
	t.Setenv("HTTP_PROXY", "http://proxy.test") // the dials below show that it is ignored
	post := func() error {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://hook.test/", nil)
		x := &exchange{req: req, origin: origin{"http", "hook.test"}, deadline: time.Now().Add(time.Minute)}
		transport.take(x)
		return x.err
	}

	network.names["hook.test"] = "127.0.0.1"
	if err := post(); !errors.Is(err, ErrDestination) || len(network.dialed) > 0 {
		t.Errorf("after the name changed: error %v, dialed %v", err, network.dialed)
	}
	network.names["hook.test"], network.names["node.test"] = "8.8.8.8", ""
	if err := post(); err == nil || len(network.dialed) > 0 {
		t.Errorf("while a node's address is unknown: error %v, dialed %v", err, network.dialed)
	}
	network.names["hook.test"], network.names["node.test"] = "169.254.169.254 8.8.8.8 10.0.0.9 9.9.9.9 8.8.4.4", "9.9.9.9"
	if err := post(); !errors.Is(err, errFakeDial) || !slices.Equal(network.dialed, []string{"8.8.8.8:80", "8.8.4.4:80"}) {
		t.Errorf("with mixed addresses: error %v, dialed %v", err, network.dialed)
	}
}
