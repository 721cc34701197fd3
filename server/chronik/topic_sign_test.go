package main

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestTopicSign(t *testing.T) {
	withNode(t)
	send := func(method, url, body string) string {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, strings.TrimSpace(url), strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		got, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode >= http.StatusMultipleChoices {
			t.Fatalf("%s %s: %s: %v", method, url, got, err)
		}
		return string(got)
	}
	must(t, "", "topic", "create", "carts", "-c", "cleanup.policy=compact")
	send(http.MethodPost, must(t, "", "topic", "sign", "carts", "--operation", "write", "--key", "c 4", "--expires", "365d"), "full")
	if got := send(http.MethodGet, must(t, "", "topic", "sign", "carts", "--operation", "get-key", "--key", "c 4"), ""); got != "full" {
		t.Errorf("the key has the value %q", got)
	}
	refused(t, "use a duration", "topic", "sign", "carts", "--expires", "never")
	refused(t, "key", "topic", "sign", "carts", "--key", "") // an unset shell variable must not sign the whole topic
}
