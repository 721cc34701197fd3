package web

import (
	"bytes"
	"regexp"
	"testing"
)

func TestReferenceIsServed(t *testing.T) {
	c := New()
	for target, load := range c.reference {
		w := ask(t, "GET", target)
		if w.Code != 200 || w.Body.Len() == 0 || !bytes.Equal(w.Body.Bytes(), load().plain) || w.Header().Get("Content-Type") == "" {
			t.Errorf("GET %s: status %d, %d bytes, type %q", target, w.Code, w.Body.Len(), w.Header().Get("Content-Type"))
		}
		if got := w.Header().Get("Content-Security-Policy"); got != referencePolicy {
			t.Errorf("GET %s: policy %q", target, got)
		}
		checkCompressed(t, target, load(), w.Header().Get("ETag"))
	}
	for _, link := range regexp.MustCompile(`(?:href|src)="([^"]+)"`).FindAllStringSubmatch(ask(t, "GET", "/docs").Body.String(), -1) {
		if !c.Has(link[1]) && link[1] != "/openapi.json" {
			t.Errorf("the page refers to %s, which the node does not serve", link[1])
		}
	}
}
