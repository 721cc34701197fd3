package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestRedirectKeepsTLS(t *testing.T) {
	t.Parallel()
	plain := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a request left TLS") }))
	defer plain.Close()
	secure := httptest.NewTLSServer(http.RedirectHandler(plain.URL, http.StatusTemporaryRedirect))
	defer secure.Close()
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AddCert(secure.Certificate())
	connected, err := Connect(secure.URL, Options{TLS: trust})
	if err != nil {
		t.Fatal(err)
	}
	defer connected.Close()
	simple, err := New(secure.URL)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]*Client{"Connect": connected, "Through": simple.Through(secure.Client().Transport)} {
		if _, err := c.Partitions(t.Context(), "orders"); !errors.Is(err, ErrDowngrade) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
