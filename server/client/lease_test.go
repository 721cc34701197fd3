package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLeaseIsExclusiveAndReleased(t *testing.T) {
	ctx, topic := t.Context(), testTopic(t, AppOptions{}, TopicSpec{Configs: map[string]string{"cleanup.policy": "compact"}})
	key, m, failed := topic.Key("k"), Message{Value: "v", TTL: time.Hour}, errors.New("failed")
	var tokens []int64
	work := func(ctx context.Context, token int64) error {
		tokens = append(tokens, token)
		wantConflict(t, key.WithLease(ctx, m, nil), token)
		return failed
	}
	for range 2 {
		if err := key.WithLease(ctx, m, work); !errors.Is(err, failed) || errors.Is(err, ErrLeaseLost) {
			t.Errorf("got %v, want the error of the work", err)
		}
	}
	if fmt.Sprint(tokens) != "[0 2]" {
		t.Errorf("tokens %v", tokens)
	}
	err := key.WithLease(ctx, m, func(ctx context.Context, _ int64) error { return errorOf(key.Put(ctx, Message{Value: "thief"})) })
	if r, _ := key.Get(ctx); !errors.Is(err, ErrLeaseLost) || r == nil {
		t.Errorf("a replaced lease returned %v, and left %+v", err, r)
	}
	if err := key.WithLease(ctx, Message{Value: "v"}, work); !errors.Is(err, ErrArgument) {
		t.Errorf("without a TTL: %v", err)
	}
}

func TestLeaseTimes(t *testing.T) {
	const ok, hangs, conflicts, slow = '.', 'h', 'c', 's'
	for name, tc := range map[string]struct {
		responses string // one for each request; the last one repeats
		work      time.Duration
		lostAt    time.Duration
		requests  string // time:condition
	}{
		"renewed":                  {".", 25 * time.Second, 0, `0s:* 10s:"0" 20s:"1" 25s:2`},
		"all renewals hang":        {".h", time.Hour, 27 * time.Second, `0s:* 10s:"0" 19s:"0"`},
		"counted from the request": {"sh", time.Hour, 27 * time.Second, `0s:* 10s:"0" 19s:"0"`},
		"and not from its retry":   {".h.h", time.Hour, 37 * time.Second, `0s:* 10s:"0" 19s:"0" 20s:"2" 29s:"2"`},
		"replaced":                 {".c", time.Hour, 10 * time.Second, `0s:* 10s:"0"`},
		"released while renewing":  {".s.", 11 * time.Second, 0, `0s:* 10s:"0" 14s:1`},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, requests := time.Now(), []string(nil)
			api, err := New("http://127.0.0.1:1")
			check(t, err)
			app := NewApp(api.Through(transportFunc(func(r *http.Request) (*http.Response, error) {
				condition := r.Header.Get("If-None-Match") + r.Header.Get("If-Match") + r.URL.Query().Get("expect_key_offset")
				n := len(requests)
				requests = append(requests, fmt.Sprint(time.Since(began).Round(time.Second), ":", condition))
				status, body := 200, fmt.Sprintf(`{"offset":%d,"results":[{}]}`, n)
				switch tc.responses[min(n, len(tc.responses)-1)] {
				case hangs:
					<-r.Context().Done()
					return nil, r.Context().Err()
				case conflicts:
					status, body = 412, `{"code":"key_precondition","title":"conflict"}`
				case slow:
					time.Sleep(4 * time.Second)
				case ok:
				}
				return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
			})), AppOptions{OnError: func(err error) { t.Error(err) }})
			var lostAt time.Duration
			err = app.Topic("t").Key("k").WithLease(t.Context(), Message{Value: "v", TTL: 30 * time.Second}, func(ctx context.Context, _ int64) error {
				select {
				case <-ctx.Done():
					lostAt = time.Since(began)
				case <-time.After(tc.work):
				}
				return nil
			})
			if got := strings.Join(requests, " "); got != tc.requests || lostAt != tc.lostAt || errors.Is(err, ErrLeaseLost) != (lostAt != 0) {
				t.Errorf("%s: requests %s, lost at %v: %v", name, got, lostAt, err)
			}
		})
	}
}
