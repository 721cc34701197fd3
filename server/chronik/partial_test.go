package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
)

// intercept points commands at a proxy of the node, which passes each response to change.
func intercept(t *testing.T, address string, change func(*http.Response) error) {
	t.Helper()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.ModifyResponse = change
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)
	t.Setenv("CHRONIK_SERVER", front.URL)
}

func TestConsumeNeedsNoTrailers(t *testing.T) {
	address := withNode(t)
	must(t, "a\nb\n", "produce", "t")
	intercept(t, address, func(resp *http.Response) error {
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		resp.Body, resp.Trailer = io.NopCloser(strings.NewReader(string(body))), nil
		return err
	})
	if got := must(t, "", "consume", "t"); got != "a\nb\n" {
		t.Errorf("%q", got)
	}
}

// A poll is also empty when a partition cannot be read at the moment.
func TestGroupConsumeOutlastsAnEmptyPoll(t *testing.T) {
	address := withNode(t)
	must(t, "a\nb\n", "produce", "t")
	var polled atomic.Bool
	intercept(t, address, func(resp *http.Response) error {
		if strings.HasSuffix(resp.Request.URL.Path, "/poll") && !polled.Swap(true) {
			_ = resp.Body.Close()
			resp.Header.Del("Content-Length")
			resp.Body = io.NopCloser(strings.NewReader(`{"generation":1,"assignment":[{"topic":"t","partition":0}],"records":[]}`))
		}
		return nil
	})
	if got := must(t, "", "consume", "t", "--group", "g", "--limit", "2"); got != "a\nb\n" {
		t.Errorf("%q", got)
	}
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestConsumeReportsLostOutput(t *testing.T) {
	withNode(t)
	must(t, "a\nb\n", "produce", "t")
	for _, flags := range []string{"", "--limit 2", "--limit 2 --where true", "--limit 2 --group g"} {
		var errors strings.Builder
		code := runRecycling(t.Context(), strings.Fields("consume t "+flags), Streams{In: strings.NewReader(""), Out: fullDisk{}, Err: &errors})
		if code == exitOK || !strings.Contains(errors.String(), syscall.ENOSPC.Error()) {
			t.Errorf("%q: exit code %d: %s", flags, code, errors.String())
		}
	}
}
