// Package allowlist parses the entries of --push-allow and --mirror-allow, and decides which hosts and
// addresses they permit.
//
//	hooks.example.com:443   a name, whatever it resolves to
//	*.example.com:443       its subdomains, if they resolve to public addresses
//	*                       every public address
//	10.0.0.0/8, [::1]:3000  addresses, under any name
//
// An entry without a port, or with the port *, permits every port.
package allowlist

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// List is a parsed allowlist. The zero value permits nothing.
type List struct{ rules []rule }

// rule is one entry. It has either a name or a range.
type rule struct {
	name     string // of a wildcard: the suffix, which is empty for "*"
	wildcard bool
	addrs    netip.Prefix
	port     uint16 // 0: any
}

// Parse parses entries, each of which may be a list separated by commas or whitespace.
func Parse(entries []string) (List, error) {
	var l List
	separator := func(r rune) bool { return r == ',' || r == '\uFEFF' || unicode.IsSpace(r) }
	for _, entry := range strings.FieldsFunc(strings.Join(entries, ","), separator) {
		r, err := parseRule(entry)
		if err != nil {
			return List{}, fmt.Errorf("%q %w", entry, err)
		}
		l.rules = append(l.rules, r)
	}
	return l, nil
}

func parseRule(entry string) (r rule, err error) {
	if strings.Contains(entry, "://") {
		return r, errors.New("is a URL: write only its host and port, such as hooks.example.com:443")
	}
	host, port := splitPort(entry)
	if port != "*" {
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 {
			return r, errors.New("has an invalid port: use a number from 1 to 65535, or *")
		}
		r.port = uint16(n)
	}
	if addr, err := netip.ParseAddr(host); err == nil {
		host += "/" + strconv.Itoa(addr.BitLen())
	}
	if strings.Contains(host, "/") {
		r.addrs, err = parseRange(host)
		return r, err
	}
	r.name, r.wildcard = strings.CutPrefix(Name(host), "*")
	name := r.name
	if r.wildcard {
		if name == "" {
			return r, nil
		}
		if name, _ = strings.CutPrefix(name, "."); name == r.name {
			return r, errors.New("has a misplaced *: use it alone or as the first label, such as *.example.com:443")
		}
	}
	if !ValidName(name) {
		return r, errors.New("is not a host or an address range: use the form hooks.example.com:443, *.example.com:443 or " +
			"10.0.0.0/8, and Punycode for an international name")
	}
	return r, nil
}

// splitPort returns the host without brackets, and the port or "*".
func splitPort(entry string) (host, port string) {
	host, port = entry, "*"
	i := strings.LastIndexByte(entry, ':')
	if i >= 0 && (strings.Count(entry, ":") == 1 || strings.ContainsAny(entry[:i], "]/")) {
		host, port = entry[:i], entry[i+1:]
	}
	return strings.NewReplacer("[", "", "]", "").Replace(host), port
}

func parseRange(text string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	if err != nil {
		return p, errors.New("is not an address range such as 10.0.0.0/8 or fd00::/8")
	}
	if v4 := Canonical(p.Addr()); v4 != p.Addr() && p.Bits() >= 96 {
		p = netip.PrefixFrom(v4, p.Bits()-96)
	}
	p = p.Masked()
	if b, special := blockOf(p.Addr()); special && b.forbidden && p.Bits() >= b.addrs.Bits() {
		return p, fmt.Errorf("is %s, which is always denied: remove it", b.kind)
	}
	return p, nil
}

// Name returns a host name in the form in which names are compared.
func Name(host string) string { return strings.TrimSuffix(strings.ToLower(host), ".") }

// ValidName reports whether a result of Name is an ASCII host name. Its last label must not be
// a number, because some resolvers take such a name for an IPv4 address.
func ValidName(name string) bool {
	labels := strings.Split(name, ".")
	invalid := func(label string) bool {
		return label == "" || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-_") != ""
	}
	if len(name) > 253 || slices.ContainsFunc(labels, invalid) {
		return false
	}
	last := labels[len(labels)-1]
	return strings.Trim(last, "0123456789") != "" && !strings.HasPrefix(last, "0x")
}

// Empty reports whether the list permits nothing.
func (l List) Empty() bool { return len(l.rules) == 0 }

// Names reports whether an entry matches a name, whatever its addresses are.
func (l List) Names(name string, port uint16) bool {
	return slices.ContainsFunc(l.rules, func(r rule) bool { return r.hasPort(port) && r.hasName(name) })
}

// HasRanges reports whether some names are permitted on a port because of their addresses.
func (l List) HasRanges(port uint16) bool {
	return slices.ContainsFunc(l.rules, func(r rule) bool { return r.hasPort(port) && r.addrs.IsValid() })
}

// Permits reports whether a connection to an address is allowed. name is the name that
// resolved to it, or empty.
func (l List) Permits(name string, to netip.AddrPort) bool {
	addr := Canonical(to.Addr())
	b, special := blockOf(addr)
	if b.forbidden || to.Addr().Zone() != "" {
		return false
	}
	return slices.ContainsFunc(l.rules, func(r rule) bool {
		switch {
		case !r.hasPort(to.Port()):
			return false
		case r.addrs.IsValid():
			// A range such as 0.0.0.0/0, which is wider than the block, is a wildcard.
			return r.addrs.Contains(addr) && (!special || r.addrs.Bits() >= b.addrs.Bits())
		default:
			return r.hasName(name) && (!special || !r.wildcard)
		}
	})
}

func (r rule) hasPort(port uint16) bool { return r.port == 0 || r.port == port }

func (r rule) hasName(name string) bool {
	if r.wildcard {
		return strings.HasSuffix(name, r.name)
	}
	return name != "" && name == r.name
}
