package config

import (
	"strings"
	"testing"
)

func TestOriginPatternMatches(t *testing.T) {
	for _, c := range []struct{ pattern, allowed, denied string }{
		{" HTTPS://App.example.com", "https://app.example.com", "http://app.example.com https://app.example.com:444 https://x.app.example.com"},
		{"https://app.example.com:443", "https://app.example.com", "https://app.example.com:80 null"},
		{"https://*.example.com", "https://a.example.com https://a.b.example.com",
			"https://example.com https://badexample.com https://a.example.com.test https://a.example.com:8443 http://a.example.com"},
		{"http://localhost:*", "http://localhost http://localhost:5173", "https://localhost:5173 http://localhost.test:80"},
		{"http://[::1]:3000", "http://[::1]:3000", "http://[::1]"},
		{"chrome-extension://abc", "chrome-extension://abc", "chrome-extension://abcd"},
	} {
		p, err := ParseOriginPattern(c.pattern)
		if err != nil {
			t.Fatalf("%s: %v", c.pattern, err)
		}
		for want, origins := range map[bool]string{true: c.allowed, false: c.denied} {
			for origin := range strings.FieldsSeq(origins) {
				if p.Matches(origin) != want {
					t.Errorf("%s matches %s: %v", c.pattern, origin, !want)
				}
			}
		}
	}
}

func TestOriginPatternIsRejected(t *testing.T) {
	for want, patterns := range map[string][]string{
		"wildcard": {"*", "https://*", "https://app-*.example.com", "https://*.*.example.com"},
		"SCHEME":   {"", "example.com", "*.example.com", "https://", "https://*.", "https://example.com/", "http://localhost:1:*"},
	} {
		for _, pattern := range patterns {
			if _, err := ParseOriginPattern(pattern); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v, want %s", pattern, err, want)
			}
		}
	}
}
