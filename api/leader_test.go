package api

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// Behind a proxy that does not name the client's scheme, a redirect leaves it to the client.
func TestRedirectWithHiddenScheme(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		minor      int
		header     http.Header
		base, want string
	}{
		{1, nil, "http://n2", "http://n2/p"},
		{0, nil, "http://n2", "//n2/p"},
		{0, nil, "https://n2", "https://n2/p"},
		{1, http.Header{"X-Forwarded-For": {"192.0.2.1"}}, "http://n2", "//n2/p"},
		{1, http.Header{"Forwarded": {"for=192.0.2.1"}}, "http://n2", "//n2/p"},
		{1, http.Header{"Forwarded": {"for=192.0.2.1;proto=http"}}, "http://n2", "http://n2/p"},
		{0, http.Header{"X-Forwarded-Proto": {"http"}}, "http://n2", "http://n2/p"},
	} {
		r, w := httptest.NewRequest("POST", "/p", nil), httptest.NewRecorder()
		r.ProtoMinor, r.Header = c.minor, c.header
		if redirect(w, r, c.base); w.Header().Get("Location") != c.want {
			t.Errorf("%+v: got %s", c, w.Header().Get("Location"))
		}
	}
}
