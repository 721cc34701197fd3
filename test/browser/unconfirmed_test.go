package browser

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
)

// unconfirmed checks the warning about nodes that lack a change. A proxy adds the header.
func (s *secured) unconfirmed() {
	direct := s.tab.base
	node, err := url.Parse(direct)
	if err != nil {
		s.t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(node)
	proxy.ModifyResponse = func(resp *http.Response) error {
		if resp.Request.Method == http.MethodPost && resp.Request.URL.Path == "/v1/tokens" {
			resp.Header.Set("Log-Unconfirmed-Nodes", "2, 3")
		}
		return nil
	}
	front := httptest.NewServer(proxy)
	s.t.Cleanup(front.Close)
	s.tab.base = front.URL
	defer func() { s.tab.base = direct }()
	s.manage("tokens")
	s.press("New token")
	s.press("Create")
	s.secret()
	s.awaitText("not confirmed by nodes 2, 3")
	s.press("Dismiss")
	s.await(`!document.querySelector("[data-unconfirmed]")`)
}
