package push

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/internal/egress"
)

// ErrDestination means that a push URL is invalid, or that this node may not connect to it.
var ErrDestination = errors.New("push destination not allowed")

const (
	maxURLBytes  = 2048
	checkTimeout = 5 * time.Second
)

// Network is how a Policy reaches the outside. Nil fields select the operating system's.
type Network struct {
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	Dial    func(ctx context.Context, to netip.AddrPort) (net.Conn, error)
	// Interfaces returns the addresses of this machine.
	Interfaces func() ([]net.Addr, error)
}

// Policy decides which destinations push delivery may connect to.
type Policy struct{ dialer *egress.Dialer }

// NewPolicy returns the policy for the entries of --push-allow. listeners returns the addresses
// of the cluster's own listeners as HOST:PORT.
func NewPolicy(allow []string, listeners func() []string, network Network) (*Policy, error) {
	dialer, err := egress.New(egress.Options{
		Allow: allow, Flag: "--push-allow", Feature: "push delivery", Denied: ErrDestination,
		Listeners: listeners, Network: egress.Network(network),
	})
	if err != nil {
		return nil, err
	}
	return &Policy{dialer}, nil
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
	if _, err := p.dialer.Permitted(ctx, host, port); errors.Is(err, ErrDestination) {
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
	port, err = parsePort(portOf(u))
	return u.Hostname(), port, err
}

func portOf(u *url.URL) string {
	return cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
}

func parsePort(text string) (uint16, error) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, denied("the URL's port must be a number from 1 to 65535")
	}
	return uint16(port), nil
}
