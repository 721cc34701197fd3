package middleware

import (
	"net/http"
	"strings"
)

// ForwardedTLS reports whether a proxy says that the request reached it over TLS.
// Any hop of a chain counts, since an inner proxy sees only plaintext.
//
// Clients can send these headers too. Use the result to choose https in URLs, never
// to accept a request.
func ForwardedTLS(h http.Header) bool {
	for _, name := range [...]string{
		"X-Forwarded-Proto", "X-Forwarded-Scheme", "X-Forwarded-Protocol", "X-Forwarded-Ssl", "X-Url-Scheme", "Front-End-Https",
	} {
		for _, line := range h[name] {
			for value := range strings.SplitSeq(line, ",") {
				if meansTLS(value) {
					return true
				}
			}
		}
	}
	for _, line := range h["Forwarded"] { // RFC 7239
		for pair := range strings.FieldsFuncSeq(line, func(c rune) bool { return c == ',' || c == ';' }) {
			if name, value, _ := strings.Cut(pair, "="); strings.EqualFold(strings.TrimSpace(name), "proto") && meansTLS(value) {
				return true
			}
		}
	}
	return false
}

// SchemeHidden reports whether a request seems to come through a proxy that may have
// terminated TLS without saying so. nginx by default adds no header, but uses HTTP/1.0.
func SchemeHidden(r *http.Request) bool {
	h := r.Header
	if h["X-Forwarded-Proto"] != nil || strings.Contains(strings.ToLower(h.Get("Forwarded")), "proto=") {
		return false
	}
	for _, name := range [...]string{"Via", "Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip"} {
		if h[name] != nil {
			return true
		}
	}
	return !r.ProtoAtLeast(1, 1)
}

func meansTLS(value string) bool {
	value = strings.Trim(value, " \t\"")
	return strings.EqualFold(value, "https") || strings.EqualFold(value, "on") || strings.EqualFold(value, "ssl")
}
