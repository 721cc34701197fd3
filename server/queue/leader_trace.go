package queue

import (
	"time"

	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/server/telemetry"
)

// outcomeLeaderChanged ends the deliveries of a partition that stops. The next leader may still get their accepts.
const outcomeLeaderChanged = "leader_changed"

// trace remembers the delivery of a record whose trace is sampled. Only the leader sees every way in which it can end.
func (p *ledPartition) trace(a *acquired) {
	if a.batch != nil && !telemetry.MayHaveContext(a.encoded) {
		return
	}
	rec, err := p.decode(a.located)
	parent := telemetry.HeaderSpanContext(rec.Headers)
	if err != nil || !parent.IsSampled() {
		return
	}
	if p.traced == nil {
		p.traced = map[uint64]telemetry.Delivery{}
	}
	p.traced[uint64(a.lease)] = telemetry.Delivery{
		Parent: parent, Start: time.Now(), Queue: p.id.Queue, Topic: p.topic, Partition: p.id.Index, Offset: a.Offset, Count: a.Count,
	}
	p.state.Watch(a.Offset)
}

// takeTraced returns the traced deliveries that have ended, except those that were no attempt.
func (p *ledPartition) takeTraced() (ended []telemetry.Delivery) {
	for _, r := range p.state.TakeResults() {
		d := p.traced[r.Lease]
		delete(p.traced, r.Lease)
		if r.Outcome != delivery.ResultReturned {
			d.Outcome, d.Failure, d.Dead = r.Outcome, r.Failure, r.Dead
			ended = append(ended, d)
		}
	}
	if len(p.traced) == 0 {
		p.traced = nil // a map keeps its size
	}
	return ended
}

func (p *ledPartition) abandonTraced() {
	for _, d := range p.traced {
		d.Outcome = outcomeLeaderChanged
		d.Export(p.l.o.Tracer)
	}
	p.traced = nil
}
