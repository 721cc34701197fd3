package node

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/firstbyte"
)

// connKey is where a request's context has its *firstbyte.Conn.
type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, firstbyte.Of(c))
}

// ends tells whether a request's connection will be closed soon.
func ends(r *http.Request) bool {
	c, _ := r.Context().Value(connKey{}).(*firstbyte.Conn)
	return c != nil && c.Retired()
}

// turnAway answers a request that came in plaintext where TLS is needed. Those who
// ask for the node's health can't do otherwise, and learn nothing else.
func turnAway(w http.ResponseWriter, r *http.Request, plain func(netip.Addr) bool) bool {
	if r.TLS != nil || plain == nil || r.URL.Path == "/livez" || r.URL.Path == "/readyz" && r.URL.RawQuery == "" {
		return false
	}
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // none: no address is trusted
	if plain(from.Addr().Unmap()) {
		return false
	}
	if page := r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), "text/html"); page && r.Host != "" {
		w.Header().Set("Cache-Control", "no-store")
		http.Redirect(w, r, "https://"+r.Host+r.URL.RequestURI(), http.StatusTemporaryRedirect)
		return true
	}
	w.Header().Set("Connection", "close") // the body is not read
	api.RefusePlaintext(w, r)
	return true
}
