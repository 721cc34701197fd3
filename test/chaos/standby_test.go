package chaos

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/wait"
)

// outage divides the orders by their numbers. Only those from lagFrom to before recovered may be lost or repeated.
type outage struct {
	lagFrom, recovered int
	slow               int             // was copied, but its completion was not
	lostFrom, lostTo   int             // these were finished, but never copied
	copiedEnds         map[int32]int64 // by partition
}

// An application runs through a planned switch, a forced one and a failback. Only the target of its address changes.
func TestStandbyKeepsApplicationRunning(t *testing.T) {
	t.Parallel() // It mostly waits.
	s := newShop(t)
	east, west := startRegions(t, s.endpoint.Listener.Addr().String())
	s.open(east)
	firstReport := time.Now().Truncate(time.Minute).Add(time.Minute)
	west.follow(east, false)

	t.Log("planned switch")
	west.promote(client.MirrorPromoteOptions{})
	s.front.Route(west.address())
	next := s.trade(0)
	east.follow(west, true)
	if records := east.uncopied("shop.orders"); len(records) > 0 {
		t.Errorf("the planned switch left %d orders behind", len(records))
	}

	t.Log("forced switch")
	o := failOver(s, west, east, s.trade(next))
	next = s.trade(o.recovered)

	t.Log("failback")
	west.start()
	west.follow(east, true)
	time.Sleep(time.Until(firstReport)) // At least one promotion must follow a run of the schedule.
	west.promote(client.MirrorPromoteOptions{})
	s.front.Route(west.address())
	s.trade(next)

	s.stopOrders()
	checkOrders(s, west, o)
	checkReports(t, west, firstReport)
}

// failOver loses the primary with a tail of finished orders. The orders before lagFrom must be finished already.
func failOver(s *shop, primary, standby *region, lagFrom int) outage {
	o := outage{lagFrom: lagFrom, slow: s.place(shopOrder{slow: true}), copiedEnds: map[int32]int64{}}
	standby.awaitState()
	primary.cutOff()
	close(s.release)
	o.lostFrom = len(s.snapshot())
	o.lostTo = s.trade(lagFrom)
	primary.kill()
	for _, p := range standby.promote(client.MirrorPromoteOptions{Force: true}).Partitions {
		if p.Topic == "shop.orders" {
			o.copiedEnds[p.Partition] = p.LocalEnd
		}
	}
	o.recovered = len(s.snapshot())
	s.front.Route(standby.address())
	return o
}

func byOrderNumber(t *testing.T, records []*client.Record) map[int]*client.Record {
	t.Helper()
	found := map[int]*client.Record{}
	for _, r := range records {
		var number int
		succeed(t, r.JSON(&number))
		if found[number] != nil {
			t.Errorf("order %d is twice in %s", number, r.Topic)
		}
		found[number] = r
	}
	return found
}

func checkOrders(s *shop, r *region, lag outage) {
	t := s.t
	kept, aside := byOrderNumber(t, r.read("shop.orders")), byOrderNumber(t, r.uncopied("shop.orders"))
	for number := range kept {
		wait.UntilState(t, "the delivery of order "+strconv.Itoa(number), func() (bool, any) {
			o := s.snapshot()[number]
			return o.delivered(), o
		})
	}
	for _, name := range []string{"shop.workers", "shop.webhooks"} {
		wait.UntilState(t, name+" is empty", func() (bool, any) {
			q, err := r.operator.Client().Queue(t.Context(), name)
			return err == nil && !q.Incomplete && q.Waiting+q.Locked+q.Delayed == 0, []any{q, err}
		})
	}
	owners, repeated := map[string]int{}, 0
	for number, o := range s.snapshot() {
		expect := func(ok bool, failure string) {
			if !ok {
				t.Errorf("order %d %s: %+v", number, failure, o)
			}
		}
		holds := func(r *client.Record) bool {
			return r != nil && r.Partition == o.job.Partition && r.Offset == o.job.Offset
		}
		expect(holds(kept[number]) || holds(aside[number]), "is not at its acknowledged offset")
		switch {
		case number < lag.lagFrom || number >= lag.recovered:
			expect(kept[number] != nil && aside[number] == nil, "is outside the lag, but was set aside")
			expect(o.runs == 1 && len(o.webhookIDs) == 1 && o.events == 1, "is outside the lag, but was not delivered once")
		case number >= lag.lostFrom && number < lag.lostTo:
			expect(kept[number] == nil, "is in the lost tail, but also in the topic")
		case o.job.Offset < lag.copiedEnds[o.job.Partition] && aside[number] != nil:
			expect(false, "was copied, but was set aside")
		case number == lag.slow:
			expect(o.runs > 1 && len(o.webhookIDs) > 1, "finished within the lag, but did not run again")
		}
		// A write whose response was lost with the primary is two records, of which one is set aside.
		if kept[number] == nil || aside[number] == nil {
			expect(len(slices.Compact(slices.Clone(o.webhookIDs))) <= 1, "has changed its webhook-id")
			expect(o.events <= 1, "was repeated in the stream")
		}
		for _, id := range o.webhookIDs {
			owner, used := owners[id]
			expect(!used || owner == number, "has the webhook-id of order "+strconv.Itoa(owner))
			owners[id] = number
		}
		if o.runs > 1 {
			repeated++
		}
	}
	t.Logf("%d orders kept, %d set aside, %d run again: %+v", len(kept), len(aside), repeated, lag)
}

// checkReports expects one record for each minute since the first.
func checkReports(t *testing.T, r *region, first time.Time) {
	var counts map[string]int
	for due, now := first, time.Now(); due.Before(now); due = due.Add(time.Minute) {
		wait.UntilState(t, "the report of "+due.String(), func() (bool, any) {
			counts = map[string]int{}
			for _, record := range r.read("shop.reports") {
				counts[record.Header("chronik-schedule-time")]++
			}
			return counts[strconv.FormatInt(due.UnixMilli(), 10)] > 0, counts
		})
	}
	for due, count := range counts {
		if count > 1 {
			t.Errorf("the report of %s is in the log %d times", due, count)
		}
	}
}
