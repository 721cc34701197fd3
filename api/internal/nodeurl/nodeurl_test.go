package nodeurl

import (
	"testing"

	"github.com/chroniklog/chronik/server"
)

func TestTargetURL(t *testing.T) {
	t.Parallel()
	for given, want := range map[Target]string{
		{"", server.TLSRemote, true}:                "",
		{"n2:8080", server.TLSUnknown, false}:       "http://n2:8080",
		{"n2:8080", server.TLSUnknown, true}:        "",
		{"n2:443", server.TLSUnknown, true}:         "https://n2:443",
		{"n2:8080", server.TLSOptional, false}:      "http://n2:8080",
		{"n2:8080", server.TLSOptional, true}:       "https://n2:8080",
		{"n2:8080", server.TLSRemote, false}:        "https://n2:8080",
		{"[::1]:8080", server.TLSRemote, false}:     "http://[::1]:8080",
		{"localhost:8080", server.TLSRemote, false}: "http://localhost:8080",
		{"localhost:8080", server.TLSRemote, true}:  "https://localhost:8080",
		{"localhost:8443", server.TLSOnly, false}:   "https://localhost:8443",
	} {
		if got := given.URL(); got != want {
			t.Errorf("%+v: got %q, want %q", given, got, want)
		}
	}
}
