// Package egress opens the connections that users configure, for webhooks and mirrors. It connects only to
// addresses that the operator allows, and never to the cluster itself.
package egress

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/server/internal/egress/allowlist"
)

// fallbackTimeout limits a connection attempt while the host has further addresses.
const fallbackTimeout = 2 * time.Second

// Network is how a Dialer reaches the outside. Nil fields select the operating system's.
type Network struct {
	Resolve    func(ctx context.Context, host string) ([]netip.Addr, error)
	Dial       func(ctx context.Context, to netip.AddrPort) (net.Conn, error)
	Interfaces func() ([]net.Addr, error) // the addresses of this machine
}

// Options are required, except for Allow and Network.
type Options struct {
	Allow         []string        // the entries of Flag
	Flag, Feature string          // for error messages
	Denied        error           // the sentinel of every denial
	Listeners     func() []string // the cluster's own listeners, as HOST:PORT
	Network       Network
}

// Dialer is safe for concurrent use.
type Dialer struct {
	o       Options
	allowed allowlist.List
}

// New returns a Dialer, or an error if an entry of o.Allow is invalid.
func New(o Options) (*Dialer, error) {
	allowed, err := allowlist.Parse(o.Allow)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.Flag, err)
	}
	network := &o.Network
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
	return &Dialer{o: o, allowed: allowed}, nil
}

func (d *Dialer) denied(format string, args ...any) error {
	return fmt.Errorf("%w: %s", d.o.Denied, fmt.Sprintf(format, args...))
}

// Dial connects to a permitted address of HOST:PORT. It dials the address that it has checked,
// so a name cannot resolve to another one in between.
func (d *Dialer) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return nil, d.denied("the port of %s must be a number from 1 to 65535", address)
	}
	addrs, err := d.Permitted(ctx, host, uint16(port))
	if err != nil {
		return nil, err
	}
	for _, to := range addrs[:len(addrs)-1] {
		attempt, cancel := context.WithTimeout(ctx, fallbackTimeout)
		conn, err := d.o.Network.Dial(attempt, to)
		cancel()
		if err == nil {
			return conn, nil
		}
	}
	return d.o.Network.Dial(ctx, addrs[len(addrs)-1])
}

// Permitted returns the addresses of a host that may be dialed: at least one, or an error.
func (d *Dialer) Permitted(ctx context.Context, host string, port uint16) ([]netip.AddrPort, error) {
	target := net.JoinHostPort(host, strconv.Itoa(int(port)))
	if d.allowed.Empty() {
		return nil, d.denied("%s is off; start every node with %s %s", d.o.Feature, d.o.Flag, target)
	}
	unlisted := d.denied("%s is not in %s; add it on every node", target, d.o.Flag)
	var name string
	if _, err := netip.ParseAddr(host); err != nil {
		if name = allowlist.Name(host); !allowlist.ValidName(name) {
			return nil, d.denied("%q is not a host name or an IP address; write an international name in Punycode", host)
		}
		if !d.allowed.Names(name, port) && !d.allowed.HasRanges(port) {
			return nil, unlisted // without a lookup, which would itself send data to the outside
		}
	}
	addrs, err := d.resolve(ctx, host)
	if err != nil {
		if !d.allowed.Names(name, port) {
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
			reason = d.denied("%s is %s, which is always denied; use another host", target, kind)
		case d.allowed.Permits(name, to):
			list = append(list, to)
		case kind != "" && d.allowed.Names(name, port):
			reason = d.denied("%s is %s, which a wildcard does not permit; add its name or range to %s on every node", target, kind, d.o.Flag)
		}
	}
	if len(list) == 0 {
		return nil, reason
	}
	own, err := d.ownAddresses(ctx, port)
	if err != nil {
		return nil, err
	}
	if list = slices.DeleteFunc(list, func(to netip.AddrPort) bool { return own(to.Addr()) }); len(list) == 0 {
		return nil, d.denied("%s is a listener of this cluster, which is always denied; use another host or port", target)
	}
	return list, nil
}

func (d *Dialer) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr}, nil
	}
	return d.o.Network.Resolve(ctx, host)
}

// ownAddresses returns a test for the addresses at which the cluster listens on a port. A listener
// on the unspecified address rules out all addresses of this machine.
func (d *Dialer) ownAddresses(ctx context.Context, port uint16) (func(netip.Addr) bool, error) {
	var own []netip.Addr
	for _, listener := range d.o.Listeners() {
		host, text, err := net.SplitHostPort(listener)
		if err != nil || text != strconv.Itoa(int(port)) {
			continue
		}
		addrs, err := d.resolve(ctx, host)
		if dns, ok := errors.AsType[*net.DNSError](err); err != nil && !(ok && dns.IsNotFound) { // a stopped pod has no name
			return nil, fmt.Errorf("resolve the cluster's own address %s: %w", listener, err)
		}
		for _, addr := range addrs {
			own = append(own, allowlist.Canonical(addr))
		}
	}
	everywhere := slices.ContainsFunc(own, netip.Addr.IsUnspecified)
	if everywhere {
		interfaces, err := d.o.Network.Interfaces()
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
