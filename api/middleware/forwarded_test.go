package middleware

import (
	"net/http"
	"strings"
	"testing"
)

func TestForwardedTLS(t *testing.T) {
	t.Parallel()
	for lines, want := range map[string]bool{
		"X-Forwarded-Proto: https":                          true,
		"x-forwarded-proto: HTTPS":                          true,
		"X-Forwarded-Proto: https, http":                    true,
		"X-Forwarded-Proto: http\nX-Forwarded-Proto: https": true,
		"X-Forwarded-Scheme: https":                         true,
		"X-Forwarded-Protocol: ssl":                         true,
		"X-Forwarded-SSL: on":                               true,
		"X-Url-Scheme: https":                               true,
		"Front-End-Https: On":                               true,
		"Forwarded: proto=https":                            true,
		`Forwarded: for="[::1]:80"; Proto="https", for=b`:   true,
		"Forwarded: for=a;proto=http,for=b;proto=https":     true,
		"X-Forwarded-Proto: http":                           false,
		"X-Forwarded-Proto: ":                               false,
		"X-Forwarded-Ssl: off":                              false,
		"Forwarded: host=https;proto=http":                  false,
		"X-Forwarded-For: 192.0.2.1":                        false,
	} {
		h := http.Header{}
		for line := range strings.SplitSeq(lines, "\n") {
			name, value, _ := strings.Cut(line, ": ")
			h.Add(name, value)
		}
		if got := ForwardedTLS(h); got != want {
			t.Errorf("%q: got %v", lines, got)
		}
	}
}
