package api_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/api/internal/budget"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/test/proof"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// pollPage is the answer to a poll.
type pollPage struct {
	Member, Ack string
	Records     []wire
}

// pollAs polls as a member of group g, with more members of the body.
func pollAs(t testing.TB, n *servertest.Node, member, more string) (pg pollPage) {
	t.Helper()
	if member != "" {
		more += `,"member":"` + member + `"`
	}
	call(t, n, "POST /v1/groups/g/poll", []byte(`{"topics":["t"]`+more+`}`), asJSON).want(http.StatusOK).decode(&pg)
	return pg
}

// Case 21: a worker that stopped at a record says how many it has dealt with. The others
// come again, in their order and before all that follows.
func TestPartOfAnAnswerIsAcknowledged(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":3}`)
	for i := range 9 {
		call(t, n, fmt.Sprintf("POST /v1/topics/t/records?partition=%d", i%3), fmt.Appendf(nil, "%d", i)).want(http.StatusCreated)
	}
	first := pollAs(t, n, "", `,"limit":5`)
	given := values(first.Records)
	if len(given) != 5 {
		t.Fatalf("%q", given)
	}
	ack := func(records int) string { return fmt.Sprintf(`,"ack":%q,"ack_records":%d`, first.Ack, records) }
	for _, records := range []int{6, -1} {
		body := `{"topics":["t"],"member":"` + first.Member + `"` + ack(records) + "}"
		if p := bad(t, n, "POST /v1/groups/g/poll", []byte(body), asJSON).problem(http.StatusBadRequest, "invalid_field"); p.Field != "ack_records" {
			t.Errorf("%+v", p)
		}
	}
	if again := values(pollAs(t, n, first.Member, ack(0)+`,"limit":5`).Records); !slices.Equal(again, given) {
		t.Errorf("none is done: %q, then %q", given, again)
	}
	next := pollAs(t, n, first.Member, ack(2)+`,"limit":4`)
	if got := values(next.Records); len(got) != 4 || !slices.Equal(got[:3], given[2:]) || slices.Contains(given, got[3]) {
		t.Errorf("two of %q are done, then came %q", given, got)
	}
	var lag struct{ Lag int }
	if call(t, n, "GET /v1/groups/g/lag", nil).want(http.StatusOK).decode(&lag); lag.Lag != 7 {
		t.Errorf("the lag is %d", lag.Lag)
	}
	rest := pollAs(t, n, first.Member, `,"ack":"`+next.Ack+`"`)
	all := append(append(given[:2:2], values(next.Records)...), values(rest.Records)...)
	slices.Sort(all)
	if strings.Join(all, "") != "012345678" {
		t.Errorf("all in all %q", all)
	}
	alone := `{"topics":["t"],"ack_records":1}`
	call(t, n, "POST /v1/groups/g/poll", []byte(alone), asJSON).problem(http.StatusBadRequest, "invalid_field")
}

func TestPollsEmbedDocuments(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	produce(t, n, "t", `{"a": 1}`, "text")
	pg := pollAs(t, n, "", `,"value":"json"`)
	if len(pg.Records) != 2 || string(pg.Records[0].JSON) != `{"a": 1}` || pg.Records[0].Value != nil || *pg.Records[1].Value != "text" {
		t.Errorf("%+v", pg.Records)
	}
	bad(t, n, "POST /v1/groups/g/poll", []byte(`{"topics":["t"],"value":"xml"}`), asJSON).problem(http.StatusBadRequest, "invalid_field")
}

// Case 22: who asks for much waits for it, and gets what there is when the time is up.
func TestPagesWaitForBytes(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	n.Client.Timeout = 30 * time.Second // shorter than the requested wait: only an event gives a response
	for name, what := range map[string]string{
		"partition": "GET /v1/topics/partition/partitions/0/records?", "topic": "GET /v1/topics/topic/records?",
		"topics": "GET /v1/records?topics=topics", "search": "GET /v1/topics/search/records?where=true", "poll": "",
	} {
		create(t, n, `{"name":"`+name+`","partitions":2}`)
		produce(t, n, name, "ten bytes.")
		member := ""
		read := func(wait time.Duration) []string {
			var pg struct {
				Member  string
				Records []wire
			}
			if what == "" {
				body := fmt.Sprintf(`{"topics":["poll"]%s,"min_bytes":3000,"wait_ms":%d}`, member, wait.Milliseconds())
				call(t, n, "POST /v1/groups/g/poll", []byte(body), asJSON).want(http.StatusOK).decode(&pg)
				member = `,"member":"` + pg.Member + `"`
			} else {
				call(t, n, what+fmt.Sprintf("&min_bytes=3000&wait=%dms", wait.Milliseconds()), nil).want(http.StatusOK).decode(&pg)
			}
			return values(pg.Records)
		}
		began := time.Now()
		if got := read(300 * time.Millisecond); !slices.Equal(got, []string{"ten bytes."}) || time.Since(began) < 300*time.Millisecond {
			t.Errorf("%s: %q after %s", name, got, time.Since(began))
		}
		answer := make(chan []string, 1)
		go func() { answer <- read(time.Minute) }()
		for range 3 {
			produce(t, n, name, strings.Repeat("x", 1000))
		}
		if got := <-answer; len(got) != 4 {
			t.Errorf("%s: %d records", name, len(got))
		}
	}
	for query, says := range map[string]string{
		"min_bytes=10": "wait=5", "min_bytes=10&wait=1&max_bytes=5": "exceed max_bytes", "min_bytes=10&wait=1&format=ndjson": "a stream",
		"min_bytes=0&wait=1": "from 1",
	} {
		if p := bad(t, n, "GET /v1/topics/topic/records?"+query, nil).problem(http.StatusBadRequest, "invalid_parameter"); !strings.Contains(p.Detail, says) {
			t.Errorf("%s: %s", query, p.Detail)
		}
	}
}

// renewals counts the calls that have renewed a member's session.
type renewals struct {
	api.Groups
	n atomic.Int32
}

func (r *renewals) Attend(ctx context.Context, a coordinator.Attendance) (coordinator.Seat, error) {
	seat, err := r.Groups.Attend(ctx, a)
	if err == nil {
		r.n.Add(1)
	}
	return seat, err
}

func (r *renewals) Watch(ctx context.Context, id string, h group.Heartbeat, wait time.Duration) error {
	err := r.Groups.Watch(ctx, id, h, wait)
	if err == nil {
		r.n.Add(1)
	}
	return err
}

// A poll over a quota keeps its member in the group, and does nothing else.
func TestPollsOverAQuota(t *testing.T) {
	t.Parallel()
	l, groups := &ledger{Security: proof.Open()}, new(renewals)
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithAPIDeps(func(d *api.Deps) {
		groups.Groups, d.Groups, d.Security = d.Groups, groups, l
	}))
	call(t, n, "POST /v1/topics/t/records", []byte("x")).want(http.StatusCreated)
	poll := func(fields string) answer {
		return call(t, n, "POST /v1/groups/g/poll", []byte(`{"topics":["t"],`+fields+`}`), asJSON)
	}
	type page struct {
		Member, Ack string
		Records     []struct{}
		RetryAfter  int64 `json:"retry_after_ms"`
	}
	var first, throttled, last page
	poll(`"wait_ms":30000`).want(http.StatusOK).decode(&first)
	member := `"member":"` + first.Member + `"`
	for fields, want := range map[string]int32{
		member: 1, member + `,"ack":"` + first.Ack + `"`: 1, `"member":"http.unknown"`: 0, `"wait_ms":0`: 0,
	} {
		groups.n.Store(0)
		paid := l.during(auth.RequestRate, func() { poll(fields).problem(http.StatusTooManyRequests, "quota_exceeded") })
		if got := groups.n.Load(); got != want || paid != (bill{}) {
			t.Errorf("%s: %d renewals, want %d; charged %+v", fields, got, want, paid)
		}
	}
	call(t, n, "POST /v1/topics/other/records", []byte("x")).want(http.StatusCreated)
	before := call(t, n, "GET /v1/groups/g", nil).want(http.StatusOK).body
	l.during(auth.RequestRate, func() {
		call(t, n, "POST /v1/groups/g/poll", []byte(`{"topics":["other"],`+member+`}`), asJSON).want(http.StatusTooManyRequests)
	})
	if after := call(t, n, "GET /v1/groups/g", nil).want(http.StatusOK).body; string(after) != string(before) {
		t.Errorf("a rejected poll changed the group from %s to %s", before, after)
	}
	l.during(auth.ConsumerByteRate, func() { poll(member + `,"wait_ms":0`).want(http.StatusOK).decode(&throttled) })
	if len(throttled.Records) != 0 || throttled.RetryAfter != time.Minute.Milliseconds() {
		t.Errorf("over consumer_byte_rate: %+v", throttled)
	}
	if poll(member).want(http.StatusOK).decode(&last); len(last.Records) != 1 || last.RetryAfter != 0 {
		t.Errorf("the record was not acknowledged, and the next poll returns %+v", last)
	}
}

// A poll that finds only a transaction marker commits the offset after it, and then
// waits. That commit is not another worker's acknowledgement of the next record.
func TestOnlyWorkerIsNotToldAcknowledged(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithConfig(func(c *config.Config) { c.GroupInitialDelay = time.Millisecond }))
	type page struct{ Member, Ack string }
	order := func() {
		if status, a := transact(t, n, `{"produce":[{"topic":"orders","value":"o"}]}`); status != http.StatusOK {
			t.Fatalf("order: %d %+v", status, a)
		}
	}
	acknowledge := func(ack string) string {
		status, a := transact(t, n, fmt.Sprintf(`{"produce":[{"topic":"paid","value":"p"}],"commit":{"ack":%q}}`, ack))
		return fmt.Sprint(status, a.Code)
	}
	order()
	var first, second page
	post(t, n, "/v1/groups/movers/poll", `{"topics":["orders"],"limit":1,"wait_ms":20000}`, &first)
	if got := acknowledge(first.Ack); got != "200" {
		t.Fatalf("first ack: %s", got)
	}
	polled := make(chan struct{})
	go func() {
		defer close(polled)
		post(t, n, "/v1/groups/movers/poll", fmt.Sprintf(`{"topics":["orders"],"limit":1,"wait_ms":20000,"member":%q}`, first.Member), &second)
	}()
	wait.Until(t, "the poll has committed the offset after the marker", func() bool {
		return get[struct{ Offsets []struct{ Offset int64 } }](t, n, "/v1/groups/movers/offsets").Offsets[0].Offset == 2
	})
	order()
	<-polled
	if got := acknowledge(second.Ack); got != "200" {
		t.Errorf("second ack: %s, want 200", got)
	}
	if got := acknowledge(second.Ack); got != "409acknowledged" {
		t.Errorf("second ack again: %s, want 409 acknowledged", got)
	}
}

// A consumer that stops abandons its poll, and a proxy may keep that open.
func TestWaitingPollDoesNotRejoinAfterItsMemberHasLeft(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	const member = "http.00000000-0000-4000-8000-000000000001"
	members := func() int {
		var g struct{ Members []any }
		if a := call(t, n, "GET /v1/groups/g", nil); a.StatusCode == http.StatusOK {
			a.decode(&g)
		}
		return len(g.Members)
	}
	r := request(t, n, "POST /v1/groups/g/poll", []byte(`{"topics":["t"],"member":"`+member+`","wait_ms":60000}`), asJSON)
	status := make(chan int, 1)
	go func() {
		defer close(status)
		if resp, err := n.Client.Do(r); err == nil && resp.Body.Close() == nil {
			status <- resp.StatusCode
		}
	}()
	wait.Until(t, "the member has joined", func() bool { return members() == 1 })
	call(t, n, "DELETE /v1/groups/g/members/"+member, nil).want(http.StatusNoContent)
	if got := <-status; got != http.StatusOK || members() != 0 {
		t.Errorf("the poll ends with %d, and the group has %d members", got, members())
	}
}

// fullBroker fails each read as a wait for memory does.
type fullBroker struct{ api.Broker }

func (fullBroker) Read(context.Context, server.ReadRequest) (server.ReadResult, error) {
	return server.ReadResult{}, budget.ErrFull
}

func TestFirstPollWithoutMemoryNamesItsMember(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithAPIDeps(func(d *api.Deps) { d.Broker = fullBroker{d.Broker} }))
	call(t, n, "POST /v1/topics/t/records", []byte("x")).want(http.StatusCreated)
	poll := func(fields string) answer {
		return call(t, n, "POST /v1/groups/g/poll", []byte(`{"topics":["t"],"wait_ms":30000`+fields+`}`), asJSON)
	}
	var first pollPage
	poll("").want(http.StatusOK).decode(&first)
	poll(`,"member":"`+first.Member+`"`).problem(http.StatusTooManyRequests, "too_many_bytes_in_flight")
}
