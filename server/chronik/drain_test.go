package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestDrainProgressTellsTheRest(t *testing.T) {
	var p drainProgress
	now := time.Unix(1000, 0)
	for _, step := range []struct {
		after time.Duration
		bytes int64
		want  string
	}{
		{0, 0, ""},
		{0, 40e6, ", 40.0 MB to copy"},
		{time.Second, 40e6, ", 40.0 MB to copy"},
		{time.Second, 30e6, ", 30.0 MB to copy, about 6s left"},
		{2 * time.Second, 10e6, ", 10.0 MB to copy, about 1s left"},
		{time.Second, 50e6, ", 50.0 MB to copy"}, // more began to move
		{5 * time.Second, 25e6, ", 25.0 MB to copy, about 5s left"},
		{time.Second, 0, ""},
	} {
		now = now.Add(step.after)
		if got := p.left(now, &step.bytes); got != step.want {
			t.Errorf("%d bytes: %q, want %q", step.bytes, got, step.want)
		}
	}
	if got := p.left(now, nil); got != "" {
		t.Errorf("unknown: %q", got)
	}
}

// Nobody loses a copy without being told.
func TestDrainTellsOfCopiesThatGo(t *testing.T) {
	withNode(t)
	must(t, "x\n", "produce", "t")
	got := chronik(t, "", "cluster", "drain", "1", "--replicas")
	if !strings.Contains(got.err, "topic(s) have more replicas than the") {
		t.Errorf("%+v", got)
	}
	if got := chronik(t, "", "cluster", "drain", "1"); strings.Contains(got.err, "more replicas") {
		t.Errorf("the copies stay: %+v", got)
	}
	for answer, want := range map[string]error{"y\n": nil, "Yes\r\n": nil, "n\n": errNotAgreed, "\n": errNotAgreed, "": errNotAgreed} {
		if err := agreed(strings.NewReader(answer), io.Discard); err != want {
			t.Errorf("%q: %v", answer, err)
		}
	}
}

func TestDrainWaitRepeatsARequestThatTimedOut(t *testing.T) {
	var timeouts atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodPost && timeouts.Add(-1) >= 0 {
			w.WriteHeader(http.StatusGatewayTimeout)
			_, _ = io.WriteString(w, `{"code":"outcome_unknown","outcome":"unknown","detail":"writes need it"}`)
			return
		}
		_, _ = io.WriteString(w, `{"id":1,"draining":true}`)
	}))
	defer node.Close()
	t.Setenv("CHRONIK_SERVER", node.URL)
	for _, c := range []struct {
		flags    string
		timeouts int32
		code     int
		want     string
	}{
		{"", 1, 1, "writes need it"},
		{"--wait", 2, 0, "node 1 is drained"},
		{"--wait --timeout 10ms", 100, 1, "node 1 is not drained yet"},
	} {
		timeouts.Store(c.timeouts)
		got := chronik(t, "", strings.Fields("cluster drain 1 "+c.flags)...)
		if got.code != c.code || !strings.Contains(got.err, c.want) {
			t.Errorf("%q: %+v", c.flags, got)
		}
	}
}

func TestDrainWaitsUntilTheQuorumCanDoWithoutTheNode(t *testing.T) {
	var voters atomic.Pointer[[]string] // one for each request; the last one stays
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		body := `{"id":2,"draining":true}`
		if r.URL.Path == "/v1/cluster" {
			list := *voters.Load()
			voters.Store(new(list[min(1, len(list)-1):]))
			body = `{"nodes":[{"id":1,"alive":true},{"id":2,"alive":true},{"id":3},{"id":4,"alive":true}],"raft":{"voters":` + list[0] + `}}`
		}
		_, _ = io.WriteString(w, body)
	}))
	defer node.Close()
	t.Setenv("CHRONIK_SERVER", node.URL)
	for _, c := range []struct {
		voters, timeout string
		code            int
		want            string
	}{
		{"[1,2,4]", "0s", 0, "is drained"},
		{"[2] [2] [1]", "0s", 0, "is drained"},
		{"[2]", "200ms", 1, "0 of the 1 voter(s)"},
		{"[1,2,3]", "200ms", 1, "1 of the 3 voter(s)"},
	} {
		voters.Store(new(strings.Fields(c.voters)))
		got := chronik(t, "", "cluster", "drain", "2", "--replicas", "--wait", "--timeout", c.timeout)
		if got.code != c.code || !strings.Contains(got.err, c.want) {
			t.Errorf("%s: %+v", c.voters, got)
		}
	}
}
