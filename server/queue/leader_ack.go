package queue

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/server/shard"
)

// Acknowledge applies acknowledgements and starts to store them. Those of a Kafka member are
// applied all or not at all, and only to records that the member holds. If it has lost
// only canceled ones, all fail with ErrLockExpired, but the others are applied.
//
// Without a member, it fails during a handover, because the next leader might keep the locks. Use Service.AckLeases then.
func (l *Leader) Acknowledge(ctx context.Context, id Partition, member string, acks []Ack) (*PendingAcks, error) {
	return l.acknowledge(ctx, id, member, acks, false)
}

// acknowledge has a mode for the Service, whose senders choose their delays and wait for the outcome. In it, an
// acknowledgement can also fail with ErrBeyondRetention, and is applied during a handover.
func (l *Leader) acknowledge(ctx context.Context, id Partition, member string, acks []Ack, fromService bool) (*PendingAcks, error) {
	p, err := l.enterForAcks(ctx, id, member, acks)
	if err != nil {
		return nil, err
	}
	defer p.leave()
	p.keepOutcomes()
	if err := p.cancelErased(acks); err != nil {
		return nil, err
	}
	pending := &PendingAcks{p: p, results: make([]error, len(acks))}
	if fromService {
		if err := p.rejectBeyondRetention(acks, pending.results); err != nil {
			return nil, err
		}
	} else if err := p.checkHandover(); err != nil && member == "" {
		return nil, err
	}
	if member != "" {
		p.acknowledgeMember(member, acks, pending.results)
	} else if err := p.acknowledgeLeases(acks, pending); err != nil {
		return nil, err
	}
	if p.state.TakeExtended() {
		pending.round = p.currentRound()
	}
	for i, a := range acks {
		if pending.results[i] != nil || a.Action == Renew || pending.deferred != nil && pending.deferred[i] != nil {
			continue
		}
		pending.round = p.currentRound()
		if p.state.AwaitsLetter(a.First, a.Last) {
			pending.dying = append(pending.dying, Run{First: a.First, Last: a.Last})
		}
	}
	return pending, nil
}

// cancelErased keeps a worker from renewing a job or storing its error after its key was erased.
func (p *ledPartition) cancelErased(acks []Ack) error {
	if err := p.refreshMarkers(); err != nil || p.erasure.swept >= p.erasure.last {
		return err
	}
	for _, a := range acks {
		for offset, ok := p.state.NextUnfinished(max(a.First, 0)); ok && offset <= a.Last; offset, ok = p.state.NextUnfinished(offset + 1) {
			p.anticipateSweep(offset)
		}
	}
	return nil
}

func (a *Ack) event() delivery.Ack {
	return delivery.Ack{
		First: a.First, Last: a.Last, Lease: uint64(a.Lease), Progress: a.Value,
		Action: delivery.Action(a.Action), Delay: a.Delay, Lock: a.Lock, Start: a.Start, Reason: a.Reason, Traceback: a.Traceback,
	}
}

func (p *ledPartition) acknowledgeMember(member string, acks []Ack, results []error) {
	events := make([]delivery.Ack, len(acks))
	for i := range acks {
		events[i] = acks[i].event()
	}
	if !p.state.AcknowledgeMember(member, events) {
		for i := range results {
			results[i] = ErrLockExpired
		}
	}
}

func (p *ledPartition) acknowledgeLeases(acks []Ack, pending *PendingAcks) error {
	results := pending.results
	// A late accept may be for a record that only the previous leader has examined.
	x := examination{through: -1, budget: math.MaxInt}
	for i, a := range acks {
		end, err := p.leaseEnd(p.state.LeaseEpoch(uint64(a.Lease)))
		switch {
		case err != nil:
			return p.unavailable("read", err)
		case a.Generation != p.origin.Generation || a.Last >= end:
			results[i] = ErrLockExpired
		case a.Action == Accept:
			x.through = max(x.through, a.Last)
		}
	}
	if x.through >= p.state.Next() {
		if err := p.refresh(); err != nil {
			return err
		}
		if err := p.examine(&x); err != nil {
			return err
		}
	}
	for i, a := range acks {
		if results[i] == nil && a.Action == Accept {
			if err := p.recall(a.First, a.Last); err != nil {
				return err
			}
		}
	}
	if err := p.deferAccepts(acks, pending); err != nil {
		return err
	}
	for i := range acks {
		if results[i] == nil && (pending.deferred == nil || pending.deferred[i] == nil) && !p.state.Acknowledge(acks[i].event()) {
			results[i] = ErrLockExpired
		}
	}
	return nil
}

// deferAccepts holds back the accepts that must store a result first.
func (p *ledPartition) deferAccepts(acks []Ack, pending *PendingAcks) (err error) {
	if p.queue.Settings.ResultTTL == 0 || p.l.catalog.broker == nil || !slices.ContainsFunc(acks, func(a Ack) bool { return a.Action == Accept }) {
		return nil
	}
	pending.deferred, err = make([]*pendingResult, len(acks)), p.checkResultMemory()
	for i := 0; err == nil && i < len(acks); i++ {
		if a := &acks[i]; pending.results[i] == nil && a.Action == Accept && a.First == a.Last {
			pending.deferred[i], err = p.deferAccept(a)
		}
	}
	return err
}

// enterForAcks is enter, after a check of the leadership if a lease is from a later epoch. A leader that does not know
// of its successor would report that lease as expired.
func (l *Leader) enterForAcks(ctx context.Context, id Partition, member string, acks []Ack) (*ledPartition, error) {
	p, err := l.enter(ctx, id)
	later := func(a Ack) bool { return p.state.LeaseEpoch(uint64(a.Lease)) > p.epoch }
	if err != nil || member != "" || !slices.ContainsFunc(acks, later) {
		return p, err
	}
	p.leave()
	if err := p.confirmLeadership(ctx); err != nil {
		return nil, err
	}
	return l.enter(ctx, id)
}

// PendingAcks are acknowledgements that may not be durable yet. Calling Wait is optional.
type PendingAcks struct {
	p       *ledPartition
	results []error
	round   *writeRound
	dying   []Run // the offsets whose dead letters are written first
	// deferred has, for each acknowledgement, the result that is written first, or nil. It is nil without results.
	deferred []*pendingResult
}

// Wait returns when they are durable, with nil or the reason of its rejection for each. After an error they may
// or may not have been stored, and can be sent again.
//
// For a record that is dead, Wait includes one attempt to write its dead letter. If that fails, the
// state says that the letter is due, and the record is not delivered again.
func (a *PendingAcks) Wait(ctx context.Context) ([]error, error) {
	var awaited *resultRound
	for i, pending := range a.deferred {
		if pending == nil {
			continue
		}
		if pending.round != awaited {
			awaited = pending.round
			if err := a.p.awaitResults(ctx, awaited); err != nil {
				return nil, err
			}
		}
		if pending.expired {
			a.results[i] = ErrLockExpired
		}
	}
	round := a.round
	for p := a.p; len(a.dying) > 0; {
		if err := p.enter(); err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(a.dying, func(r Run) bool { return p.state.AwaitsLetter(r.First, r.Last) }) {
			round = p.currentRound()
			p.leave()
			break
		}
		ended := p.letterWait()
		p.leave()
		if !wake.Wait(ctx, ended) {
			return nil, fmt.Errorf("write a dead letter of %s: %w: %w", p, shard.ErrUnavailable, context.Cause(ctx))
		}
	}
	if err := round.wait(ctx); err != nil {
		return nil, err
	}
	return a.results, nil
}

// ReleaseMember releases the records that a Kafka member holds in a partition.
func (l *Leader) ReleaseMember(id Partition, member string) {
	if p := l.lookup(id); member != "" && p != nil && p.isLoaded() && p.enter() == nil {
		p.state.ReleaseMember(member)
		p.leave()
	}
}

// Redrive makes a partition's dead records available again with a delivery count of zero, and
// returns their number once that is durable.
func (l *Leader) Redrive(ctx context.Context, id Partition) (int64, error) {
	p, err := l.enter(ctx, id)
	if err != nil {
		return 0, err
	}
	err = p.refresh()
	p.leave()
	if err != nil {
		return 0, err
	}
	p.forgetDead(ctx)
	if err := p.enter(); err != nil {
		return 0, err
	}
	n := p.state.Redrive()
	round := p.currentRound()
	p.leave()
	if err := round.wait(ctx); err != nil && n > 0 {
		return 0, fmt.Errorf("%w: %v", server.ErrOutcomeUnknown, err)
	} else if err != nil {
		return 0, err
	}
	return n, nil
}
