package middleware

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/config"
)

// origins decides over what web pages ask for. Pages that this node serves may do
// what their user may, those of allowed origins, too, and see the answers (CORS).
// Pages from elsewhere neither write nor read: a browser would carry their
// requests to a node on its own machine or network.
type origins struct {
	allowed []config.OriginPattern
}

func newOrigins(allowed []string) (*origins, error) {
	o := new(origins)
	for _, origin := range allowed {
		pattern, err := config.ParseOriginPattern(origin)
		if err != nil {
			return nil, fmt.Errorf("allowed origin %q %w", origin, err)
		}
		o.allowed = append(o.allowed, pattern)
	}
	return o, nil
}

// vary keeps caches from reusing a response for another origin, or one without CORS
// headers for an allowed origin. It runs last, because handlers replace Vary.
func (o *origins) vary(h http.Header) {
	if len(o.allowed) > 0 {
		h.Set("Vary", strings.Join(append(slices.Clip(h["Vary"]), "Origin"), ", "))
	}
}

// foreign tells whether a browser says that the page of another origin asks.
// Browsers leave Sec-Fetch-Site out where the node is reached without TLS by other
// than loopback names; then Origin tells, which they send with all but plain
// links, images and the like.
func foreign(r *http.Request, origin string) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "same-origin", "none":
		return false
	case "":
		if origin == "" {
			return false
		}
		u, err := url.Parse(origin)
		return err != nil || !strings.EqualFold(u.Host, r.Host)
	}
	return true
}

// exposed are the headers of answers that pages may read: those of openapi.yaml.
const exposed = "Allow, ETag, Location, Log-As-Of, Log-Closed, Log-Cursor, Log-End-Offset, Log-Header, Log-Headers-Omitted, Log-High-Watermark, " +
	"Log-Key, Log-Key-Omitted, Log-Leader, Log-Leader-Epoch, Log-May-Be-Truncated, Log-Missed, Log-Missed-Omitted, Log-Next-Offset, Log-Offset, " +
	"Log-Partition, Log-Schema-Error, Log-Schema-Id, Log-Search-Failed, Log-Start-Offset, Log-Timestamp, " +
	"Log-Unconfirmed-Nodes, Log-Warning, Preference-Applied, Producer-Epoch, Producer-Expected-Seq, Producer-Received-Seq, Producer-Seq, " +
	"Retry-After, Stream-Closed, Stream-Cursor, Stream-Expires-At, Stream-Next-Offset, Stream-SSE-Data-Encoding, Stream-TTL, Stream-Up-To-Date"

// judge lets a request pass, answers a preflight, or refuses: ErrCrossOrigin.
func (o *origins) judge(w http.ResponseWriter, r *http.Request) (answered bool, err error) {
	origin := r.Header.Get("Origin")
	if !foreign(r, origin) {
		return false, nil
	}
	if slices.ContainsFunc(o.allowed, func(p config.OriginPattern) bool { return p.Matches(origin) }) {
		return allowOrigin(w, r, origin), nil
	}
	if r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Mode") == "navigate" {
		return false, nil // a link, followed by somebody
	}
	origin = cmp.Or(origin, "another site")
	return false, fmt.Errorf("%w: from %.80s; to allow it (CORS), add the origin to the node's --allowed-origins", ErrCrossOrigin, origin)
}

// allowOrigin sets the CORS headers, and responds to a preflight request.
func allowOrigin(w http.ResponseWriter, r *http.Request, origin string) (responded bool) {
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", origin)
	if r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "" {
		h.Set("Access-Control-Expose-Headers", exposed)
		return false
	}
	// Never Allow-Credentials: what a browser adds by itself is not the page's.
	h.Set("Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, PATCH, DELETE")
	if asked := r.Header.Get("Access-Control-Request-Headers"); asked != "" {
		h.Set("Access-Control-Allow-Headers", asked)
	}
	h.Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
	return true
}
