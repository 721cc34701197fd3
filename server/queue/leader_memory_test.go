package queue

import (
	"testing"

	"github.com/chroniklog/chronik/server/queue/internal/delivery"
)

func TestPartitionsShareTheMemoryForDelays(t *testing.T) {
	const bytes, partitions = 32 << 20, 1000
	l := &Leader{memory: delayMemory{bytes: bytes}}
	m := &l.memory
	m.partitions.Store(partitions)
	var all []*ledPartition
	for i := range partitions { // each takes all that it may
		p := &ledPartition{l: l, budget: m.budget(delivery.Usage{}, delivery.Budget{})}
		if p.budget.Groups < 50 || p.budget.Waiting < 50 {
			t.Fatalf("partition %d is left with %+v", i, p.budget)
		}
		p.reportUsage(delivery.Usage{Waiting: p.budget.Waiting, Groups: p.budget.Groups})
		all = append(all, p)
	}
	if used := m.waiting.Load()*delivery.WaitingBytes + m.groups.Load()*delivery.GroupBytes; used > bytes*7/4 {
		t.Errorf("they use %d bytes", used)
	}
	if first := all[0]; m.budget(first.usage, first.budget).Waiting < first.usage.Waiting {
		t.Error("the others have pushed the first partition beyond its limit")
	}
}

func TestFullQueuesLeaveRoomAmongIdlePartitions(t *testing.T) {
	m := &delayMemory{bytes: 32 << 20}
	m.partitions.Store(1000)
	for full := range 10 {
		room := m.budget(delivery.Usage{}, delivery.Budget{}).Waiting
		if room < 5000 {
			t.Fatalf("%d full partitions leave room for %d jobs", full, room)
		}
		m.waiting.Add(int64(room))
	}
}

func TestOrderedQueuesKeepDelayedJobsInHalfOfTheNodesLimit(t *testing.T) {
	m := &delayMemory{bytes: 32 << 20}
	m.partitions.Store(1000)
	for i, want := range []int{50_000, 15_536, 0} {
		got := m.budget(delivery.Usage{}, delivery.Budget{}).Ordered
		if got != want {
			t.Fatalf("partition %d may keep %d, want %d", i, got, want)
		}
		m.waiting.Add(int64(got))
	}
}
