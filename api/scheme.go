package api

import (
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
)

// overTLS reports whether the client uses TLS, to this node or to a proxy in front of it.
func overTLS(r *http.Request) bool {
	return r.TLS != nil || server.ViaOf(r.Context()).Name == server.HTTPSListener || middleware.ForwardedTLS(r.Header)
}

// target is another node's address, with all that decides the scheme of its URL.
type target struct {
	addr      string // host:port; empty if unknown
	tls       server.TLSMode
	clientTLS bool
}

// url is the node's base URL for the client, or empty if there is no safe one. A client
// that uses TLS is never given http://: it would send its credentials in plaintext.
func (t target) url() string {
	host, port, _ := net.SplitHostPort(t.addr)
	switch {
	case t.addr == "":
		return ""
	case t.clientTLS && t.tls == server.TLSUnknown && port != "443":
		return ""
	case t.clientTLS, t.tls == server.TLSOnly, t.tls == server.TLSRemote && !isLoopback(host):
		return "https://" + t.addr
	}
	return "http://" + t.addr
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback() || strings.EqualFold(host, "localhost")
}

// targetOf describes a leader whose HTTP field is the address for this request.
func (s *Server) targetOf(r *http.Request, l *server.Leader) target {
	t := target{addr: l.HTTP, tls: l.TLSAt(l.HTTP), clientTLS: overTLS(r)}
	// Earlier releases do not publish their mode, but in an enforced cluster every node has TLS.
	if t.clientTLS && t.tls == server.TLSUnknown && s.security != nil && s.security.Accounts().Policy.Enforced {
		t.tls = server.TLSOptional
	}
	return t
}

// leaderURL is a problem's leader_url for an address. Tools take a bare host:port for
// http://, so a client that uses TLS gets the scheme too.
func leaderURL(r *http.Request, addr string) string {
	if addr == "" || strings.Contains(addr, "://") || !overTLS(r) {
		return addr
	}
	return "https://" + addr
}
