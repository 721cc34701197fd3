package allowlist

import "net/netip"

// block is a range of addresses that are not on the public internet.
type block struct {
	addrs     netip.Prefix
	kind      string
	forbidden bool // no entry permits it
}

const (
	linkLocal   = "a link-local address"
	metadata    = "a cloud metadata address"
	multicast   = "a multicast or broadcast address"
	tunneled    = "an IPv4 address in an IPv6 tunnel"
	unspecified = "an unspecified address"
	loopback    = "a loopback address"
	private     = "a private address"
	reserved    = "a reserved address"
)

// The first match applies.
var blocks = [...]block{
	{netip.MustParsePrefix("169.254.0.0/16"), linkLocal, true},
	{netip.MustParsePrefix("100.100.100.200/32"), metadata, true},
	{netip.MustParsePrefix("168.63.129.16/32"), metadata, true},
	{netip.MustParsePrefix("0.0.0.0/8"), unspecified, true},
	{netip.MustParsePrefix("224.0.0.0/4"), multicast, true},
	{netip.MustParsePrefix("255.255.255.255/32"), multicast, true},
	{netip.MustParsePrefix("127.0.0.0/8"), loopback, false},
	{netip.MustParsePrefix("10.0.0.0/8"), private, false},
	{netip.MustParsePrefix("100.64.0.0/10"), private, false},
	{netip.MustParsePrefix("172.16.0.0/12"), private, false},
	{netip.MustParsePrefix("192.168.0.0/16"), private, false},
	{netip.MustParsePrefix("192.0.0.0/24"), reserved, false},
	{netip.MustParsePrefix("192.0.2.0/24"), reserved, false},
	{netip.MustParsePrefix("192.88.99.0/24"), reserved, false},
	{netip.MustParsePrefix("198.18.0.0/15"), reserved, false},
	{netip.MustParsePrefix("198.51.100.0/24"), reserved, false},
	{netip.MustParsePrefix("203.0.113.0/24"), reserved, false},
	{netip.MustParsePrefix("240.0.0.0/4"), reserved, false},

	{netip.MustParsePrefix("::1/128"), loopback, false},
	{netip.MustParsePrefix("::/128"), unspecified, true},
	{netip.MustParsePrefix("fe80::/10"), linkLocal, true},
	{netip.MustParsePrefix("fd00:ec2::/32"), metadata, true},
	{netip.MustParsePrefix("fd20:ce::254/128"), metadata, true},
	{netip.MustParsePrefix("fd00:c1::a9fe:a9fe/128"), metadata, true},
	{netip.MustParsePrefix("ff00::/8"), multicast, true},
	{netip.MustParsePrefix("::/96"), tunneled, true},
	{netip.MustParsePrefix("::ffff:0:0:0/96"), tunneled, true},
	{netip.MustParsePrefix("64:ff9b:1::/48"), tunneled, true},
	{netip.MustParsePrefix("2001::/32"), tunneled, true},
	{netip.MustParsePrefix("2002::/16"), tunneled, true},
	{netip.MustParsePrefix("fc00::/7"), private, false},
	{netip.MustParsePrefix("2001::/23"), reserved, false},
	{netip.MustParsePrefix("2001:db8::/32"), reserved, false},
	{netip.MustParsePrefix("3fff::/20"), reserved, false},
	// Everything outside 2000::/3.
	{netip.MustParsePrefix("::/3"), reserved, false},
	{netip.MustParsePrefix("4000::/2"), reserved, false},
	{netip.MustParsePrefix("8000::/1"), reserved, false},
}

var nat64 = netip.MustParsePrefix("64:ff9b::/96")

// Canonical returns an address without its zone, and the IPv4 address of an IPv4-mapped or NAT64 one.
func Canonical(addr netip.Addr) netip.Addr {
	addr = addr.WithZone("").Unmap()
	if nat64.Contains(addr) {
		b := addr.As16()
		return netip.AddrFrom4([4]byte(b[12:]))
	}
	return addr
}

func blockOf(canonical netip.Addr) (block, bool) {
	for _, b := range blocks {
		if b.addrs.Contains(canonical) {
			return b, true
		}
	}
	return block{}, false
}

// Kind describes an address that is not public, such as "a loopback address", and reports whether
// it is denied whatever the list says. The kind of a public address is empty.
func Kind(addr netip.Addr) (kind string, forbidden bool) {
	if addr.Zone() != "" {
		return "an address with a zone", true
	}
	b, _ := blockOf(Canonical(addr))
	return b.kind, b.forbidden
}
