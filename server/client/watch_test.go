package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// scriptedNodes are the nodes 1, 2 and 3 at the addresses a, b and c, in virtual time.
type scriptedNodes struct {
	frozen, unreachable, unready, cut string // the addresses with these faults
	down                              int    // the node that the cluster reports as down, from the time downAfter
	downAfter                         time.Duration
	takes                             time.Duration // for a write at a
	status                            map[string]int
	congested                         bool // a write takes that long at each address, and delays the checks there
	advertised                        bool // the nodes advertise the addresses a, b and c

	began time.Time
	mu    sync.Mutex
	seen  []string
}

func (s *scriptedNodes) client(t *testing.T, addresses string) *Client {
	c, err := New(addresses)
	if err != nil {
		t.Fatal(err)
	}
	c.http, s.began = &http.Client{Transport: s}, time.Now()
	return c
}

func (s *scriptedNodes) count(request string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(s.seen), func(seen string) bool { return !strings.HasPrefix(seen, request) }))
}

func (s *scriptedNodes) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx, host, path := req.Context(), req.URL.Host, req.URL.Path
	s.mu.Lock()
	s.seen = append(s.seen, host+path)
	s.mu.Unlock()
	if trace := httptrace.ContextClientTrace(ctx); trace != nil && host != s.unreachable {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	var takes time.Duration
	w := httptest.NewRecorder()
	switch {
	case host == s.frozen, host == s.unreachable:
		takes = time.Hour
	case s.congested && path == "/v1/x":
		takes = s.takes
	case s.congested && s.count(host+"/v1/x") > 0:
		takes = time.Hour
	case s.advertised && path == "/v1/cluster":
		fmt.Fprint(w, `{"controller":2,"nodes":[{"id":1,"http":"a","alive":true},{"id":3,"http":"c","alive":false}]}`)
	case path == "/readyz" && host == s.unready:
		w.WriteHeader(http.StatusServiceUnavailable)
	case path == "/readyz":
	case path == "/v1/cluster" && host == s.cut:
		fmt.Fprint(w, `{"controller":0,"nodes":[{"id":1,"alive":false}]}`)
	case path == "/v1/cluster":
		down := s.down > 0 && time.Since(s.began) >= s.downAfter
		fmt.Fprintf(w, `{"node_id":%d,"controller":3,"nodes":[{"id":1,"alive":%t},{"id":2,"alive":%t},{"id":3,"alive":%t}]}`,
			host[0]-'a'+1, !down || s.down != 1, !down || s.down != 2, !down || s.down != 3)
	case s.status[host] != 0:
		w.WriteHeader(s.status[host])
	case host == "a":
		takes = s.takes
	}
	select {
	case <-time.After(takes):
		return w.Result(), nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func TestOnlyANodeThatIsDownIsLeft(t *testing.T) {
	const slow = 20 * time.Second
	for name, tt := range map[string]struct {
		nodes *scriptedNodes
		want  time.Duration
		at    string
	}{
		"frozen":                          {&scriptedNodes{frozen: "a", down: 1}, 2500 * time.Millisecond, "b"},
		"frozen and reported late":        {&scriptedNodes{frozen: "a", down: 1, downAfter: 3 * time.Second}, 3500 * time.Millisecond, "b"},
		"unreachable":                     {&scriptedNodes{unreachable: "a", down: 1}, 2500 * time.Millisecond, "b"},
		"cut off":                         {&scriptedNodes{unready: "a", takes: slow, down: 1}, 1500 * time.Millisecond, "b"},
		"a silent witness":                {&scriptedNodes{frozen: "a", unreachable: "b", down: 1}, 3500 * time.Millisecond, "c"},
		"slow":                            {&scriptedNodes{takes: slow}, slow, "a"},
		"slow while another is down":      {&scriptedNodes{takes: slow, frozen: "b", down: 2}, slow, "a"},
		"not ready, but another is down":  {&scriptedNodes{takes: slow, unready: "a", down: 3}, slow, "a"},
		"a witness that is cut off":       {&scriptedNodes{takes: slow, unready: "a", cut: "b"}, slow, "a"},
		"congested at its own address":    {&scriptedNodes{takes: slow, congested: true, advertised: true}, slow, "a"},
		"congested at an unknown address": {&scriptedNodes{takes: slow, congested: true, down: 3}, slow + 2500*time.Millisecond, "b"},
		"silent, but alive":               {&scriptedNodes{frozen: "a"}, time.Hour, "a"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := tt.nodes.client(t, "a,b,c")
				err := c.Call(t.Context(), http.MethodGet, "/v1/x", nil, nil)
				if took := time.Since(tt.nodes.began); err != nil || took != tt.want || c.Server() != "http://"+tt.at {
					t.Errorf("took %v, and continues at %s, want %v and %s: %v", took, c.Server(), tt.want, tt.at, err)
				}
			})
		})
	}
}

func TestAbandonedRequestIsRepeatedOnlyIfThatIsSafe(t *testing.T) {
	keyed := http.Header{"Idempotency-Key": {"k"}}
	for name, tt := range map[string]struct {
		nodes    *scriptedNodes
		header   http.Header
		repeated int
		unknown  bool
	}{
		"sent":                  {&scriptedNodes{frozen: "a", down: 1}, http.Header{}, 0, true},
		"not sent":              {&scriptedNodes{unreachable: "a", down: 1}, http.Header{}, 1, false},
		"with a key":            {&scriptedNodes{frozen: "a", down: 1}, keyed, 1, false},
		"with a key, and fails": {&scriptedNodes{frozen: "a", down: 1, status: map[string]int{"b": 429}}, keyed, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := tt.nodes.client(t, "a,b,c")
				c.nodes.watchOf("http://a").responded = true
				err := c.callWithHeader(t.Context(), http.MethodPost, "/v1/x", tt.header, 1, nil)
				if got := tt.nodes.count("b/v1/x"); got != tt.repeated || (err != nil) != tt.unknown || mayBeApplied(err) != tt.unknown {
					t.Errorf("repeated %d times, want %d: %v", got, tt.repeated, err)
				}
			})
		})
	}
}

func TestFirstChangeFindsANodeThatResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := &scriptedNodes{frozen: "a", down: 1}
		c := nodes.client(t, "a,b,c")
		err := errors.Join(c.Call(t.Context(), http.MethodPost, "/v1/x", nil, nil), c.Call(t.Context(), http.MethodPost, "/v1/x", nil, nil))
		if err != nil || nodes.count("a/v1/x") != 0 || nodes.count("b/v1/x") != 2 || nodes.count("b/v1/cluster") != 2 {
			t.Errorf("%v after %q", err, nodes.seen)
		}
	})
}

func TestCallsWithShortDeadlinesLeaveAFrozenNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&scriptedNodes{frozen: "a", down: 1}).client(t, "a,b,c")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := c.Call(ctx, http.MethodGet, "/v1/x", nil, nil)
		time.Sleep(2 * time.Second)
		if !errors.Is(err, context.DeadlineExceeded) || c.Server() != "http://b" {
			t.Errorf("continues at %s after %v", c.Server(), err)
		}
	})
}

func TestFailedCheckDoesNotCountInALaterIncident(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&scriptedNodes{unready: "a", down: 1, takes: time.Second}).client(t, "a,b,c")
		for range 2 {
			if err := c.Call(t.Context(), http.MethodGet, "/v1/x", nil, nil); err != nil || c.Server() != "http://a" {
				t.Errorf("continues at %s after %v", c.Server(), err)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestRetriesAvoidTheNodeThatWasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := &scriptedNodes{frozen: "a", down: 1, status: map[string]int{"b": 503, "c": 503}}
		r := Retrier{Client: nodes.client(t, "a,b,c"), For: 20 * time.Second}
		err := r.Do(t.Context(), func(ctx context.Context) error { return r.Client.Call(ctx, http.MethodPost, "/v1/x", nil, nil) })
		if !errors.Is(err, ErrGaveUp) || nodes.count("a/v1/") != 1 || nodes.count("c/v1/x") < 5 {
			t.Errorf("%v after %q", err, nodes.seen)
		}
	})
}

func TestChecksCostOneRequestPerSecondWhileRequestsWait(t *testing.T) {
	for addresses, want := range map[string]int{"a,b,c": 10, "a": 0} {
		synctest.Test(t, func(t *testing.T) {
			nodes := &scriptedNodes{takes: 10 * time.Second}
			c := nodes.client(t, addresses)
			var calls sync.WaitGroup
			for range 50 {
				calls.Go(func() { _ = c.Call(t.Context(), http.MethodGet, "/v1/x", nil, nil) })
			}
			calls.Wait()
			time.Sleep(time.Minute)
			if nodes.count("a/readyz") != want || nodes.count("") != 50+want {
				t.Errorf("%s: %d checks in %d requests, want %d", addresses, nodes.count("a/readyz"), nodes.count(""), want)
			}
		})
	}
}

func TestStreamsEndWhenTheirNodeIsLeft(t *testing.T) {
	t.Parallel()
	ended := make(chan struct{})
	frozen := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			_ = http.NewResponseController(w).Flush()
		}
		<-ended
	}))
	defer frozen.Close()
	defer close(ended)
	witness := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"controller":2,"nodes":[{"id":1,"alive":false}]}`)
	}))
	defer witness.Close()
	c, err := New(frozen.URL + "," + witness.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	upload, err := c.Stream(t.Context(), "t", ProduceOptions{})
	if err != nil {
		t.Fatal(err)
	}
	uploaded := make(chan error)
	go func() {
		for { // This blocks once the socket's buffers are full.
			if err := upload.Append(OutRecord{Value: make([]byte, 64<<10)}); err != nil {
				uploaded <- err
				return
			}
		}
	}()
	read := c.Lines(t.Context(), []string{"t"}, -1, map[string][]string{}, func(*Line) error { return nil })
	if err := <-uploaded; !errors.Is(err, errNodeDown) || !errors.Is(read, errNodeDown) || c.Server() != witness.URL {
		t.Errorf("the upload ended with %v and the read with %v, and the client continues at %s", err, read, c.Server())
	}
}
