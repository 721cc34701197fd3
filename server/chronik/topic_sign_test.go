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
		r.Header = http.Header{"X-Event": {"push"}, "X-Delivery": {"d1"}}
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
	must(t, "", "topic", "create", "hooks")
	hook := must(t, "", strings.Fields("topic sign hooks --operation write --keep-header X-Event --idempotency-header X-Delivery")...)
	send(http.MethodPost, hook, "event")
	send(http.MethodPost, hook, "event")
	if got := must(t, "", "consume", "hooks", "-o", "json"); strings.Count(got, `"name":"x-event","value":"push"`) != 1 {
		t.Errorf("after a redelivery, the topic has %s", got)
	}
	if got := must(t, "", strings.Fields("topic sign hooks --operation write --success-status 204")...); send(http.MethodPost, got, "a") != "" {
		t.Errorf("%s responds with a body", got)
	}
	refused(t, "must be UTF-8", "topic", "sign", "carts", "--key", "a\xff")
	refused(t, "must be UTF-8", "topic", "sign", "carts", "--where", "key == 'a\xff'")
	refused(t, "use a duration", "topic", "sign", "carts", "--expires", "never")
	refused(t, "key", "topic", "sign", "carts", "--key", "") // an unset shell variable must not sign the whole topic
}
