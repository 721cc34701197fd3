package api

import (
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRegistryChecksTheHostOfBrowsersWithCertificates(t *testing.T) {
	d := testDeps(t, &fakeBroker{draining: make(chan struct{})})
	d.Security = &fakeSecurity{}
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "https://other.test/registry/subjects", nil)
	r.TLS.PeerCertificates = []*x509.Certificate{{}}
	r.Header.Set("Sec-Fetch-Site", "same-origin")
	New(d).ServeHTTP(w, r)
	if body := w.Body.String(); !strings.Contains(body, `"error_code"`) || !strings.Contains(body, "--allowed-hosts") {
		t.Errorf("%d %s", w.Code, body)
	}
}

func TestErrorsBeforeRoutingHaveTheRegistrysForm(t *testing.T) {
	starting := NewStarting(func() error { return errors.New("no controller") })
	starting.wait = 0
	framing := func(w http.ResponseWriter, r *http.Request) { RefuseFraming(w, r, errors.New("two lengths")) }
	for want, handler := range map[string]http.HandlerFunc{
		`{"error_code":50003,"message":"[-]started: no controller`: starting.ServeHTTP,
		`"message":"this node requires TLS`:                        RefusePlaintext,
		`{"error_code":400,`:                                       framing,
	} {
		for path, owned := range map[string]bool{"/registry": true, "//registry/subjects": true, "/registry2": false, "/v1/registry": false} {
			w := httptest.NewRecorder()
			handler(w, httptest.NewRequest(http.MethodGet, path, nil))
			if strings.Contains(w.Body.String(), want) != owned {
				t.Errorf("%s: %s", path, w.Body)
			}
		}
	}
}
