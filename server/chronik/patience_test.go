package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// waiting runs try in a world where time passes at once, on a cluster that is
// away.
func waiting(t *testing.T, r Retry, try func(n int, since time.Duration) error) (said string, took time.Duration, err error) {
	synctest.Test(t, func(t *testing.T) {
		api, aerr := client.New("127.0.0.1:1")
		if aerr != nil {
			t.Fatal(aerr)
		}
		defer api.Close()
		var out strings.Builder
		began, n := time.Now(), 0
		err = r.patience(api, &out, false).Do(t.Context(), func(context.Context) error {
			n++
			return try(n, time.Since(began))
		})
		said, took = out.String(), time.Since(began)
	})
	return said, took, err
}

func TestPatience(t *testing.T) {
	gone := fmt.Errorf("%w at X", client.ErrNoNode)
	busy := &client.Problem{Status: 503, Code: "no_leader", Title: "no leader", Retryable: true}
	const firstPause, lastPause, tellAfter = 20 * time.Millisecond, time.Second, time.Second
	minute := time.Minute
	for name, tc := range map[string]struct {
		retry     Retry
		try       func(n int, since time.Duration) error
		fails     string // what the error says; empty: there is none
		least, to time.Duration
		says      string
	}{
		"a mistyped address": {Retry{}, func(int, time.Duration) error { return gone }, "at X", 0, 0, ""},
		"a first answer is waited for": {Retry{For: &minute}, func(int, time.Duration) error { return gone },
			"gave up waiting after 1m", minute, minute + lastPause, "chronik: no node is reachable at X; retrying\n"},
		"a short trouble": {Retry{}, func(n int, _ time.Duration) error {
			if n < 3 {
				return busy
			}
			return nil
		}, "", firstPause, tellAfter, ""},
		"a restart": {Retry{}, func(n int, since time.Duration) error {
			if n == 1 {
				return busy
			}
			if since < 10*time.Second {
				return gone
			}
			return nil
		}, "", 10 * time.Second, 12 * time.Second,
			"chronik: no node is reachable at X; retrying\nchronik: the cluster is available again; resuming\n"},
		"the end of it": {Retry{}, func(int, time.Duration) error { return busy },
			"gave up waiting after 1h", defaultPatience, defaultPatience + lastPause, "chronik: no leader"},
		"a fault of the request": {Retry{For: &minute}, func(int, time.Duration) error {
			return &client.Problem{Status: 400, Code: "invalid_topic"}
		}, "invalid_topic", 0, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			said, took, err := waiting(t, tc.retry, tc.try)
			if (err == nil) != (tc.fails == "") || !strings.Contains(fmt.Sprint(err), tc.fails) ||
				took < tc.least || took > tc.to {
				t.Errorf("%v after %v", err, took)
			}
			if !strings.HasPrefix(said, tc.says) || tc.says == "" && said != "" {
				t.Errorf("it said %q", said)
			}
		})
	}
}

// A pause can outlast the limit. An interrupt during it is still an interrupt, which ends "consume --follow" without an error.
func TestInterruptDuringTheLastPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, err := client.New("127.0.0.1:1")
		if err != nil {
			t.Fatal(err)
		}
		defer api.Close()
		ctx, interrupt := context.WithCancel(t.Context())
		defer time.AfterFunc(3*time.Second, interrupt).Stop()
		err = Retry{For: new(time.Second)}.patience(api, new(strings.Builder), false).Do(ctx, func(context.Context) error {
			return &client.Problem{Status: 429, Retryable: true, RetryAfter: 5 * time.Second}
		})
		if !errors.Is(err, context.Canceled) || errors.Is(err, client.ErrGaveUp) {
			t.Errorf("got %v, want an interrupt", err)
		}
	})
}
