package api_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/test/proof"
	"github.com/chroniklog/chronik/test/servertest"
)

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
