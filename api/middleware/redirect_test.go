package middleware

import (
	"net/http"
	"strings"
	"testing"
)

// Over HTTP/2, a response that ends before its request resets the stream, and curl then does not
// follow the redirect. Other responses do not wait for the body.
func TestRedirectReadsASmallBody(t *testing.T) {
	for _, tt := range []struct {
		major, status, size int
		read                bool
	}{
		{2, http.StatusTemporaryRedirect, 10_000, true},
		{2, http.StatusTemporaryRedirect, 1 << 20, false},
		{2, http.StatusTooManyRequests, 10_000, false},
		{1, http.StatusTemporaryRedirect, 10_000, false},
	} {
		body := strings.NewReader(strings.Repeat("x", tt.size))
		r := post("/r", body)
		r.ProtoMajor = tt.major
		do(new(setup).serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(tt.status) }), r)
		if read := body.Len() == 0; read != tt.read {
			t.Errorf("%+v: %d bytes are left", tt, body.Len())
		}
	}
}
