package coordinator

import (
	"fmt"
	"maps"
	"sync"

	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/internal/domain"
	shards "github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/record"
)

// shard holds the groups of one partition of __consumer_offsets while this node leads it in one leader epoch.
type shard struct {
	*shards.Log
	c *Coordinator

	mu     sync.Mutex
	groups map[string]*entry
	// active holds the groups that were used since the last Tick, so that it costs nothing for the others.
	active map[*entry]struct{}
	// timed holds the deadlines of the groups that only wait for one. None is before due.
	timed  map[*entry]int64
	due    int64
	acking map[acker]chan struct{} // HTTP members whose ack is being committed; closed when that ends
	tokens group.Token
	prune  pruning

	undecided undecided
	markers   markerReader
}

// entry holds one group, its committed offsets, and the requests that wait for a reply from the group.
type entry struct {
	g       machine
	offsets map[group.TopicPartition]group.Kept
	waiting map[group.Token]chan group.Reply
	writes  int                          // number of the group's log writes in flight
	commits map[group.TopicPartition]int // number of offset commits in flight, per partition
	// promised counts, per partition, the open transactions that include an offset commit of this group.
	promised map[group.TopicPartition]int

	bytes       int64 // as last added to the shard's estimate
	storeFailed bool  // the last write of the group's state failed

	settled chan struct{} // closed when no log write is in flight; nil if no caller is waiting
	changed chan struct{} // closed when the group changes; nil if no caller is watching
	stood   standing
	// rebalances counts the group's rebalances since this node loaded it, for metrics.
	rebalances uint64
	counted    int32 // the last generation that is included in rebalances
	// shared holds each topic's partition count as of the assignment for generation sharedIn. It is used to detect new
	// partitions when the group's leader is an HTTP member, for which the coordinator computes the assignment.
	shared   map[string]int32
	sharedIn int32
}

func newShard(c *Coordinator, l *shards.Log) *shard {
	return &shard{
		Log: l, c: c, groups: map[string]*entry{}, active: map[*entry]struct{}{}, prune: pruning{due: true},
		acking: map[acker]chan struct{}{}, undecided: undecided{}, timed: map[*entry]int64{},
	}
}

// Settle implements shards.State. It waits until the current holder of s.mu, if any, has released it.
func (s *shard) Settle() {
	s.mu.Lock()
	defer s.mu.Unlock()
}

// entry returns the group with the given id. If the group does not exist and create is set, it creates the
// group. The caller holds s.mu.
func (s *shard) entry(id string, create bool) (*entry, error) {
	e := s.groups[id]
	switch {
	case e != nil:
		s.active[e] = struct{}{}
		return e, nil
	case !create:
		return nil, fmt.Errorf("%w: %q", group.ErrUnknownGroup, id)
	case len(s.groups) >= s.c.o.MaxGroups:
		return nil, fmt.Errorf("%w: the limit of %d groups is reached", ErrUnavailable, len(s.groups))
	}
	if err := s.c.checkNewName(id); err != nil {
		return nil, err
	}
	if err := s.c.checkRoom(); err != nil {
		return nil, err
	}
	e = newEntry(group.New(id, s.c.o.Group))
	s.groups[id] = e
	s.activate(e)
	return e, nil
}

// checkRoom rejects a new group at Options.MaxBytes, except during the restore of a cluster,
// which may bring the groups of several nodes to one.
func (c *Coordinator) checkRoom() error {
	if c.o.IsRestoring != nil && c.o.IsRestoring(domain.TopicID{}) {
		return nil
	}
	return domain.CheckClientState(c.o.Logger, "consumer groups", c.Bytes(), c.o.MaxBytes)
}

// The memory of a group without its id, and of each offset and member.
const groupBytes, offsetBytes, memberBytes = 2048, 200, 512

// activate updates the estimate of a group's memory, and makes Tick visit the group.
// It ignores a group that has been removed. The caller holds s.mu.
func (s *shard) activate(e *entry) {
	if s.groups[e.g.ID()] != e {
		return
	}
	s.active[e] = struct{}{}
	bytes := int64(groupBytes + len(e.g.ID()) + offsetBytes*len(e.offsets) + memberBytes*e.g.Size())
	s.AddBytes(bytes - e.bytes)
	e.bytes = bytes
}

// remove deletes a group from memory. The caller holds s.mu.
func (s *shard) remove(e *entry) {
	delete(s.groups, e.g.ID())
	delete(s.active, e)
	delete(s.timed, e)
	s.AddBytes(-e.bytes)
}

// wrote records that one of the group's log writes has finished. The caller holds shard.mu.
func (e *entry) wrote() {
	if e.writes--; e.writes == 0 && e.settled != nil {
		close(e.settled)
		e.settled = nil
	}
}

// idle reports whether the group has no members, writes in flight, waiting requests or offsets in open transactions.
// Only an idle group may be removed, because a transaction that commits later must still find the group.
func (e *entry) idle() bool {
	return e.writes == 0 && len(e.promised) == 0 && len(e.waiting) == 0 && e.g.Idle()
}

// machine is the state machine of a group, for either the classic protocol or the consumer protocol (KIP-848).
type machine interface {
	ID() string
	Step(now int64, ev group.Event) []group.Effect
	Deadline() int64
	State() group.State
	Generation() int32
	Leader() string
	EmptySince() int64
	Idle() bool
	Size() int
	MayCommit(now int64, c *group.Claim) error
	MayFetch(c *group.Claim) error
	MayDeleteOffsets() error
	Subscribed(topic string) error
	Describe() *group.Metadata
	Keys() [][]byte
}

func newEntry(g machine) *entry {
	return &entry{
		g: g, counted: g.Generation(), offsets: map[group.TopicPartition]group.Kept{},
		waiting: map[group.Token]chan group.Reply{}, commits: map[group.TopicPartition]int{},
		promised: map[group.TopicPartition]int{},
	}
}

// Replay implements shards.State.
func (s *shard) Replay() shards.Replay {
	return &replayed{s: s, metadata: map[string]*group.Metadata{}, consumers: map[string]*group.ConsumerLog{}}
}

// replayed accumulates the groups while a shard's log is replayed. The shard serves no requests yet.
type replayed struct {
	s         *shard
	metadata  map[string]*group.Metadata
	consumers map[string]*group.ConsumerLog
	latest    int64 // highest plausible record timestamp so far, in Unix milliseconds
}

// since converts a wall clock time in the current record to the steady (monotonic) clock. The result is never
// earlier than the preceding records, even if the clock of the node that wrote this record was behind.
func (r *replayed) since(wall int64) int64 { return r.s.Opened.Steady(max(wall, r.latest)) }

// Batch implements shards.Replay.
func (r *replayed) Batch(b []byte, h *record.Header, reader *record.Reader) error {
	r.s.markers.next = h.NextOffset()
	if h.Control() {
		return r.s.applyMarker(b, h)
	}
	var rec record.Record
	for reader.Next(&rec) {
		if err := r.record(h, &rec); err != nil {
			return err
		}
	}
	return nil
}

func (r *replayed) record(h *record.Header, rec *record.Record) error {
	if opened := &r.s.Opened; rec.Timestamp <= opened.At+opened.Ahead { // ignore timestamps in the future
		r.latest = max(r.latest, rec.Timestamp)
	}
	e, ok, err := group.Parse(rec.Key, rec.Value)
	if err != nil || !ok {
		return err
	}
	if e.Consumer != nil {
		l := r.consumers[e.Group]
		if l == nil {
			l = &group.ConsumerLog{}
		}
		r.consumers[e.Group] = l
		l.Take(e.Consumer, r.since(rec.Timestamp))
		return nil
	}
	if !e.OfOffset {
		delete(r.metadata, e.Group)
		if e.Metadata != nil {
			e.Metadata.Changed = r.since(e.Metadata.Changed)
			r.metadata[e.Group] = e.Metadata
		}
		return nil
	}
	if e.Commit != nil && h.Transactional() {
		r.transactional(h, rec, &e)
		return nil
	}
	held := r.group(e.Group)
	if e.Commit == nil {
		delete(held.offsets, e.Partition)
		r.s.overruled(e.Group, e.Partition, rec.Offset)
	} else {
		held.offsets[e.Partition] = group.Kept{
			Commit: *e.Commit, Place: rec.Offset, Since: r.since(e.Commit.At),
		}
	}
	return nil
}

// group returns the entry for a group whose offsets are being replayed, and creates the entry if necessary.
func (r *replayed) group(id string) *entry {
	held := r.s.groups[id]
	if held == nil {
		held = newEntry(group.New(id, r.s.c.o.Group))
		r.s.groups[id] = held
	}
	return held
}

// Finish implements shards.Replay. It restores the groups, and drops those with neither stored state nor offsets.
func (r *replayed) Finish() {
	now := r.s.c.steady()
	put := func(id string, g machine) {
		if e := r.s.groups[id]; e != nil {
			e.g, e.counted = g, g.Generation()
		} else {
			r.s.groups[id] = newEntry(g)
		}
	}
	for id, md := range r.metadata {
		put(id, group.Restore(now, md, r.s.c.o.Group))
	}
	for id, l := range r.consumers {
		if !l.Alive() {
			delete(r.consumers, id)
			continue
		}
		put(id, group.RestoreConsumerGroup(now, id, l, r.s.c.o.Group, catalog{r.s.c.o.Topics}))
	}
	maps.DeleteFunc(r.s.groups, func(id string, e *entry) bool {
		return len(e.offsets) == 0 && len(e.promised) == 0 && r.metadata[id] == nil && r.consumers[id] == nil
	})
	for _, e := range r.s.groups {
		r.s.activate(e)
	}
	r.s.markers.enabled = true
	r.s.readMarkers() // apply the transaction markers that were committed during the replay
}
