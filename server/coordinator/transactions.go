package coordinator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// ErrAcknowledged: others have committed meanwhile what a transaction acknowledges.
var ErrAcknowledged = errors.New("the records are already acknowledged")

// InTransaction is the producer of whose transaction a commit is part.
type InTransaction struct {
	partition.Transaction
	ProducerID int64
	Epoch      int16
	// From is what has to be committed for the commit to count, -1 for nothing: so
	// the same records are acknowledged once only. Partitions that are not in it
	// are not asked about.
	From map[group.TopicPartition]int64 `json:"-"`
	// First is the offset of the first acknowledged record, where it is known. The group
	// may have advanced from From up to it, past markers and aborted records.
	First map[group.TopicPartition]int64 `json:"-"`
}

// acknowledged reports whether the committed offset shows that another member has
// acknowledged records of the transaction, or has reset the group.
func (in *InTransaction) acknowledged(tp group.TopicPartition, committed int64) bool {
	from := in.From[tp]
	first, known := in.First[tp]
	return committed != from && (!known || committed < from || committed > first)
}

// transactional is an InTransaction on its way to another node, whose message has no
// place for maps of partitions.
type transactional struct {
	InTransaction
	From []placed
}

type placed struct {
	group.TopicPartition
	From  int64
	First *int64 `json:",omitempty"`
}

func (t *transactional) of() InTransaction {
	in := t.InTransaction
	in.From = make(map[group.TopicPartition]int64, len(t.From))
	in.First = make(map[group.TopicPartition]int64, len(t.From))
	for _, p := range t.From {
		in.From[p.TopicPartition] = p.From
		if p.First != nil {
			in.First[p.TopicPartition] = *p.First
		}
	}
	return in
}

// CommitIn is Coordinator.CommitIn at the group's coordinator.
func (f *Front) CommitIn(ctx context.Context, who Committer, in InTransaction, offsets []Committed) error {
	t := transactional{InTransaction: in}
	t.InTransaction.From = nil
	for tp, from := range in.From {
		p := placed{TopicPartition: tp, From: from}
		if first, known := in.First[tp]; known {
			p.First = &first
		}
		t.From = append(t.From, p)
	}
	_, err := f.do(ctx, &request{Op: opCommitIn, Group: who.Group, Committer: &who, In: &t, Offsets: offsets})
	return err
}

// Home is Coordinator.Home.
func (f *Front) Home(ctx context.Context, id string) (int32, error) {
	return f.Coordinator.Home(ctx, id)
}

// undecided is what producers' transactions have committed in the groups of a
// shard. It counts when they commit, in whatever state the groups are then.
type undecided map[int64]*promised

// promised is what one of them has committed.
type promised struct {
	offsets map[offsetOf]group.Kept
	writing int
	// ends are the markers that were read while a write was in flight, in log order.
	// The first one after the write decides it.
	ends []transactionEnd
}

type transactionEnd struct {
	offset int64
	commit bool
}

type offsetOf struct {
	group string
	group.TopicPartition
}

// CommitIn keeps offsets if the transaction of a producer commits. It returns when
// they are on every in-sync replica.
func (c *Coordinator) CommitIn(ctx context.Context, who Committer, in InTransaction,
	offsets map[group.TopicPartition]group.Commit,
) error {
	s, err := c.shardOf(ctx, who.Group)
	if err != nil {
		return err
	}
	s.readMarkers() // so that these offsets don't replace those of a transaction that has ended
	claim := who.claim()
	claim.Partitions = slices.Collect(maps.Keys(offsets))
	e, err := s.mayPromise(ctx, who.Group, who.Generation < 0, &claim, in)
	if err != nil {
		return err
	}
	if offsets, err = s.identified(offsets); err != nil || len(offsets) == 0 {
		s.mu.Unlock()
		return err
	}
	s.setKnownPartitions(e, offsets)
	c.setAsOf(offsets)
	order := slices.SortedFunc(maps.Keys(offsets), group.TopicPartition.Compare)
	var at int64
	s.skipMarkers()
	pending, err := s.WriteIn(in.Transaction, in.ProducerID, in.Epoch, func(b *record.Builder, now int64) {
		at = now
		for _, tp := range order {
			o := offsets[tp]
			o.At = now
			b.Append(now, group.OffsetKey(who.Group, tp), o.Value(), nil)
		}
	})
	if err != nil {
		s.mu.Unlock()
		return err
	}
	p := s.promisedBy(in.ProducerID)
	p.writing++
	e.writes++
	for _, tp := range order { // from now on: nobody else may acknowledge the same
		e.promised[tp]++
	}
	s.mu.Unlock()
	done, err := s.Await(pending)
	s.mu.Lock()
	defer s.mu.Unlock()
	e.wrote()
	for _, tp := range order {
		e.release(tp)
	}
	if err == nil {
		for i, tp := range order {
			kept := group.Kept{Commit: offsets[tp], Place: done.Offset + int64(i), Since: c.steady()}
			kept.At = at
			s.promise(p, offsetOf{who.Group, tp}, kept)
		}
	}
	p.writing--
	for _, end := range p.ends {
		s.settle(p, end)
	}
	if p.writing == 0 {
		p.ends = nil
	}
	s.forgetKept(in.ProducerID)
	e.stir()
	return err
}

// release takes one of those who have promised an offset away.
func (e *entry) release(tp group.TopicPartition) {
	if e.promised[tp]--; e.promised[tp] <= 0 {
		delete(e.promised, tp)
	}
}

// mayPromise waits until what a commit asks about is decided, and returns the group
// with mu held, or an error without.
func (s *shard) mayPromise(ctx context.Context, id string, create bool, claim *group.Claim, in InTransaction) (*entry, error) {
	for {
		s.mu.Lock()
		e, err := s.entry(id, create)
		if err != nil {
			s.mu.Unlock()
			return nil, commitError(err)
		}
		err = e.g.MayCommit(s.c.steady(), claim)
		wait := false
		for tp, from := range in.From {
			at := int64(-1)
			if k, ok := s.committed(e, tp); ok {
				at = k.Offset
			}
			others := e.promised[tp]
			if p := s.undecided[in.ProducerID]; p != nil {
				if _, own := p.offsets[offsetOf{id, tp}]; own { // of an attempt whose answer was lost
					others--
				}
			}
			wait = wait || others > 0
			if err == nil && in.acknowledged(tp, at) && !wait {
				err = fmt.Errorf("%w: %s/%d is committed up to offset %d, but the records begin at %d",
					ErrAcknowledged, tp.Topic, tp.Partition, at, from)
			}
		}
		if err == nil && !wait {
			return e, nil
		}
		changed := e.watch()
		s.mu.Unlock()
		if !wait {
			return nil, err
		}
		if _, err := s.Wait(ctx, changed, nil); err != nil {
			return nil, err
		}
	}
}

func (s *shard) promisedBy(producer int64) *promised {
	p := s.undecided[producer]
	if p == nil {
		p = &promised{offsets: map[offsetOf]group.Kept{}}
		s.undecided[producer] = p
	}
	return p
}

// promise notes an offset that counts if its transaction commits. Called with mu
// held.
func (s *shard) promise(p *promised, of offsetOf, k group.Kept) {
	if _, again := p.offsets[of]; !again {
		if e := s.groups[of.group]; e != nil {
			e.promised[of.TopicPartition]++
		}
	}
	p.offsets[of] = k
}

// Ended applies the markers that are committed in partition p of Topic, so that they
// take effect before their transactions complete. It may be called again. The outcome
// is read from the log, where it can differ from that of a late or repeated marker.
func (c *Coordinator) Ended(p int32, _ int64, _ bool, _ int64) {
	if s, err := c.shards.Get(c.shards.Context(), p); err == nil { // else they are read when it has loaded
		s.readMarkers()
	}
}

// decide has what a producer has committed before a marker count, or forgets it.
// Called with mu held.
func (s *shard) decide(producer int64, commit bool, at int64) {
	p := s.undecided[producer]
	if p == nil {
		return
	}
	end := transactionEnd{at, commit}
	if p.writing > 0 {
		p.ends = append(p.ends, end)
	}
	s.settle(p, end)
}

// settle commits or discards the offsets that precede a marker. Called with mu held.
func (s *shard) settle(p *promised, end transactionEnd) {
	for of, kept := range p.offsets {
		if kept.Place > end.offset {
			continue // of the next transaction
		}
		s.renounce(p, of)
		e := s.groups[of.group]
		if e == nil {
			continue
		}
		if old, ok := e.offsets[of.TopicPartition]; end.commit && (!ok || old.Place < kept.Place) {
			e.offsets[of.TopicPartition] = kept
			s.prune.due = s.prune.due || s.orphaned(&kept)
		}
		e.stir()
	}
}

// renounce takes an offset out of what was promised.
func (s *shard) renounce(p *promised, of offsetOf) {
	delete(p.offsets, of)
	if e := s.groups[of.group]; e != nil {
		e.release(of.TopicPartition)
	}
}

// overruled: a tombstone at a place holds against what was promised before it.
func (s *shard) overruled(id string, tp group.TopicPartition, place int64) {
	of := offsetOf{id, tp}
	for producer, p := range s.undecided {
		if kept, ok := p.offsets[of]; ok && kept.Place < place {
			s.renounce(p, of)
			s.forgetKept(producer)
		}
	}
}

// forgetKept forgets a producer of which nothing is undecided.
func (s *shard) forgetKept(producer int64) {
	if p := s.undecided[producer]; p != nil && p.writing == 0 && len(p.offsets) == 0 {
		delete(s.undecided, producer)
	}
}

// Undecided are the partitions of which open transactions have committed offsets
// of a group.
func (c *Coordinator) Undecided(ctx context.Context, id string) (map[group.TopicPartition]bool, error) {
	s, err := c.shardOf(ctx, id)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	list := map[group.TopicPartition]bool{}
	if e := s.groups[id]; e != nil {
		for tp := range e.promised {
			list[tp] = true
		}
	}
	return list, nil
}

// transactional takes a batch of a transaction from the log.
func (r *replayed) transactional(h *record.Header, rec *record.Record, e *group.Entry) {
	r.group(e.Group)
	r.s.promise(r.s.promisedBy(h.ProducerID), offsetOf{e.Group, e.Partition}, group.Kept{
		Commit: *e.Commit, Place: rec.Offset, Since: r.since(e.Commit.At),
	})
}
