package group_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/group"
)

// machine is a Group or a ConsumerGroup.
type machine interface {
	Step(now int64, ev group.Event) []group.Effect
	MayCommit(now int64, c *group.Claim) error
	Deadline() int64
	Describe() *group.Metadata
}

type failer interface {
	Fatalf(format string, args ...any)
}

// write is a log write in flight, and the machine that requested it.
type write struct {
	group.Store
	of machine
}

// mixedWorld runs one group as its coordinator does, with a compacted log whose writes complete on demand.
type mixedWorld struct {
	t        failer
	topics   topics
	cfg      group.Config
	g        machine
	now      int64
	token    group.Token
	waiting  map[group.Token]func(*group.Reply)
	writes   []write // oldest first
	log      []group.LogRecord
	history  []group.LogRecord // the log without compaction
	assignor string            // of all classic clients
	clients  []*client
	ids      int
}

func newMixedWorld(t failer, assignor string) *mixedWorld {
	w := &mixedWorld{t: t, cfg: group.Config{InitialDelay: -1}, now: 1, assignor: assignor, waiting: map[group.Token]func(*group.Reply){}}
	w.topics.set("t", 4)
	w.topics.set("u", 1)
	w.g = group.New("g", w.cfg)
	return w
}

// expect returns the token of a new request, whose reply goes to handle.
func (w *mixedWorld) expect(handle func(*group.Reply)) group.Token {
	w.token++
	w.waiting[w.token] = handle
	return w.token
}

func (w *mixedWorld) step(ev group.Event) {
	beat, isBeat := ev.(group.ConsumerHeartbeat)
	if g, classic := w.g.(*group.Group); classic && isBeat && beat.Epoch == 0 {
		next, replies, err := g.Upgrade(w.now, &beat, &w.topics)
		if err != nil {
			w.apply([]group.Effect{group.Reply{Token: beat.Token, Err: err}})
			return
		}
		w.apply(replies)
		w.g = next
	}
	join, isJoin := ev.(group.Join)
	if g, consumer := w.g.(*group.ConsumerGroup); consumer && isJoin && join.MemberID == "" && g.Idle() {
		w.log, w.g = nil, group.New("g", w.cfg)
	}
	w.apply(w.g.Step(w.now, ev))
}

func (w *mixedWorld) apply(effects []group.Effect) {
	for _, e := range slices.Clone(effects) {
		switch e := e.(type) {
		case group.Store:
			w.writes = append(w.writes, write{e, w.g})
		case group.Reply:
			if handle := w.waiting[e.Token]; handle != nil {
				delete(w.waiting, e.Token)
				handle(&e)
			}
		case group.Assign:
			w.step(group.Led{Generation: e.Generation, Assignments: w.share(e.Protocol, e.Members)})
		}
	}
	if g, consumer := w.g.(*group.ConsumerGroup); consumer {
		if next, effects := g.Downgrade(w.now); next != nil {
			w.g = next
			w.apply(effects)
		}
	}
}

func (w *mixedWorld) share(protocol string, members []group.Joined) map[string][]byte {
	return group.Share(protocol, members, func(topic string) int32 { return w.topics.all[topic].Partitions })
}

var errNotWritten = errors.New("not written")

// finishWrite completes the oldest write in flight. One that reports an error may still reach the log.
func (w *mixedWorld) finishWrite(reachesLog bool, err error) {
	if len(w.writes) == 0 {
		return
	}
	x := w.writes[0]
	w.writes = w.writes[1:]
	if reachesLog {
		w.append(x.Store)
	}
	effects := x.of.Step(w.now, group.Stored{Seq: x.Seq, Err: err})
	if x.of != w.g {
		effects = slices.DeleteFunc(effects, func(e group.Effect) bool { _, reply := e.(group.Reply); return !reply })
	}
	w.apply(effects)
}

func (w *mixedWorld) finishWrites() {
	for len(w.writes) > 0 {
		w.finishWrite(true, nil)
	}
}

func (w *mixedWorld) append(s group.Store) {
	records := s.Records
	if s.Metadata != nil {
		records = append([]group.LogRecord{{Key: s.Metadata.Key(), Value: s.Metadata.Value()}}, records...)
	}
	w.history = append(w.history, records...)
	for _, r := range records {
		w.log = slices.DeleteFunc(w.log, func(old group.LogRecord) bool { return string(old.Key) == string(r.Key) })
		if r.Value != nil {
			w.log = append(w.log, r)
		}
	}
}

func isTombstone(r group.LogRecord) bool { return r.Value == nil }

// restored returns the group that a new coordinator would load.
func (w *mixedWorld) restored() machine {
	var classic *group.Metadata
	var consumer []group.LogRecord
	for _, r := range w.log {
		if e, _, _ := group.Parse(r.Key, r.Value); e.Consumer == nil {
			classic = e.Metadata
		} else {
			consumer = append(consumer, r)
		}
	}
	switch l := replay(consumer); {
	case classic != nil && (l.Alive() || len(consumer) > 0 && !slices.ContainsFunc(consumer, isTombstone)):
		w.t.Fatalf("the log has a classic group and %d records of a consumer group", len(consumer))
	case classic != nil:
		return group.Restore(w.now, classic, w.cfg)
	case l.Alive():
		return group.RestoreConsumerGroup(w.now, "g", l, w.cfg, &w.topics)
	}
	return group.New("g", w.cfg)
}

// failover starts a new coordinator, whose log includes the first of the writes in flight.
func (w *mixedWorld) failover(written int) {
	for _, x := range w.writes[:written] {
		w.append(x.Store)
	}
	w.writes, w.g = nil, w.restored()
	for _, token := range slices.Sorted(maps.Keys(w.waiting)) {
		w.waiting[token](&group.Reply{Err: errNotWritten})
	}
	clear(w.waiting)
}

// The kinds of clients.
const (
	viaClassic  = "classic"
	viaConsumer = "consumer"
	viaHTTP     = "http"
)

// client is a simulated consumer. It reads its partitions until it revokes them itself.
type client struct {
	kind, id, instance string
	names              []string
	generation         int32
	reads, told        []group.TopicPartition
	busy               bool         // a request is in flight
	joined             *group.Reply // of a classic client that must sync
	stable             bool         // a classic client has synced, and need not rejoin
	isNew              bool         // an HTTP client has not polled yet
	// zombie is set when the group has removed or fenced the client, which may not know it yet.
	zombie bool
}

func (w *mixedWorld) start(kind, instance string, names ...string) *client {
	c := &client{kind: kind, instance: instance, names: names, isNew: true}
	switch w.ids++; kind {
	case viaHTTP:
		c.id = fmt.Sprintf("http.%08x-0000-4000-8000-000000000000", w.ids)
	case viaConsumer:
		c.id = fmt.Sprint("m", w.ids)
	}
	w.clients = append(w.clients, c)
	return c
}

// crash ends a client without telling the group.
func (w *mixedWorld) crash(c *client) {
	w.clients = slices.DeleteFunc(w.clients, func(other *client) bool { return other == c })
}

func (w *mixedWorld) leave(c *client) {
	w.crash(c)
	token := w.expect(func(*group.Reply) {})
	if c.kind == viaConsumer {
		w.step(group.ConsumerHeartbeat{Token: token, MemberID: c.id, Epoch: group.LeaveEpoch})
	} else {
		w.step(group.Leave{Token: token, MemberID: c.id})
	}
}

// restart replaces a static client with a process of any kind.
func (w *mixedWorld) restart(c *client, kind string) *client {
	w.crash(c)
	if c.kind == viaConsumer {
		w.step(group.ConsumerHeartbeat{
			Token: w.expect(func(*group.Reply) {}), MemberID: c.id, Instance: c.instance, Epoch: group.LeaveStaticEpoch,
		})
	}
	return w.start(kind, c.instance, c.names...)
}

// revoke stops reading the partitions that are not in the latest assignment.
func (c *client) revoke() {
	c.reads = slices.DeleteFunc(c.reads, func(tp group.TopicPartition) bool { return !slices.Contains(c.told, tp) })
}

func (c *client) lose() { c.reads, c.told, c.zombie = nil, nil, false }

func (c *client) take(assigned []group.TopicPartition) {
	c.told = assigned
	c.reads = slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(c.reads, assigned)), group.TopicPartition.Compare))
}

// request sends the client's next request, unless one is in flight.
func (w *mixedWorld) request(c *client) {
	if c.busy {
		return
	}
	c.busy = true
	expect := func(handle func(*group.Reply)) group.Token {
		return w.expect(func(r *group.Reply) {
			c.busy = false
			if errors.Is(r.Err, group.ErrInconsistentProtocol) || errors.Is(r.Err, group.ErrUnknownGroup) {
				w.t.Fatalf("%s client %s gets the fatal error %v", c.kind, c.id, r.Err)
			}
			if c.kind != viaHTTP && slices.ContainsFunc(fencing, func(err error) bool { return errors.Is(r.Err, err) }) {
				c.lose()
				c.generation = 0
			}
			handle(r)
		})
	}
	switch {
	case c.kind == viaHTTP:
		w.step(w.poll(c, expect))
	case c.kind == viaConsumer:
		w.step(w.beat(c, expect))
	case c.joined != nil:
		w.step(w.sync(c, expect))
	case !c.stable:
		w.step(w.join(c, expect))
	default:
		token := expect(func(r *group.Reply) { c.stable = r.Err == nil })
		w.step(group.Heartbeat{Token: token, MemberID: c.id, Instance: c.instance, Generation: c.generation})
	}
}

var fencing = []error{group.ErrUnknownMember, group.ErrIllegalGeneration, group.ErrFencedEpoch, group.ErrFencedInstance}

const classicSession, rebalanceTimeout = 10 * time.Second, 20 * time.Second

type expecter func(func(*group.Reply)) group.Token

func (w *mixedWorld) poll(c *client, expect expecter) group.Event {
	c.lose()
	e := group.Attend{MemberID: c.id, New: c.isNew, Instance: c.instance, Session: classicSession, Topics: c.names}
	c.isNew = false
	e.Token = expect(func(r *group.Reply) {
		c.isNew = errors.Is(r.Err, group.ErrFencedInstance) // by its predecessor, which a failover brought back
		if r.Err == nil {
			c.generation = r.Generation
			c.take(w.parse(r.Assignment))
		}
	})
	return e
}

func (w *mixedWorld) parse(assignment []byte) []group.TopicPartition {
	list, err := group.ParseAssignment(assignment)
	if err != nil {
		w.t.Fatalf("%v", err)
	}
	return list
}

func (w *mixedWorld) beat(c *client, expect expecter) group.Event {
	e := group.ConsumerHeartbeat{MemberID: c.id, Instance: c.instance, Epoch: c.generation, Rebalance: rebalanceTimeout, Names: c.names, Said: true}
	for _, tp := range c.reads {
		e.Owned = append(e.Owned, group.PartitionID{Topic: w.topics.all[tp.Topic].ID, Partition: tp.Partition})
	}
	e.Token = expect(func(r *group.Reply) {
		if r.Err != nil {
			return
		}
		var assigned []group.TopicPartition
		for _, p := range r.Beat.Assigned {
			assigned = append(assigned, group.TopicPartition{Topic: w.topics.name(p.Topic), Partition: p.Partition})
		}
		c.generation = r.Generation
		c.take(assigned)
	})
	return e
}

func (w *mixedWorld) join(c *client, expect expecter) group.Event {
	if w.assignor != "cooperative-sticky" || c.zombie {
		c.lose()
	}
	c.told = slices.DeleteFunc(c.told, func(tp group.TopicPartition) bool { return !slices.Contains(c.names, tp.Topic) })
	c.revoke()
	sub := kmsg.ConsumerMemberMetadata{Version: 2, Topics: c.names, Generation: c.generation}
	for _, tp := range c.reads {
		sub.OwnedPartitions = append(sub.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition{Topic: tp.Topic, Partitions: []int32{tp.Partition}})
	}
	w.ids++
	e := group.Join{
		MemberID: c.id, NewID: fmt.Sprint("m", w.ids), Instance: c.instance, Session: classicSession, Rebalance: rebalanceTimeout,
		ProtocolType: "consumer", Protocols: []group.Protocol{{Name: w.assignor, Metadata: sub.AppendTo(nil)}}, RequireKnown: true,
	}
	e.Token = expect(func(r *group.Reply) {
		switch {
		case r.Err == nil:
			c.id, c.generation, c.joined = r.MemberID, r.Generation, r
		case errors.Is(r.Err, group.ErrRebalance):
			w.t.Fatalf("the join of %s gets %v, which several clients do not retry", c.id, r.Err)
		case errors.Is(r.Err, group.ErrMemberIDRequired):
			c.id = r.MemberID
		case errors.Is(r.Err, group.ErrUnknownMember), errors.Is(r.Err, group.ErrFencedInstance):
			c.id = ""
		}
	})
	return e
}

func (w *mixedWorld) sync(c *client, expect expecter) group.Event {
	e := group.Sync{MemberID: c.id, Instance: c.instance, Generation: c.generation, ProtocolType: "consumer", Protocol: c.joined.Protocol}
	e.Assignments = w.share(c.joined.Protocol, c.joined.Members)
	c.joined = nil
	e.Token = expect(func(r *group.Reply) {
		if r.Err == nil {
			c.take(w.parse(r.Assignment))
			c.stable = len(c.reads) == len(c.told) // a cooperative client rejoins after it has revoked partitions
		}
	})
	return e
}

func (w *mixedWorld) mayCommit(c *client) error {
	return w.g.MayCommit(w.now, &group.Claim{MemberID: c.id, Generation: c.generation, Partitions: c.reads, Transactional: true})
}

// check verifies that no two members read the same partition.
func (w *mixedWorld) check() {
	members := w.g.Describe().Members
	readers := map[group.TopicPartition]string{}
	for _, c := range w.clients {
		// A classic group fences a static member that misses a rebalance, but keeps it.
		removed := !slices.ContainsFunc(members, func(m group.Member) bool { return m.ID == c.id })
		if len(c.reads) > 0 && (removed || c.instance != "" && w.mayCommit(c) != nil) {
			c.zombie = true
		}
		if c.zombie {
			continue
		}
		for _, tp := range c.reads {
			if other, taken := readers[tp]; taken {
				w.t.Fatalf("%s and %s both read %v", other, c.id, tp)
			}
			readers[tp] = c.id
		}
	}
}

// run lets each client send one request per second.
func (w *mixedWorld) run(seconds int) {
	for range seconds {
		w.now += 1000
		if at := w.g.Deadline(); at > 0 && at <= w.now {
			w.step(group.Tick{})
		}
		for _, c := range w.clients {
			c.revoke()
			w.request(c)
			w.finishWrites()
			w.check()
		}
	}
}

// checkSettled verifies that the group is stable, has the protocol that its clients call for, has a reader for
// each subscribed partition, and equals the group in its log.
func (w *mixedWorld) checkSettled() {
	md := w.g.Describe()
	consumer := slices.ContainsFunc(w.clients, func(c *client) bool { return c.kind == viaConsumer })
	if md.State != group.Stable || len(md.Members) != len(w.clients) || (md.Consumer != nil) != consumer {
		w.t.Fatalf("with %d clients (consumer protocol: %v), the group is\n%s", len(w.clients), consumer, summary(md))
	}
	unread := map[group.TopicPartition]bool{}
	for _, c := range w.clients {
		for _, name := range c.names {
			for p := range w.topics.all[name].Partitions {
				unread[group.TopicPartition{Topic: name, Partition: p}] = true
			}
		}
	}
	for _, c := range w.clients {
		for _, tp := range c.reads {
			if err := w.mayCommit(c); err != nil || !unread[tp] || !slices.Contains(c.names, tp.Topic) {
				w.t.Fatalf("%s reads %v, and its commit gets %v, in\n%s", c.id, tp, err, summary(md))
			}
			delete(unread, tp)
		}
	}
	if len(unread) > 0 {
		w.t.Fatalf("no member reads %v in\n%s", unread, summary(md))
	}
	if stored := summary(w.restored().Describe()); stored != summary(md) {
		w.t.Fatalf("the group is\n%s\nbut its log has\n%s", summary(md), stored)
	}
}

func summary(md *group.Metadata) string {
	s := fmt.Sprint(md.State, md.Generation, md.Protocol, md.Leader, md.Consumer)
	for _, m := range md.Members {
		s += fmt.Sprintf("\n%s %s %s %x %+v", m.ID, m.Instance, m.Session, m.Assignment, m.Consumer)
	}
	return s
}
