package queue

import (
	"cmp"
	"sync/atomic"

	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
)

const (
	defaultMemoryBytes = 1 << 30
	// maxResident limits the delayed records that a partition keeps in memory when it could park them, without key order.
	maxResident = 4096
	// minWaiting lets a partition work, however many share the node.
	minWaiting = 16
	// A partition may take 1/reserveParts of what the others have left of the reserve.
	reserveParts = 8
	// maxTracebackBytes limits the tracebacks of a partition, because a write may have to repeat them all.
	maxTracebackBytes = 128 << 10
)

// delayMemory divides a node's memory for delayed records among its queues and partitions. A quarter is for records
// that are not parked. The rest is for the groups of parked records, and their keys take what those leave.
type delayMemory struct {
	bytes   int64
	parking atomic.Bool // all nodes can load parked records

	partitions, waiting, groups, keys atomic.Int64
}

// budget lets a partition use what the others leave free. Half of an equal share is always available, so that one
// queue cannot stop all others.
func (m *delayMemory) budget(own delivery.Usage, previous delivery.Budget) delivery.Budget {
	partitions, parkedBytes := max(m.partitions.Load(), 1), m.bytes/4*3
	waiting, groups := m.bytes/4/delivery.WaitingBytes, parkedBytes/delivery.GroupBytes
	share := func(total, used int64, own int) int { return int(max(total-used+int64(own), total/2/partitions, 1)) }
	// A partition above its limit stops, so the growth of others must not push it there.
	kept := min(own.Waiting, cmp.Or(previous.Waiting, MaxDelayed))
	// An equal share is tiny among many idle partitions, so the few busy ones also draw on a reserve of the same total.
	reserve := int((2*waiting - m.waiting.Load() + int64(own.Waiting)) / reserveParts)
	keyBits := 8 * (parkedBytes - m.groups.Load()*delivery.GroupBytes)
	limit := min(max(share(waiting, m.waiting.Load(), own.Waiting), reserve, kept, minWaiting), MaxDelayed)
	return delivery.Budget{
		Resident: int(min(waiting/4/partitions, maxResident)),
		// Records that could be parked leave half of both limits to those that cannot.
		Ordered: min(limit/2, max(int(waiting/2-m.waiting.Load())+own.Waiting, 0)),
		Waiting: limit,
		Groups:  share(groups, m.groups.Load(), own.Groups),
		KeyBits: int(min(max(keyBits/max(m.keys.Load(), 1), 1), delivery.MaxKeyBits)),
		// Tracebacks take a further quarter.
		TracebackBytes: int(min(max(m.bytes/4/partitions, 1), maxTracebackBytes)),
	}
}

// renewBudget leaves the state without a budget while an older node may have to load it.
func (p *ledPartition) renewBudget() {
	m := &p.l.memory
	if !m.parking.Load() {
		if !p.l.catalog.entries.Allows(format.ParkedJobs) {
			return
		}
		m.parking.Store(true)
	}
	p.reportUsage(p.state.Usage())
	p.budget = m.budget(p.usage, p.budget)
	p.state.SetBudget(p.budget)
}

func (p *ledPartition) reportUsage(u delivery.Usage) {
	if m := &p.l.memory; u != p.usage {
		m.waiting.Add(int64(u.Waiting - p.usage.Waiting))
		m.groups.Add(int64(u.Groups - p.usage.Groups))
		m.keys.Add(int64(u.Keys - p.usage.Keys))
		p.usage = u
	}
}
