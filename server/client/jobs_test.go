package client

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// scripted returns a client of a server that sends responses in order, and then fails. requests returns what it has received.
func scripted(t *testing.T, responses ...string) (c *Client, requests func() []string) {
	t.Helper()
	var mu sync.Mutex
	var received []string
	c = against(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		received = append(received, strings.TrimSpace(fmt.Sprint(r.Method, " ", r.RequestURI, " ", string(body))))
		if len(received) > len(responses) {
			http.Error(w, `{"title":"No leader","code":"no_leader","retryable":true}`, http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, responses[len(received)-1])
	})
	return c, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(received)
	}
}

func TestDeadLettersContinueAfterEmptyPages(t *testing.T) {
	pages := []string{
		`{"jobs":[{"offset":9}],"next_page_token":"a"}`,
		`{"jobs":[],"failed":2,"first_failure":"first","next_page_token":"b&"}`,
		`{"jobs":[{"offset":5},{"offset":4}],"failed":1,"first_failure":"later","next_page_token":"c"}`,
		`{"jobs":[{"offset":0}]}`,
	}
	for _, tc := range []struct {
		limit   int64
		offsets []int64
		last    string
	}{
		{0, []int64{9, 5, 4, 0}, "limit=1000&page_token=c"},
		{2, []int64{9, 5}, "limit=2&page_token=b%26"},
		{3, []int64{9, 5, 4}, "limit=3&page_token=b%26"},
		{1001, []int64{9, 5, 4, 0}, "limit=1000&page_token=c"},
	} {
		c, requests := scripted(t, pages...)
		var offsets []int64
		failures, err := c.DeadLetters(t.Context(), "a/b", DeadLetterQuery{Where: "x", Limit: tc.limit}, func(j Job) error {
			offsets = append(offsets, j.Offset)
			return nil
		})
		if err != nil || !slices.Equal(offsets, tc.offsets) || failures != (SearchFailures{3, "first"}) {
			t.Errorf("limit %d: %v, %+v, %v", tc.limit, offsets, failures, err)
		}
		if sent := requests(); sent[len(sent)-1] != "GET /v1/queues/a%2Fb/dead-letters?"+tc.last+"&where=x" {
			t.Errorf("limit %d: %q", tc.limit, sent)
		}
	}
}

func TestRedriveWhereContinuesAndCountsUpToAnError(t *testing.T) {
	pages := []string{
		`{"redriven":2,"next_page_token":"a"}`, `{"failed":4,"first_failure":"f","next_page_token":"b"}`,
		`{"redriven":3,"failed":1,"first_failure":"g"}`,
	}
	c, requests := scripted(t, pages...)
	const post = "POST /v1/queues/q/redrive "
	want := []string{post + `{"where":"x"}`, post + `{"page_token":"a","where":"x"}`, post + `{"page_token":"b","where":"x"}`}
	n, skipped, err := c.RedriveWhere(t.Context(), "q", "x")
	if n != 5 || skipped.Failed != 5 || skipped.FirstFailure != "f" || err != nil || !slices.Equal(requests(), want) {
		t.Errorf("%d, %+v, %v after %q", n, skipped, err, requests())
	}
	c, _ = scripted(t, pages[:2]...)
	if n, _, err := c.RedriveWhere(t.Context(), "q", "x"); n != 2 || err == nil {
		t.Errorf("without the last page: %d, %v", n, err)
	}
}

// An omitted selection would redrive every dead job. A node rejects an empty one.
func TestEmptyRedriveSelectionsAreSent(t *testing.T) {
	c, requests := scripted(t)
	_, _ = c.RedriveJobs(t.Context(), "q", nil)
	_, _, _ = c.RedriveWhere(t.Context(), "q", "")
	if want := []string{`POST /v1/queues/q/redrive {"jobs":null}`, `POST /v1/queues/q/redrive {"where":""}`}; !slices.Equal(requests(), want) {
		t.Errorf("%q", requests())
	}
}

func TestScheduleRecordJSON(t *testing.T) {
	for want, r := range map[string]ScheduleRecord{
		`{"value":null}`:             {},
		`{"value":"","partition":0}`: {OutRecord{Value: []byte{}}, new(int32(0))},
		`{"value":"/w==","encoding":"base64","key":"k","headers":[{"name":"a","value":"/g==","encoding":"base64"},{"name":"b","value":null}]}`: {
			OutRecord: OutRecord{Key: []byte("k"), Value: []byte{0xff}, Headers: []Header{{"a", []byte{0xfe}}, {"b", nil}}},
		},
	} {
		var decoded ScheduleRecord
		if got, err := json.Marshal(r); err != nil || string(got) != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		} else if err := json.Unmarshal(got, &decoded); err != nil || !reflect.DeepEqual(decoded, r) {
			t.Errorf("%s is decoded as %+v, %v", got, decoded, err)
		}
	}
}

func TestChangesOfJobsFollowPageTokens(t *testing.T) {
	c, requests := scripted(t, `{"changed":2,"next_page_token":"a"}`, `{"changed":0,"failed":1,"next_page_token":"b"}`, `{"changed":3}`)
	n, skipped, err := c.CancelJobs(t.Context(), "q", JobSelection{State: new("delayed"), Where: new("true")})
	const last = `POST /v1/queues/q/cancel {"state":"delayed","where":"true","page_token":"b"}`
	if got := requests(); err != nil || n != 5 || skipped.Failed != 1 || len(got) != 3 || got[2] != last {
		t.Errorf("%d, %+v, %v after %q", n, skipped, err, got)
	}
}

func TestListAndChangeJobs(t *testing.T) {
	q, topic := testQueue(t, AppOptions{}, QueueSpec{})
	c, ctx := q.app.client, t.Context()
	for n := range 4 {
		enqueue(t, q, topic, Message{Value: n, Delay: time.Hour})
	}
	expect := func(query JobQuery, want ...int64) {
		t.Helper()
		var got []int64
		_, err := c.Jobs(ctx, q.name, query, func(j Job) error {
			got = append(got, j.Record.Offset)
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%+v: %v, %v; want %v", query, got, err, want)
		}
	}
	for _, mistake := range []JobSelection{
		{}, {Jobs: []JobID{}}, {Where: new("")}, {State: new("")}, {State: new("delayed"), Where: new("")}, {All: true, Where: new("false")},
	} {
		if n, _, err := c.CancelJobs(ctx, q.name, mistake); err == nil || n != 0 {
			t.Errorf("%+v has canceled %d jobs: %v", mistake, n, err)
		}
	}
	expect(JobQuery{State: "delayed", Where: "offset > 0", Limit: 2}, 1, 2)
	if n, _, err := c.DeliverJobsNow(ctx, q.name, JobSelection{Where: new("offset >= 2")}); err != nil || n != 2 {
		t.Errorf("%d jobs are due: %v", n, err)
	}
	expect(JobQuery{State: "waiting"}, 2, 3)
	if n, _, err := c.CancelJobs(ctx, q.name, JobSelection{All: true}); err != nil || n != 4 {
		t.Errorf("%d jobs are canceled: %v", n, err)
	}
	expect(JobQuery{})
}
