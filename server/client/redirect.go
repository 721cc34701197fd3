package client

import (
	"errors"
	"fmt"
	"net/http"
)

// ErrDowngrade means that an https request was redirected to http. The redirect was
// not followed.
var ErrDowngrade = errors.New("refusing a redirect from https to http")

// maxRedirects is net/http's default.
const maxRedirects = 10

// keepTLS is the redirect policy of a client without Options.Credentials. Its records,
// and headers that a transport adds, must not leave TLS either.
func keepTLS(to *http.Request, via []*http.Request) error {
	if via[len(via)-1].URL.Scheme == "https" && to.URL.Scheme != "https" {
		return fmt.Errorf("%w://%s", ErrDowngrade, to.URL.Host)
	}
	if len(via) >= maxRedirects {
		return fmt.Errorf("stopped after %d redirects", maxRedirects)
	}
	return nil
}
