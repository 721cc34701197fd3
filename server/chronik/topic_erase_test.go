package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestCloseAndEraseAKey(t *testing.T) {
	withNode(t)
	must(t, "", "topic", "create", "t", "--partitions", "1")
	for _, tt := range []struct {
		in, args string
		want     result
	}{
		{"a\nb\n", "produce t -k k --expect-key-offset -1", result{exitOK, "1\n", "warning: "}},
		{"c\nd\n", "produce t -k k --close --ttl 1h", result{exitOK, "3\n", ""}},
		{"x\n", "produce t -k other --close --expect-key-offset -1 -q", result{exitOK, "4\n", ""}},
		{"e\n", "produce t -k k", result{exitFailed, "", "stream_closed"}},
		{"e\n", "produce t --close", result{exitUsage, "", "--close requires --key"}},
		{"", "produce t -k new --close", result{exitFailed, "", "--close needs at least one record"}},
		{"", "consume t -k k --follow", result{exitOK, "a\nb\nc\nd\n", "is closed"}},
		{"", "consume t -k k --follow --from -2", result{exitOK, "c\nd\n", "is closed"}},
		{"", "consume t -k k --follow --from latest", result{exitOK, "", "is closed"}},
		{"", "topic erase t --key=", result{exitUsage, "", "--key is empty"}},
		{"", "topic erase t -k k --purge --wait", result{exitOK, "state     done\n", ""}},
		{"", "consume t", result{exitOK, "x\n", ""}},
	} {
		got := chronik(t, tt.in, strings.Fields(tt.args)...)
		if got.code != tt.want.code || !strings.HasSuffix(got.out, tt.want.out) || !strings.Contains(got.err, tt.want.err) {
			t.Errorf("%s: got %+v, want %+v", tt.args, got, tt.want)
		}
	}
	var erasure struct{ ID string }
	if err := json.Unmarshal([]byte(must(t, "", "topic", "erase", "t", "-k", "other", "-o", "json")), &erasure); err != nil {
		t.Fatal(err)
	}
	if got := must(t, "", "topic", "erasure", "t", erasure.ID); !strings.Contains(got, erasure.ID) {
		t.Errorf("the progress: %s", got)
	}
}

func TestEraseFailsImmediatelyWithoutANode(t *testing.T) {
	var requests atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer proxy.Close()
	for _, args := range []string{"topic erase t -k k", "topic erasure t id"} {
		got := chronik(t, "", strings.Fields(args+" --server "+proxy.URL)...)
		if n := requests.Swap(0); got.code != exitFailed || n != 1 {
			t.Errorf("%s: got %+v after %d requests", args, got, n)
		}
	}
}
