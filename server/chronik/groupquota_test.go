package main

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

func replaceBody(resp *http.Response, status int, body string) {
	_ = resp.Body.Close()
	resp.Header.Del("Content-Length")
	resp.StatusCode, resp.Body, resp.Trailer = status, io.NopCloser(strings.NewReader(body)), nil
}

// Checking for the end uses the quota. It is skipped after a poll that a quota has emptied, and
// a rejection does not restart it. Leaving the group is retried, too.
func TestGroupConsumeEndsUnderAQuota(t *testing.T) {
	address := withNode(t)
	must(t, "", "topic", "create", "t", "--partitions", "3")
	must(t, "a\n", "produce", "t")
	var polls, reads, leaves atomic.Int32
	intercept(t, address, func(resp *http.Response) error {
		switch path := resp.Request.URL.Path; {
		case strings.HasSuffix(path, "/poll") && polls.Add(1) == 1:
			replaceBody(resp, http.StatusOK, `{"generation":1,"assignment":[{"topic":"t","partition":0}],"records":[],"retry_after_ms":5}`)
		case strings.HasSuffix(path, "/records") && reads.Add(1) == 3, resp.Request.Method == http.MethodDelete && leaves.Add(1) == 1:
			resp.Header.Set("Content-Type", "application/problem+json")
			replaceBody(resp, http.StatusTooManyRequests, `{"code":"quota_exceeded","title":"quota","retryable":true,"retry_after_ms":1}`)
		}
		return nil
	})
	if got := must(t, "", "consume", "t", "--group", "g"); got != "a\n" || reads.Load() != 4 {
		t.Errorf("%q after %d reads, want one per partition and one retry", got, reads.Load())
	}
}
