// Package nodeurl chooses the scheme of the URLs that send a client to another node.
package nodeurl

import (
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
)

// OverTLS reports whether the client uses TLS, to this node or to a proxy in front of it.
func OverTLS(r *http.Request) bool {
	return r.TLS != nil || server.ViaOf(r.Context()).Name == server.HTTPSListener || middleware.ForwardedTLS(r.Header)
}

// Target is another node's address, with all that decides the scheme of its URL.
type Target struct {
	Addr      string // host:port; empty if unknown
	TLS       server.TLSMode
	ClientTLS bool
}

// URL is the node's base URL for the client, or empty if there is no safe one. A client
// that uses TLS is never given http://: it would send its credentials in plaintext.
func (t Target) URL() string {
	host, port, _ := net.SplitHostPort(t.Addr)
	switch {
	case t.Addr == "":
		return ""
	case t.ClientTLS && t.TLS == server.TLSUnknown && port != "443":
		return ""
	case t.ClientTLS, t.TLS == server.TLSOnly, t.TLS == server.TLSRemote && !isLoopback(host):
		return "https://" + t.Addr
	}
	return "http://" + t.Addr
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback() || strings.EqualFold(host, "localhost")
}

// Leader returns the leader_url of a problem for an address. Tools read a bare host:port as http://, so a client
// that uses TLS also gets the scheme.
func Leader(r *http.Request, addr string) string {
	if addr == "" || strings.Contains(addr, "://") || !OverTLS(r) {
		return addr
	}
	return "https://" + addr
}
