package client

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

func TestQueueSpecJSON(t *testing.T) {
	for want, spec := range map[string]QueueSpec{
		`{}`:                                     {},
		`{"backoff_ms":[],"paused":false}`:       {BackoffMs: []int64{}, Paused: new(false)},
		`{"dead_letter_topic":null,"push":null}`: {DeadLetterTopic: "d", NoDeadLetters: true, NoPush: true},
		`{"push":{"authorization":null}}`:        {Push: &PushSpec{NoAuthorization: true}},
		`{"rate_limit":null,"where":null}`:       {NoWhere: true, NoRateLimit: true},
		`{"push":{"headers":{"A":"","B":null}}}`: {Push: &PushSpec{Headers: &PushHeaders{"A": new(""), "B": nil}}},
	} {
		if got, err := json.Marshal(spec); err != nil || string(got) != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}

func TestDelayedWriteQuery(t *testing.T) {
	for want, o := range map[string]ProduceOptions{
		"delay=1m30s":                           {Partition: -1, Delay: 90 * time.Second},
		"deliver_at=1970-01-01T00%3A00%3A01.5Z": {Partition: -1, DeliverAt: time.UnixMilli(1500)},
	} {
		if got := o.query().Encode(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// The first node drops the connection, and the second cannot reach the partition of one receipt at first.
func TestAckRetriesWhatFailedAtAnotherNode(t *testing.T) {
	broken := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer broken.Close()
	requests := make(chan string, ackAttempts)
	working := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/cluster" {
			fmt.Fprint(w, `{"cluster_id":"c"}`)
			return
		}
		body, _ := io.ReadAll(r.Body)
		if requests <- string(body); len(requests) > 1 {
			fmt.Fprint(w, `{"results":[{"receipt":"b","status":"ok"}]}`)
			return
		}
		w.WriteHeader(http.StatusMultiStatus)
		fmt.Fprint(w, `{"results":[{"receipt":"a","status":"ok"},{"receipt":"b","status":"error","error":{"retryable":true}},
			{"receipt":"c","status":"expired"},{"receipt":"d","status":"error","error":{"code":"invalid_receipt"}}]}`)
	}))
	defer working.Close()
	c, err := New(broken.URL + "," + working.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	results, err := c.Ack(t.Context(), "q", Acks{Accept: []string{"a", "b"}, Renew: []Renew{{Receipt: "c"}, {Receipt: "d"}}})
	var got []string
	for _, r := range results {
		got = append(got, r.Receipt+" "+r.Status)
	}
	if err != nil || !slices.Equal(got, []string{"a ok", "b ok", "c expired", "d error"}) || len(requests) != 2 {
		t.Fatalf("%q, %v after %d requests", got, err, len(requests))
	}
	if _, retry := <-requests, <-requests; retry != `{"accept":["b"]}` {
		t.Errorf("the retry is %s", retry)
	}
}

func TestAckReturnsDenialsAndReceiveDoesNotRetry(t *testing.T) {
	var requests atomic.Int32
	c := against(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if r.URL.Path == "/v1/queues/q/ack" {
			http.Error(w, `{"title":"Forbidden","code":"forbidden"}`, http.StatusForbidden)
			return
		}
		http.Error(w, `{"title":"No leader","code":"no_leader","retryable":true}`, http.StatusServiceUnavailable)
	})
	if _, err := c.Ack(t.Context(), "q", Acks{Accept: []string{"a"}}); !IsStatus(err, http.StatusForbidden) {
		t.Errorf("Ack: %v", err)
	}
	if _, err := c.Receive(t.Context(), "q", Receive{}); !IsStatus(err, http.StatusServiceUnavailable) {
		t.Errorf("Receive: %v", err)
	}
	if n := requests.Load(); n != 2 {
		t.Errorf("%d requests, want 2", n)
	}
}
