package client

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// ackResponder responds to acknowledgments with the status that it returns, and fails if that is empty.
type ackResponder func() string

func (status ackResponder) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/ack") {
		if s := status(); s != "" {
			body := strings.NewReader(`{"results":[{"status":"` + s + `"}]}`)
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(body)}, nil
		}
	}
	return nil, io.ErrUnexpectedEOF
}

// hangsOnce never responds to the first acknowledgment.
type hangsOnce struct{ hung bool }

func (h *hangsOnce) RoundTrip(r *http.Request) (*http.Response, error) {
	if !h.hung && strings.HasSuffix(r.URL.Path, "/ack") {
		h.hung = true
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return ackResponder(func() string { return AckOK }).RoundTrip(r)
}

func TestWorkerKeepsItsLockIfARenewalHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, err := New("")
		if err != nil {
			t.Fatal(err)
		}
		api = api.Through(&hangsOnce{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		w := &locks{duration: 15 * time.Second, retrier: &Retrier{Client: api, For: time.Hour}}
		if err := w.renew(ctx, "receipt", newProgress(nil)); ctx.Err() == nil {
			t.Error(err)
		}
	})
}

func TestLockOutlastsItsDeadlineOnlyWhileASingleNodeRestarts(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes   string
		failure error
		lost    bool
	}{
		"a single node refuses":      {"{}", syscall.ECONNREFUSED, false},
		"a single node is cut off":   {"{}", syscall.EHOSTUNREACH, true},
		"one of three nodes refuses": {"{},{},{}", syscall.ECONNREFUSED, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				api, err := New("")
				if err != nil {
					t.Fatal(err)
				}
				api = api.Through(transportFunc(func(r *http.Request) (*http.Response, error) {
					if since := time.Since(start); since > 5*time.Second && since < 2*time.Minute {
						return nil, &net.OpError{Op: "dial", Err: tc.failure}
					}
					body := strings.NewReader(`{"results":[{"status":"ok"}],"nodes":[` + tc.nodes + `]}`)
					return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(body)}, nil
				}))
				var lost atomic.Bool
				w := &locks{duration: 30 * time.Second, retrier: &Retrier{Client: api, For: time.Minute}}
				stop := w.hold(t.Context(), "receipt", newProgress(nil), func(error) { lost.Store(true) })
				time.Sleep(3 * time.Minute)
				stop()
				if lost.Load() != tc.lost {
					t.Errorf("lost: %t, want %t", lost.Load(), tc.lost)
				}
			})
		})
	}
}

func TestWorkerRenewsUntilTheLockIsLost(t *testing.T) {
	const lock, healthy = 30 * time.Second, 105 * time.Second
	for name, tc := range map[string]struct {
		then   string
		lostAt time.Duration
	}{
		"the next renewal is rejected": {AckExpired, 110 * time.Second},
		"the cluster is unreachable":   {"", 100*time.Second + lock},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, renewals := time.Now(), 0
				api, err := New("")
				if err != nil {
					t.Fatal(err)
				}
				api = api.Through(ackResponder(func() string {
					if time.Since(start) > healthy {
						return tc.then
					}
					renewals++
					return AckOK
				}))
				w := &locks{duration: lock, retrier: &Retrier{Client: api, For: time.Hour}}
				err = w.renew(t.Context(), "receipt", newProgress(nil))
				if time.Since(start) != tc.lostAt || renewals != 10 || errors.Is(err, errLockExpired) != (tc.then != "") {
					t.Errorf("lost after %v and %d renewals: %v", time.Since(start), renewals, err)
				}
			})
		})
	}
}
