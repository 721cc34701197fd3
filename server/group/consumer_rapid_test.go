package group_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/chroniklog/chronik/server/group"
)

// reader is a simulated consumer. It keeps reading its assigned partitions until it revokes them itself,
// even if the coordinator has removed it from the group.
type reader struct {
	id, instance string
	epoch        int32
	names        []string
	reads        map[group.PartitionID]bool
	told         map[group.PartitionID]bool
	full         bool // the next heartbeat includes all fields
	asked        group.Token
}

// crowd simulates one consumer group, its clients, and a coordinator log whose writes complete asynchronously.
type crowd struct {
	t       *rapid.T
	topics  topics
	g       *group.ConsumerGroup
	cfg     group.Config
	now     int64
	token   group.Token
	next    int // counter for generating member ids
	readers []*reader
	stores  []group.Store // log writes in flight, oldest first
	log     []group.LogRecord
}

func (c *crowd) draw(n int, what string) int { return rapid.IntRange(0, n-1).Draw(c.t, what) }

// step passes an event to the group and delivers the replies to the clients.
func (c *crowd) step(ev group.Event) {
	for _, e := range c.g.Step(c.now, ev) {
		switch e := e.(type) {
		case group.Store:
			c.stores = append(c.stores, e)
		case group.Reply:
			for _, r := range c.readers {
				if r.asked == e.Token {
					r.take(c.t, &e)
				}
			}
		}
	}
}

// take updates the simulated consumer with a heartbeat response.
func (r *reader) take(t *rapid.T, e *group.Reply) {
	r.asked = 0
	switch {
	case e.Err == nil:
		if e.Generation < r.epoch {
			t.Fatalf("%s was in epoch %d and is told %d", r.id, r.epoch, e.Generation)
		}
		if r.epoch = e.Generation; e.Beat.Told {
			r.told = make(map[group.PartitionID]bool)
			for _, p := range e.Beat.Assigned {
				r.told[p], r.reads[p] = true, true
			}
		}
		r.full = false
	case errors.Is(e.Err, group.ErrFencedEpoch), errors.Is(e.Err, group.ErrUnknownMember):
		r.epoch, r.reads, r.told = 0, map[group.PartitionID]bool{}, nil
	default: // the coordinator's log write failed, so resend all fields
		r.full = true
	}
}

// stop makes the consumer stop reading the partitions that are not in its latest assignment.
func (r *reader) stop() {
	for p := range r.reads {
		if !r.told[p] {
			delete(r.reads, p)
		}
	}
}

// beat sends a client's heartbeat. If its previous heartbeat still awaits a reply, the client never sees that reply.
func (c *crowd) beat(r *reader) {
	c.token++
	r.asked = c.token
	e := group.ConsumerHeartbeat{Token: c.token, MemberID: r.id, Epoch: r.epoch, Instance: r.instance, Rebalance: -1}
	if r.epoch == 0 || r.full || c.draw(2, "full") == 0 {
		e.Rebalance, e.Names, e.Said = 20_000_000_000, r.names, true
		for p := range r.reads {
			e.Owned = append(e.Owned, p)
		}
	}
	c.step(e)
}

// check verifies that no two current members read the same partition at the same time.
func (c *crowd) check() {
	by := make(map[group.PartitionID]string)
	md := c.g.Describe()
	for _, r := range c.readers {
		if !slices.ContainsFunc(md.Members, func(m group.Member) bool { return m.ID == r.id }) {
			continue // the consumer was removed from the group, and its next heartbeat will fail
		}
		for p := range r.reads {
			if by[p] != "" {
				c.t.Fatalf("%v is read by %s and %s", p, by[p], r.id)
			}
			by[p] = r.id
		}
	}
}

var wishes = [][]string{{"t"}, {"t", "u"}, {"u"}, {"t", "u", "v"}}

func (c *crowd) act() {
	if len(c.readers) == 0 || c.draw(8, "new") == 0 && len(c.readers) < 6 {
		c.next++
		r := &reader{id: fmt.Sprint("m", c.next), reads: map[group.PartitionID]bool{}}
		r.names = wishes[c.draw(len(wishes), "wish")]
		if c.draw(3, "static") == 0 {
			r.instance = fmt.Sprint("i", c.next)
		}
		c.readers = append(c.readers, r)
		return
	}
	i := c.draw(len(c.readers), "reader")
	r := c.readers[i]
	switch c.draw(14, "kind") {
	case 0: // the consumer leaves the group, or crashes without leaving
		if c.draw(2, "says so") == 0 && r.epoch > 0 {
			c.token++
			c.step(group.ConsumerHeartbeat{Token: c.token, MemberID: r.id, Epoch: group.LeaveEpoch, Instance: r.instance})
		}
		c.readers = slices.Delete(c.readers, i, i+1)
	case 1:
		if r.instance != "" && r.epoch > 0 { // a static member restarts
			c.token++
			c.step(group.ConsumerHeartbeat{
				Token: c.token, MemberID: r.id, Epoch: group.LeaveStaticEpoch, Instance: r.instance,
			})
			c.next++
			*r = reader{id: fmt.Sprint("m", c.next), instance: r.instance, names: r.names, reads: map[group.PartitionID]bool{}}
		}
	case 2:
		c.topics.set(rapid.SampledFrom([]string{"t", "u", "v"}).Draw(c.t, "topic"), int32(c.draw(6, "partitions")))
	case 3:
		c.now += rapid.Int64Range(1, 15_000).Draw(c.t, "ms")
		c.step(group.Tick{})
	case 4:
		r.names, r.full = wishes[c.draw(len(wishes), "wish")], true
	case 5:
		if len(c.stores) > 0 { // the oldest log write in flight fails
			s := c.stores[0]
			c.stores = c.stores[1:]
			c.step(group.Stored{Seq: s.Seq, Err: errors.New("not written")})
		}
	case 6:
		c.failover()
	case 7, 8:
		r.stop()
	case 9, 10:
		c.write()
	default:
		c.beat(r)
	}
}

// write successfully completes the oldest log write in flight.
func (c *crowd) write() {
	if len(c.stores) > 0 {
		s := c.stores[0]
		c.stores = c.stores[1:]
		c.log = append(c.log, s.Records...)
		c.step(group.Stored{Seq: s.Seq})
	}
}

// failover starts a new coordinator, whose log includes some of the writes that were in flight.
func (c *crowd) failover() {
	for len(c.stores) > 0 && c.draw(2, "arrived") == 0 {
		c.log = append(c.log, c.stores[0].Records...)
		c.stores = c.stores[1:]
	}
	c.stores = nil
	for _, r := range c.readers {
		r.asked, r.full = 0, true
	}
	c.g = group.RestoreConsumerGroup(c.now, "g", replay(c.log), c.cfg, &c.topics)
}

// settle lets all consumers send heartbeats and completes all log writes, until the group stops changing.
func (c *crowd) settle() {
	for range 40 {
		for _, r := range c.readers {
			r.stop()
			c.beat(r)
			for len(c.stores) > 0 {
				c.write()
			}
			c.check()
		}
	}
	if c.g.State() != group.Stable {
		// A member that exited without leaving keeps its partitions until its session expires.
		c.now += 44_000
		for _, r := range c.readers {
			c.beat(r)
		}
		c.now += 2_000
		for range 10 {
			for _, r := range c.readers {
				r.stop()
				c.beat(r)
				for len(c.stores) > 0 {
					c.write()
				}
				c.check()
			}
		}
	}
}

// Under any sequence of membership changes, clock ticks, topic changes, write failures and failovers, two
// members never read the same partition at the same time. Once those events stop, the group becomes stable
// and every subscribed partition has a consumer.
func TestConsumerGroupProperties(t *testing.T) { rapid.Check(t, consumerProperties) }

// FuzzConsumerGroup lets the fuzzer choose the sequence of events.
func FuzzConsumerGroup(f *testing.F) { f.Fuzz(rapid.MakeFuzz(consumerProperties)) }

func consumerProperties(t *rapid.T) {
	c := &crowd{t: t}
	c.topics.set("t", 4)
	c.topics.set("u", 1)
	c.g = group.NewConsumerGroup("g", c.cfg, &c.topics)
	for range rapid.IntRange(1, 150).Draw(t, "steps") {
		c.act()
		c.check()
	}
	if len(c.readers) == 0 {
		return
	}
	c.now += 60_000 // let the sessions of crashed members expire
	c.settle()
	if c.g.State() != group.Stable {
		t.Fatalf("the group is %s", c.g.State())
	}
	wanted, read := 0, 0
	for _, topic := range c.topics.all {
		if slices.ContainsFunc(c.readers, func(r *reader) bool { return slices.Contains(r.names, topic.Name) }) {
			wanted += int(topic.Partitions)
		}
	}
	for _, r := range c.readers {
		read += len(r.reads)
		for p := range r.reads {
			topic, _ := c.topics.TopicByID(p.Topic)
			if !slices.Contains(r.names, topic.Name) || p.Partition >= topic.Partitions {
				t.Fatalf("%s reads %v, of topic %q", r.id, p, topic.Name)
			}
		}
	}
	if read != wanted {
		t.Fatalf("%d of %d partitions are read", read, wanted)
	}
}

// A group that is restored from its log records equals the group that wrote them.
func TestConsumerGroupReplay(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := &crowd{t: t}
		c.topics.set("t", 4)
		c.g = group.NewConsumerGroup("g", c.cfg, &c.topics)
		for range rapid.IntRange(1, 80).Draw(t, "steps") {
			c.act()
		}
		for range 3 { // each Tick retries any log write that has failed
			c.step(group.Tick{})
			for len(c.stores) > 0 {
				c.write()
			}
		}
		again := group.RestoreConsumerGroup(c.now, "g", replay(c.log), c.cfg, &c.topics)
		want, got := c.g.Describe(), again.Describe()
		want.Changed, got.Changed = 0, 0
		if fmt.Sprintf("%+v", text(want)) != fmt.Sprintf("%+v", text(got)) {
			t.Fatalf("was\n%+v\nis\n%+v", text(want), text(got))
		}
	})
}

func text(md *group.Metadata) string {
	s := fmt.Sprint(md.State, md.Generation, md.Consumer.AssignmentEpoch, md.Protocol)
	for i := range md.Members {
		s += fmt.Sprintf("\n%s %s %+v", md.Members[i].ID, md.Members[i].Instance, *md.Members[i].Consumer)
	}
	return s
}

// consumerRecords returns the log records that a ConsumerGroup writes when two members join.
func consumerRecords() (list []group.LogRecord) {
	var all topics
	all.set("t", 2)
	g := group.NewConsumerGroup("g", group.Config{}, &all)
	for i, id := range []string{"a", "b"} {
		regex := "t.*"
		for _, e := range g.Step(1, group.ConsumerHeartbeat{
			Token: group.Token(i + 1), MemberID: id, Instance: "i" + id, Rack: "r", Rebalance: 1e9, Said: true,
			Names: []string{"t"}, Regex: &regex, Owned: []group.PartitionID{},
		}) {
			if s, ok := e.(group.Store); ok {
				list = append(list, s.Records...)
			}
		}
	}
	return list
}

// The write of the latest group epoch failed, but the write of that epoch's target assignment succeeded. A
// coordinator that restores this log must raise the group epoch to at least the assignment's epoch.
func TestConsumerGroupGoesPastItsAssignment(t *testing.T) {
	const groupKey, currentKey = 3, 8 // record types of the group epoch and a member's current assignment
	kind := func(r group.LogRecord) uint16 { return binary.BigEndian.Uint16(r.Key) }
	records, last := consumerRecords(), -1
	for i, r := range records {
		if kind(r) == groupKey {
			last = i
		}
	}
	gap := records[:last:last]
	for _, r := range records[last+1:] {
		if kind(r) != currentKey {
			gap = append(gap, r)
		}
	}
	var all topics
	all.set("t", 2)
	md := group.RestoreConsumerGroup(1, "g", replay(gap), group.Config{}, &all).Describe()
	if md.Generation <= md.Consumer.AssignmentEpoch {
		t.Errorf("epoch %d, and the assignment's is %d", md.Generation, md.Consumer.AssignmentEpoch)
	}
}
