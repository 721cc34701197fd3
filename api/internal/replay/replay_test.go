package replay

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

type memoryLog map[string][]byte

func (l memoryLog) Has(id string) bool { return l[id] != nil }

func (l memoryLog) Once(_ context.Context, id string, again func(time.Time, []byte) bool, run func() []byte) (time.Time, []byte, error) {
	if result, ok := l[id]; ok && !again(time.Now(), result) {
		return time.Now(), result, nil
	}
	l[id] = nil
	l[id] = run()
	if l[id] == nil {
		delete(l, id)
	}
	return time.Time{}, nil, nil
}

func post(ctx context.Context, h http.Handler) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/p", strings.NewReader("b"))
	r.Header.Set("Idempotency-Key", "k")
	h.ServeHTTP(w, r)
	return w
}

func TestRetry(t *testing.T) {
	responds := func(text string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) }
	}
	fails := func(err error) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) { problem.Write(w, r, err) }
	}
	sum := sha256.Sum256([]byte("1:k0:0:4:POST2:/p0:1:b"))
	for _, c := range []struct {
		name            string
		first, describe http.Handler
		stored, retry   string // the stored form must stay readable
		runs            int
	}{
		{"success", responds("done"), nil, `{"status":200,"body":"ZG9uZQ=="}`, "done", 1},
		{"secret", responds("secret"), responds("public"), `{"status":200,"omitted":true}`, "public", 1},
		{"large", responds(strings.Repeat("x", maxBody+1)), nil, `{"status":200,"omitted":true}`, "too large to keep", 1},
		{"unknown", fails(server.ErrOutcomeUnknown), nil, `{"status":504,"omitted":true}`, "use a new key", 1},
		{"not applied", fails(server.ErrNoLeader), nil, "", "no_leader", 2},
	} {
		log, runs := memoryLog{}, 0
		ctx, disconnect := context.WithCancel(t.Context())
		p := &Replayer{Log: log, Timeout: time.Minute, Now: time.Now, Fail: problem.Write}
		var h http.Handler
		h = p.Wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			runs++
			disconnect()
			if early := post(t.Context(), h); !strings.Contains(early.Body.String(), "has not finished") || r.Context().Err() != nil {
				t.Errorf("%s: an overlapping retry got %s, and the first attempt %v", c.name, early.Body, r.Context().Err())
			}
			c.first.ServeHTTP(w, r)
		}), c.describe)
		post(ctx, h)
		retry := post(t.Context(), h).Body.String()
		if stored := log[fmt.Sprintf("%x", sum[:16])]; string(stored) != c.stored || !strings.Contains(retry, c.retry) || runs != c.runs {
			t.Errorf("%s: ran %d times, stored %s, and responded %.200s", c.name, runs, stored, retry)
		}
	}
}

func TestKeysBelongToAUserOrAScopedToken(t *testing.T) {
	runs := 0
	p := &Replayer{Log: memoryLog{}, Timeout: time.Minute, Now: time.Now, Fail: problem.Write}
	h := p.Wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { runs++ }), nil)
	for _, c := range []struct {
		who  *auth.Identity
		runs int
	}{
		{&auth.Identity{Principal: "User:a"}, 1},
		{&auth.Identity{Principal: "User:a", Token: "whole"}, 1},
		{&auth.Identity{Principal: "User:a", Token: "scoped", Scope: []auth.Grant{{}}}, 2},
		{&auth.Identity{Principal: "User:b"}, 3},
		{nil, 4},
	} {
		post(t.Context(), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w = &middleware.Response{ResponseWriter: w}
			middleware.SetIdentity(w, c.who)
			h.ServeHTTP(w, r)
		}))
		if runs != c.runs {
			t.Fatalf("%d runs after %+v, want %d", runs, c.who, c.runs)
		}
	}
}

func TestRetryWithoutAStoredResponse(t *testing.T) {
	const lost, unknown = `"code":"outcome_lost","retryable":false`, `{"status":504,"omitted":true}`
	for _, c := range []struct {
		stored  string
		age     time.Duration
		creates bool
		want    string
	}{
		{"", 0, true, `"retryable":true`},
		{"", time.Hour, false, lost},
		{"", time.Hour, true, "run 2"},
		{unknown, 0, false, lost},
		{unknown, 0, true, "run 2"},
		{`{"status":200,"omitted":true}`, time.Hour, true, `"code":"already_applied","retryable":false`},
	} {
		log, runs := memoryLog{}, 0
		p := &Replayer{Log: log, Timeout: time.Minute, Now: func() time.Time { return time.Now().Add(c.age) }, Fail: problem.Write}
		h := p.wrap(route{creates: c.creates, next: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			runs++
			fmt.Fprint(w, "run ", runs)
		})})
		post(t.Context(), h)
		for id := range log {
			log[id] = []byte(c.stored)
		}
		for range 2 {
			if got := post(t.Context(), h).Body.String(); !strings.Contains(got, c.want) {
				t.Errorf("%+v: got %s", c, got)
			}
		}
	}
}
