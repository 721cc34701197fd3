package api

import (
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/chroniklog/chronik/api/internal/nodeurl"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
)

const (
	logLeader = "Log-Leader"
	logHop    = "Log-Hop"
	prefer    = "Prefer"
	// preferRedirect asks for the leader's address instead of a forwarded
	// request (RFC 7240).
	preferRedirect = "redirect"
)

// hints caches how leaders are named: net/http only reads header values, so all
// responses share them.
type hints struct {
	mu    sync.RWMutex
	known map[leaderAddress]leaderHint
}

// leaderAddress is a node with the address that it advertises to a client.
type leaderAddress struct {
	node server.NodeID
	nodeurl.Target
}

// leaderHint is a leader's base URL, empty if it has none for the client, and the
// value of Log-Leader.
type leaderHint struct {
	url    string
	header []string
}

// maxHints bounds the values that are kept: addresses change.
const maxHints = 10_000

// of names a leader. Log-Leader is its node id, with its URL as a parameter where
// there is one (a structured field of RFC 9651).
func (h *hints) of(leader leaderAddress) leaderHint {
	h.mu.RLock()
	hint, ok := h.known[leader]
	h.mu.RUnlock()
	if ok {
		return hint
	}
	text := strconv.FormatInt(int64(leader.node), 10)
	if hint.url = leader.URL(); hint.url != "" {
		text += `;url="` + hint.url + `"`
	}
	hint.header = []string{text}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.known == nil || len(h.known) >= maxHints {
		h.known = map[leaderAddress]leaderHint{}
	}
	h.known[leader] = hint
	return hint
}

// setLeader sets Log-Leader to the partition's leader, so that a client may send
// its next request there. url is the leader's base URL, if it has one for this client.
func (s *Server) setLeader(w http.ResponseWriter, r *http.Request, topic string, p int32) (l server.Leader, url string) {
	l, _ = s.broker.Leader(topic, p) // a missing partition has no leader
	url = s.setKnownLeader(w, r, &l)
	return l, url
}

// setKnownLeader is setLeader without the lookup. It sets l.HTTP to the address that the
// leader advertises for the request's listener.
func (s *Server) setKnownLeader(w http.ResponseWriter, r *http.Request, l *server.Leader) (url string) {
	l.HTTP = l.HTTPFor(server.ViaOf(r.Context()))
	if l.Node == 0 {
		delete(w.Header(), logLeader) // from an earlier call
		return ""
	}
	hint := s.hints.of(leaderAddress{l.Node, s.targetOf(r, l)})
	w.Header()[logLeader] = hint.header
	return hint.url
}

// hasRoutingHeaders reports whether a request says how it wants to reach the leader.
func hasRoutingHeaders(r *http.Request) bool {
	return r.Header[prefer] != nil || r.Header[logHop] != nil
}

// routeToLeader sets Log-Leader, and applies the request's routing headers if another node leads:
// Prefer: redirect gets a redirect, and Log-Hop, which marks a forwarded request, an error.
func (s *Server) routeToLeader(w http.ResponseWriter, r *http.Request, topic string, p int32) (responded bool, err error) {
	l, url := s.setLeader(w, r, topic, p)
	switch {
	case !hasRoutingHeaders(r) || l.Here:
	case r.Header[logHop] != nil:
		return false, write.NotLeader(l.Node, url)
	case url != "" && request.Prefers(r, preferRedirect):
		redirect(w, r, url)
		return true, nil
	}
	return false, nil
}

// requireTopicLeader is routeToLeader for all partitions of a topic. They may have several
// leaders, so there is none to name or to redirect to.
func (s *Server) requireTopicLeader(r *http.Request, t server.Topic) error {
	if r.Header[logHop] == nil {
		return nil
	}
	for p := range t.Partitions {
		if l, err := s.broker.Leader(t.Name, p); err != nil || !l.Here {
			l.HTTP = l.HTTPFor(server.ViaOf(r.Context()))
			return write.NotLeader(l.Node, s.targetOf(r, &l).URL())
		}
	}
	return nil
}

// unlessReplaced rejects a request at a node that does not learn of new leaders. A change would wait for the node's
// metadata. A poll or a receive would skip the partitions that have moved, and the other records would keep the client here.
func (s *Server) unlessReplaced(h http.Handler) http.Handler {
	if s.replaced == nil {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.replaced() {
			writeError(w, r, problem.Errorf(problem.CodeNotReady,
				"the cluster has replaced this node, which does not know the current leaders; retry at another node"))
			return
		}
		h.ServeHTTP(w, r)
	})
}

// redirect sends the client to the same path and query at another node.
func redirect(w http.ResponseWriter, r *http.Request, base string) {
	if middleware.SchemeHidden(r) {
		base = strings.TrimPrefix(base, "http:") // //host:port keeps the client's scheme
	}
	h := w.Header()
	h["Location"] = []string{base + r.URL.RequestURI()}
	h["Preference-Applied"] = []string{preferRedirect}
	h["Cache-Control"] = []string{cacheNever}
	h["Content-Length"] = []string{"0"}
	w.WriteHeader(http.StatusTemporaryRedirect)
}

// targetOf describes a leader whose HTTP field is the address for this request.
func (s *Server) targetOf(r *http.Request, l *server.Leader) nodeurl.Target {
	t := nodeurl.Target{Addr: l.HTTP, TLS: l.TLSAt(l.HTTP), ClientTLS: nodeurl.OverTLS(r)}
	// Earlier releases do not publish their mode, but in an enforced cluster every node has TLS.
	if t.ClientTLS && t.TLS == server.TLSUnknown && s.security != nil && s.security.Accounts().Policy.Enforced {
		t.TLS = server.TLSOptional
	}
	return t
}
