package coordinator

import (
	"fmt"
	"maps"
	"sync"

	"github.com/chroniklog/chronik/server/group"
	shards "github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/record"
)

// shard is the groups of one partition in one leader epoch.
type shard struct {
	*shards.Log
	c *Coordinator

	mu     sync.Mutex
	groups map[string]*entry
	acking map[acker]chan struct{} // closed when the ack is committed
	tokens group.Token
	prune  pruning

	undecided undecided
	markers   markerReader
}

// entry is one group with its offsets and who waits for an answer.
type entry struct {
	g       machine
	offsets map[group.TopicPartition]group.Kept
	waiting map[group.Token]chan group.Reply
	writes  int                          // under way
	commits map[group.TopicPartition]int // offsets that are being written
	// promised counts the open transactions that have committed an offset.
	promised map[group.TopicPartition]int

	settled chan struct{} // closed when nothing is under way; nil: nobody waits
	changed chan struct{} // closed when the group is not what stood says; nil: nobody watches
	stood   standing
	// rebalances counts the generations that were begun here.
	rebalances uint64
	counted    int32 // the generation that rebalances has counted last
	// What was shared out in the generation sharedIn, by topic, where a hosted
	// member led.
	shared   map[string]int32
	sharedIn int32
}

func newShard(c *Coordinator, l *shards.Log) *shard {
	return &shard{
		Log: l, c: c, groups: map[string]*entry{}, prune: pruning{due: true},
		acking: map[acker]chan struct{}{}, undecided: undecided{},
	}
}

// Settle implements shards.State.
func (s *shard) Settle() {
	s.mu.Lock()
	defer s.mu.Unlock()
}

// entry finds a group; with create, one that does not exist is made. Called with
// mu held.
func (s *shard) entry(id string, create bool) (*entry, error) {
	e := s.groups[id]
	switch {
	case e != nil:
		return e, nil
	case !create:
		return nil, fmt.Errorf("%w: %q", group.ErrUnknownGroup, id)
	case len(s.groups) >= s.c.o.MaxGroups:
		return nil, fmt.Errorf("%w: the limit of %d groups is reached", ErrUnavailable, len(s.groups))
	}
	if err := s.c.checkNewName(id); err != nil {
		return nil, err
	}
	e = newEntry(group.New(id, s.c.o.Group))
	s.groups[id] = e
	return e, nil
}

// wrote counts a write that has ended. Called with mu held.
func (e *entry) wrote() {
	if e.writes--; e.writes == 0 && e.settled != nil {
		close(e.settled)
		e.settled = nil
	}
}

// idle: nothing is to come of what was begun. Only such a group may be forgotten,
// for what a transaction has committed has to find it when that commits.
func (e *entry) idle() bool {
	return e.writes == 0 && len(e.promised) == 0 && len(e.waiting) == 0 && e.g.Idle()
}

// machine is a group of either protocol.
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

// replayed is what a replay has found. Nobody else sees the shard yet.
type replayed struct {
	s         *shard
	metadata  map[string]*group.Metadata
	consumers map[string]*group.ConsumerLog
	latest    int64 // time of the log so far, by the wall clocks that wrote it
}

// since is when by the steady clock something became what the record at hand
// tells. It is no older than the records before it, whatever clock dated it.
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
	if opened := &r.s.Opened; rec.Timestamp <= opened.At+opened.Ahead { // else it says nothing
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

// group is the entry of a group that has offsets.
func (r *replayed) group(id string) *entry {
	held := r.s.groups[id]
	if held == nil {
		held = newEntry(group.New(id, r.s.c.o.Group))
		r.s.groups[id] = held
	}
	return held
}

// Finish makes the groups; one without members and offsets is none.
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
	r.s.markers.enabled = true
	r.s.readMarkers() // those that were committed during the replay
}
