package push

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/internal/allowlist"
)

// ErrDestination means that a push URL is invalid, or that this node may not connect to it.
var ErrDestination = errors.New("push destination not allowed")

const (
	maxURLBytes  = 2048
	checkTimeout = 5 * time.Second
	// fallbackTimeout limits a connection attempt while the host has further addresses.
	fallbackTimeout = 2 * time.Second
)

// Network is how a Policy reaches the outside. Nil fields select the operating system's.
type Network struct {
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	Dial    func(ctx context.Context, to netip.AddrPort) (net.Conn, error)
	// Interfaces returns the addresses of this machine.
	Interfaces func() ([]net.Addr, error)
}

// Policy decides which destinations push delivery may connect to.
type Policy struct {
	allowed   allowlist.List
	listeners func() []string
	network   Network
}

// NewPolicy returns the policy for the entries of --push-allow. listeners returns the addresses
// of the cluster's own listeners as HOST:PORT.
func NewPolicy(allow []string, listeners func() []string, network Network) (*Policy, error) {
	allowed, err := allowlist.Parse(allow)
	if err != nil {
		return nil, fmt.Errorf("--push-allow: %w", err)
	}
	if network.Resolve == nil {
		network.Resolve = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	if network.Dial == nil {
		network.Dial = func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", to.String())
		}
	}
	if network.Interfaces == nil {
		network.Interfaces = net.InterfaceAddrs
	}
	return &Policy{allowed: allowed, listeners: listeners, network: network}, nil
}

// Check returns an ErrDestination unless a URL may be configured. A listed name that does not
// resolve yet is accepted, because each connection is checked again. Errors omit the URL's path
// and query, which may be secret.
func (p *Policy) Check(ctx context.Context, rawURL string) error {
	host, port, err := parseURL(rawURL)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if _, err := p.permitted(ctx, host, port); errors.Is(err, ErrDestination) {
		return err
	}
	return nil
}

func denied(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDestination, fmt.Sprintf(format, args...))
}

func parseURL(rawURL string) (host string, port uint16, err error) {
	if len(rawURL) > maxURLBytes {
		return "", 0, denied("the URL has %d bytes; the limit is %d", len(rawURL), maxURLBytes)
	}
	u, err := url.Parse(rawURL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || strings.Contains(u.RawQuery, " ") {
		return "", 0, denied("the URL must have the form https://HOST[:PORT]/PATH or http://HOST[:PORT]/PATH, without spaces")
	}
	if u.User != nil {
		return "", 0, denied("the URL must not contain a user name or password; set push.authorization instead")
	}
	text := u.Port()
	if text == "" {
		text = map[string]string{"http": "80", "https": "443"}[u.Scheme]
	}
	port, err = parsePort(text)
	return u.Hostname(), port, err
}

func parsePort(text string) (uint16, error) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, denied("the URL's port must be a number from 1 to 65535")
	}
	return uint16(port), nil
}

// dial connects to a permitted address of HOST:PORT. It dials the address that it has checked,
// so a name cannot resolve to another one in between.
func (p *Policy) dial(ctx context.Context, address string) (net.Conn, error) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := parsePort(text)
	if err != nil {
		return nil, err
	}
	addrs, err := p.permitted(ctx, host, port)
	if err != nil {
		return nil, err
	}
	for _, to := range addrs[:len(addrs)-1] {
		attempt, cancel := context.WithTimeout(ctx, fallbackTimeout)
		conn, err := p.network.Dial(attempt, to)
		cancel()
		if err == nil {
			return conn, nil
		}
	}
	return p.network.Dial(ctx, addrs[len(addrs)-1])
}

// permitted returns the addresses of a host that may be dialed: at least one, or an error.
func (p *Policy) permitted(ctx context.Context, host string, port uint16) ([]netip.AddrPort, error) {
	target := net.JoinHostPort(host, strconv.Itoa(int(port)))
	if p.allowed.Empty() {
		return nil, denied("push delivery is off; start every node with --push-allow %s", target)
	}
	unlisted := denied("%s is not in --push-allow; add it on every node", target)
	var name string
	if _, err := netip.ParseAddr(host); err != nil {
		if name = allowlist.Name(host); !allowlist.ValidName(name) {
			return nil, denied("%q is not a host name or an IP address; write an international name in Punycode", host)
		}
		if !p.allowed.Names(name, port) && !p.allowed.HasRanges(port) {
			return nil, unlisted // without a lookup, which would itself send data to the outside
		}
	}
	addrs, err := p.resolve(ctx, host)
	if err != nil {
		if !p.allowed.Names(name, port) {
			return nil, unlisted
		}
		return nil, err
	}
	var list []netip.AddrPort
	reason := unlisted
	for _, addr := range addrs {
		to := netip.AddrPortFrom(addr.Unmap(), port)
		switch kind, forbidden := allowlist.Kind(addr); {
		case forbidden:
			reason = denied("%s is %s, which is always denied; use another host", target, kind)
		case p.allowed.Permits(name, to):
			list = append(list, to)
		case kind != "" && p.allowed.Names(name, port):
			reason = denied("%s is %s, which a wildcard does not permit; add its name or range to --push-allow on every node", target, kind)
		}
	}
	if len(list) == 0 {
		return nil, reason
	}
	own, err := p.ownAddresses(ctx, port)
	if err != nil {
		return nil, err
	}
	if list = slices.DeleteFunc(list, func(to netip.AddrPort) bool { return own(to.Addr()) }); len(list) == 0 {
		return nil, denied("%s is a listener of this cluster, which is always denied; use another host or port", target)
	}
	return list, nil
}

func (p *Policy) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr}, nil
	}
	return p.network.Resolve(ctx, host)
}

// ownAddresses returns a test for the addresses at which the cluster listens on a port. A listener
// on the unspecified address rules out all addresses of this machine.
func (p *Policy) ownAddresses(ctx context.Context, port uint16) (func(netip.Addr) bool, error) {
	var own []netip.Addr
	for _, listener := range p.listeners() {
		host, text, err := net.SplitHostPort(listener)
		if err != nil || text != strconv.Itoa(int(port)) {
			continue
		}
		addrs, err := p.resolve(ctx, host)
		if dns, ok := errors.AsType[*net.DNSError](err); err != nil && !(ok && dns.IsNotFound) { // a stopped pod has no name
			return nil, fmt.Errorf("resolve the cluster's own address %s: %w", listener, err)
		}
		for _, addr := range addrs {
			own = append(own, allowlist.Canonical(addr))
		}
	}
	everywhere := slices.ContainsFunc(own, netip.Addr.IsUnspecified)
	if everywhere {
		interfaces, err := p.network.Interfaces()
		if err != nil {
			return nil, fmt.Errorf("list this machine's addresses: %w", err)
		}
		for _, a := range interfaces {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil {
				own = append(own, prefix.Addr())
			}
		}
	}
	return func(addr netip.Addr) bool {
		addr = allowlist.Canonical(addr)
		return slices.Contains(own, addr) || everywhere && addr.IsLoopback()
	}, nil
}
