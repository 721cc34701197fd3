package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/internal/base/wake"
)

// Attendance is the poll of a hosted member (package group) at its
// coordinator.
type Attendance struct {
	Group  string
	Attend group.Attend
	// Acks are what the member acknowledges, in the generation Generation. It
	// is committed before the member is seated.
	Acks       []Acked
	Generation int32
	// Wait is how long the member waits for its seat.
	Wait time.Duration
	// SkipsHistory is set if the member starts at the end or at a time where its seat has no offset. The seat then
	// has offset 0 for partitions that are newer than the group. A coordinator of an older release ignores it.
	SkipsHistory bool `json:",omitempty"`
}

// Acked is what a member acknowledges of a partition.
type Acked struct {
	group.TopicPartition
	From, Offset int64 // as in group.Next
	// TopicID is that of the topic; zero: of the one that has the name.
	TopicID [16]byte `json:",omitzero"`
	AsOf    int64    `json:",omitempty"` // as in group.Commit
}

// Seat is where a hosted member sits. Without an assignment it has none yet:
// attend again.
type Seat struct {
	Generation int32 // 0: not seated
	Leader     bool
	// Assigned are the partitions that the member reads, in order, with what
	// the group has committed of them; Offset -1 where that is nothing.
	Assigned []Assigned
	// LastCommitted is the partition in Assigned whose offset was committed most recently. It is
	// zero if there is none, and from an older coordinator.
	LastCommitted group.TopicPartition `json:",omitzero"`
	// Starts has an element for each of Assigned. Deleted records count as missed from that or the committed offset,
	// whichever is higher, unless it is UnknownStart. It is nil if the offsets suffice, and from an older coordinator.
	Starts []int64 `json:",omitempty"`
	// Rewound has the committed offsets that are beyond a rewind, for which Assigned has the first new record. AsOf is
	// the id of the latest rewind that Assigned reflects.
	Rewound []Assigned `json:",omitempty"`
	AsOf    int64      `json:",omitempty"`
}

// Assigned is a partition of a Seat.
type Assigned struct {
	group.TopicPartition
	Offset int64
	// TopicID is that of the topic whose offset it is, which may have been deleted
	// since; zero if that is not known.
	TopicID [16]byte `json:",omitzero"`
}

// Attend commits what a hosted member acknowledges, joins the group in its
// place where that is needed, and waits for its seat.
func (c *Coordinator) Attend(ctx context.Context, a Attendance) (Seat, error) {
	s, err := c.currentShardOf(ctx, a.Group)
	if err != nil {
		return Seat{}, err
	}
	if len(a.Acks) == 0 {
		return s.awaitSeat(ctx, &a)
	}
	if err := s.acknowledge(ctx, &a); err != nil {
		return Seat{}, err
	}
	seat, err := s.awaitSeat(ctx, &a)
	if err != nil { // it would say that the acks were rejected; the next attendance gets it
		return Seat{}, nil
	}
	return seat, nil
}

func (s *shard) awaitSeat(ctx context.Context, a *Attendance) (Seat, error) {
	wait := time.NewTimer(a.Wait)
	defer wait.Stop()
	release, err := s.resume(ctx, a.Group, s.startingTopics(a))
	if err != nil {
		return Seat{}, err
	}
	for first := true; ; first = false {
		seat, changed, err := s.attend(a.Group, &a.Attend)
		release()
		if !first && errors.Is(err, group.ErrUnknownMember) { // it has left during the wait; an older node expects no error
			return Seat{}, nil
		}
		if errors.Is(err, errRecreated) {
			if err = s.startRecreated(a.Group, seat.Assigned); err != nil {
				return Seat{}, err
			}
			a.Attend.New, a.Attend.Continued = false, true
			continue
		}
		if err == nil {
			err = s.startAssigned(a.Group, seat.Assigned, a.SkipsHistory)
			seat.Starts = s.seatStarts(a.Group, seat.Assigned)
		}
		if !errors.Is(err, group.ErrRebalance) {
			return seat, err
		}
		if ok, err := s.Wait(ctx, changed, wait.C); !ok {
			return Seat{}, err
		}
		a.Attend.New, a.Attend.Continued = false, true // it has been taken in
	}
}

// acknowledge commits what a member acknowledges. The acks of a member are
// taken one after another: what an ack is held against is committed then.
func (s *shard) acknowledge(ctx context.Context, a *Attendance) error {
	member := a.Attend.MemberID
	if err := s.lockAcks(ctx, a.Group, member); err != nil {
		return err
	}
	offsets := make(map[group.TopicPartition]group.Commit)
	s.mu.Lock()
	e := s.groups[a.Group]
	for i := range a.Acks {
		x := &a.Acks[i]
		at := int64(-1)
		if e != nil {
			if k, ok := s.committed(e, x.TopicPartition); ok {
				at = k.Offset
			}
		}
		if n := (group.Next{From: x.From, Offset: x.Offset}); n.Follows(at) {
			offsets[x.TopicPartition] = group.Commit{Offset: x.Offset, LeaderEpoch: -1, TopicID: x.TopicID, AsOf: x.AsOf}
		}
	}
	s.mu.Unlock()
	defer s.unlockAcks(a.Group, member)
	return s.c.Commit(ctx, Committer{Group: a.Group, MemberID: member, Generation: a.Generation}, offsets)
}

func (s *shard) unlockAcks(id, member string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := acker{id, member}
	close(s.acking[key])
	delete(s.acking, key)
}

// acker is a member whose ack is being committed.
type acker struct{ group, member string }

// lockAcks waits until no ack of the member is being committed, and notes that
// one is.
func (s *shard) lockAcks(ctx context.Context, id, member string) error {
	key := acker{id, member}
	for {
		s.mu.Lock()
		busy := s.acking[key]
		if busy == nil {
			s.acking[key] = make(chan struct{})
			s.mu.Unlock()
			return nil
		}
		s.mu.Unlock()
		if _, err := s.Wait(ctx, busy, nil); err != nil {
			return err
		}
	}
}

// attend tells the group that the member is there. With ErrRebalance comes what
// is closed when the group has changed.
func (s *shard) attend(id string, a *group.Attend) (Seat, <-chan struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, err := s.entry(id, !a.Continued)
	if errors.Is(err, group.ErrUnknownGroup) {
		err = group.ErrUnknownMember
	}
	if err != nil {
		return Seat{}, nil, err
	}
	if err := s.suit(e, *a); err != nil {
		return Seat{}, nil, err
	}
	s.reshare(e)
	r := s.tell(e, *a)
	if r.Err != nil {
		return Seat{}, e.watch(), r.Err
	}
	list, err := group.ParseAssignment(r.Assignment)
	if err != nil { // a Kafka member led and shared out what nobody can read
		return Seat{}, nil, fmt.Errorf("%w: %w", group.ErrInconsistentProtocol, err)
	}
	seat := Seat{Generation: r.Generation, Leader: e.g.Leader() == r.MemberID}
	seat.Assigned = slices.Grow(seat.Assigned, len(list))
	latest := int64(-1)
	for _, tp := range list {
		if e.promised[tp] > 0 { // else it would be given records that are done if the transaction commits
			return Seat{}, e.watch(), group.ErrRebalance
		}
		at := Assigned{TopicPartition: tp, Offset: -1}
		if k, ok := e.offsets[tp]; ok {
			at.Offset, at.TopicID = k.Offset, k.TopicID
			if k.Place > latest && !isStartMarker(&k.Commit) {
				seat.LastCommitted, latest = tp, k.Place
			}
		}
		seat.Assigned = append(seat.Assigned, at)
	}
	s.resumeSeat(e, &seat)
	if len(s.recreated(e, seat.Assigned)) > 0 {
		return seat, nil, errRecreated
	}
	return seat, nil, nil
}

// tell gives the group an attendance and returns the reply, which comes at
// once. Called with mu held.
func (s *shard) tell(e *entry, a group.Attend) group.Reply {
	s.tokens++
	a.Token = s.tokens
	answer := make(chan group.Reply, 1)
	e.waiting[a.Token] = answer
	s.apply(e, e.g.Step(s.c.steady(), a))
	return <-answer
}

// Watch waits until a hosted member's seat is not what it was in a generation,
// at most for wait, and keeps the member alive. It returns group.ErrRebalance
// when there is another seat to be had.
func (c *Coordinator) Watch(ctx context.Context, id string, h group.Heartbeat, wait time.Duration) error {
	s, err := c.shardOf(ctx, id)
	if err != nil {
		return err
	}
	s.mu.Lock()
	e, err := s.entry(id, false)
	if err != nil {
		s.mu.Unlock()
		return fmt.Errorf("%w: %w", group.ErrUnknownMember, err)
	}
	s.reshare(e)
	changed := e.watch()
	s.mu.Unlock()
	if _, err := c.Heartbeat(ctx, id, h); err != nil {
		return err
	}
	if ok, err := s.Wait(ctx, changed, time.After(wake.Align(c.o.Now(), wait))); !ok {
		return err
	}
	return group.ErrRebalance
}

// watch is closed when the group has another generation or state, or has
// written something. Called with mu held.
func (e *entry) watch() <-chan struct{} {
	if e.changed == nil {
		e.changed = make(chan struct{})
	}
	return e.changed
}

// notice wakes who watches if the group has changed. Called with mu held, after
// every step.
func (e *entry) notice(wrote bool) {
	now := standing{e.g.State(), e.g.Generation()}
	if wrote || now != e.stood {
		e.stir()
	}
	if now.generation > e.counted {
		e.rebalances++ // a group's first epoch is not 1
	}
	e.stood, e.counted = now, now.generation
}

// stir wakes who watches. Called with mu held.
func (e *entry) stir() {
	if e.changed != nil {
		close(e.changed)
		e.changed = nil
	}
}

// standing is what watchers of a group wait to see changed.
type standing struct {
	state      group.State
	generation int32
}

// share answers a group that a hosted member leads. Called with mu held.
func (s *shard) share(e *entry, a group.Assign) group.Led {
	counts := make(map[string]int32)
	assignments := group.Share(a.Protocol, a.Members, func(topic string) int32 {
		counts[topic] = s.partitions(topic)
		return counts[topic]
	})
	e.shared, e.sharedIn = counts, a.Generation
	return group.Led{Generation: a.Generation, Assignments: assignments}
}

// partitions is how many partitions of a topic clients can read.
func (s *shard) partitions(topic string) int32 {
	t, err := s.c.o.Topics.Topic(topic)
	if err != nil || t.Internal {
		return 0
	}
	return t.Partitions
}

// reshare has a group that a hosted member leads share out again when its
// topics have other partitions than were shared out: a Kafka leader looks for
// that itself. Called with mu held.
func (s *shard) reshare(e *entry) {
	if e.g.State() != group.Stable || !group.Hosted(e.g.Leader()) {
		return
	}
	if e.sharedIn != e.g.Generation() {
		e.shared, e.sharedIn = sharedOut(e.g.Describe()), e.g.Generation()
	}
	for topic, n := range e.shared {
		if s.partitions(topic) != n {
			s.apply(e, e.g.Step(s.c.steady(), group.Reshare{}))
			return
		}
	}
}

// sharedOut counts what a generation shares out, by topic. A coordinator that
// took over does not know what there was to be shared out.
func sharedOut(md *group.Metadata) map[string]int32 {
	counts := make(map[string]int32)
	for i := range md.Members {
		if sub, err := group.ParseSubscription(md.Members[i].Subscription); err == nil {
			for _, t := range sub.Topics {
				counts[t] += 0
			}
		}
		if list, err := group.ParseAssignment(md.Members[i].Assignment); err == nil {
			for _, tp := range list {
				counts[tp.Topic]++
			}
		}
	}
	return counts
}
