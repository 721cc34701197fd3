package group_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/group"
)

// A static group rolls to the consumer protocol and back, member by member, while an HTTP member stays.
func TestGroupRolls(t *testing.T) {
	for _, assignor := range []string{"range", "cooperative-sticky"} {
		t.Run(assignor, func(t *testing.T) {
			w := newMixedWorld(t, assignor)
			w.start(viaHTTP, "", "t")
			rolled := []*client{w.start(viaClassic, "a", "t"), w.start(viaClassic, "b", "t")}
			for _, kind := range []string{viaConsumer, viaClassic} {
				for i := range rolled {
					w.run(9) // shorter than any timeout
					w.checkSettled()
					rolled[i] = w.restart(rolled[i], kind)
				}
			}
			w.run(9)
			w.checkSettled()
		})
	}
}

// settledMix returns a stable group with a member of each kind.
func settledMix(t *testing.T) (w *mixedWorld, classic, http, consumer *client) {
	w = newMixedWorld(t, "range")
	classic, http = w.start(viaClassic, "i", "t"), w.start(viaHTTP, "", "t")
	w.run(9)
	consumer = w.start(viaConsumer, "", "t")
	w.run(9)
	w.checkSettled()
	return w, classic, http, consumer
}

// ask returns the reply to a request, which must not wait for other members.
func (w *mixedWorld) ask(request func(group.Token) group.Event) (reply *group.Reply) {
	w.step(request(w.expect(func(r *group.Reply) { reply = r })))
	w.finishWrites()
	if reply == nil {
		w.t.Fatalf("no reply")
	}
	return reply
}

func (w *mixedWorld) heartbeat(c *client) error {
	return w.ask(func(t group.Token) group.Event {
		return group.Heartbeat{Token: t, MemberID: c.id, Generation: c.generation}
	}).Err
}

func subscribing(topics ...string) []byte { return (&group.Subscription{Topics: topics}).Append(nil) }

func classicJoin(t group.Token, protocolType string, subscription []byte) group.Join {
	return group.Join{
		Token: t, NewID: "a", ClientID: "c", Host: "/h", Session: classicSession, Rebalance: rebalanceTimeout,
		ProtocolType: protocolType, Protocols: []group.Protocol{{Name: "range", Metadata: subscription}},
	}
}

func TestRejectedUpgradeChangesNothing(t *testing.T) {
	withUserData := (&kmsg.ConsumerMemberAssignment{UserData: []byte{1}}).AppendTo(nil)
	huge := subscribing(slices.Repeat([]string{strings.Repeat("t", 2000)}, 7000)...)
	for _, tt := range []struct {
		name, protocolType       string
		subscription, assignment []byte
		rebalancing              bool
		assignor                 string
		want                     error
		text                     string
	}{
		{"Kafka Connect", "connect", subscribing("t"), nil, false, "", group.ErrUnknownGroup, `protocol type is "connect"`},
		{"bad subscription", "consumer", []byte{0}, nil, false, "", group.ErrUnknownGroup, "subscription"},
		{"bad assignment", "consumer", subscribing("t"), []byte{0}, false, "", group.ErrUnknownGroup, "assignment"},
		{"custom assignor", "consumer", subscribing("t"), withUserData, false, "", group.ErrUnknownGroup, "custom assignor"},
		{"custom assignor, rebalancing", "consumer", subscribing("t"), withUserData, true, "", group.ErrUnknownGroup, "custom assignor"},
		{"too large", "consumer", huge, nil, false, "", group.ErrUnknownGroup, "limit"},
		{"bad heartbeat", "consumer", subscribing("t"), nil, false, "nonsense", group.ErrUnsupportedAssignor, "nonsense"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newMixedWorld(t, "range")
			join := classicJoin(1000, tt.protocolType, tt.subscription)
			w.step(join)
			w.step(group.Sync{Token: 1001, MemberID: "a", Generation: 1, Assignments: map[string][]byte{"a": tt.assignment}})
			w.finishWrites()
			if tt.rebalancing {
				join.MemberID = "a"
				w.step(join)
			}
			before := summary(w.g.Describe())
			err := w.ask(func(t group.Token) group.Event {
				return group.ConsumerHeartbeat{Token: t, MemberID: "b", Names: []string{"t"}, Assignor: &tt.assignor, Said: true}
			}).Err
			if !errors.Is(err, tt.want) || !strings.Contains(err.Error(), tt.text) {
				t.Errorf("got %v, want %v with %q", err, tt.want, tt.text)
			}
			if summary(w.g.Describe()) != before {
				t.Error("the group has changed")
			}
		})
	}
}

// librdkafka's cooperative-sticky assignor puts user data into every assignment.
func TestUpgradeAcceptsLibrdkafkasUserData(t *testing.T) {
	w := newMixedWorld(t, "cooperative-sticky")
	join := classicJoin(1000, "consumer", subscribing("t"))
	join.Protocols[0].Name = w.assignor
	w.step(join)
	assignment := (&kmsg.ConsumerMemberAssignment{UserData: []byte{1}}).AppendTo(nil)
	w.step(group.Sync{Token: 1001, MemberID: "a", Generation: 1, Assignments: map[string][]byte{"a": assignment}})
	w.finishWrites()
	w.request(w.start(viaConsumer, "", "t"))
	if md := w.g.Describe(); md.Consumer == nil || len(md.Members) != 2 {
		t.Error(summary(md))
	}
}

func TestMixedGroupRejects(t *testing.T) {
	w, classic, http, consumer := settledMix(t)
	const token = 1000
	join := func(change func(*group.Join)) group.Event {
		e := classicJoin(token, "consumer", subscribing("t"))
		change(&e)
		return e
	}
	attend := func(change func(*group.Attend)) group.Event {
		e := group.Attend{Token: token, MemberID: "http.ffffffff-0000-4000-8000-000000000000", Session: classicSession}
		change(&e)
		return e
	}
	epoch := classic.generation
	for name, tt := range map[string]struct {
		event group.Event
		want  error
	}{
		"protocol type":       {join(func(e *group.Join) { e.ProtocolType = "connect" }), group.ErrInconsistentProtocol},
		"no common assignor":  {join(func(e *group.Join) { e.Protocols[0].Name = "roundrobin" }), group.ErrInconsistentProtocol},
		"no assignor":         {join(func(e *group.Join) { e.Protocols = nil }), group.ErrInconsistentProtocol},
		"bad subscription":    {join(func(e *group.Join) { e.Protocols[0].Metadata = nil }), group.ErrInconsistentProtocol},
		"short session":       {join(func(e *group.Join) { e.Session = time.Second }), group.ErrInvalidSession},
		"join without id":     {join(func(e *group.Join) { e.RequireKnown = true }), group.ErrMemberIDRequired},
		"replaced instance":   {join(func(e *group.Join) { e.MemberID, e.Instance = "old", "i" }), group.ErrFencedInstance},
		"join as HTTP member": {join(func(e *group.Join) { e.MemberID = http.id }), group.ErrUnknownMember},
		"beat as HTTP member": {group.ConsumerHeartbeat{Token: token, MemberID: http.id}, group.ErrUnknownMember},
		"beat as classic":     {group.ConsumerHeartbeat{Token: token, MemberID: classic.id, Epoch: epoch}, group.ErrUnknownMember},
		"old generation":      {group.Heartbeat{Token: token, MemberID: classic.id, Generation: epoch - 1}, group.ErrIllegalGeneration},
		"not classic":         {group.Heartbeat{Token: token, MemberID: consumer.id, Generation: epoch}, group.ErrUnknownMember},
		"other assignor":      {group.Sync{Token: token, MemberID: classic.id, Generation: epoch, Protocol: "x"}, group.ErrInconsistentProtocol},
		"poll after leaving":  {attend(func(e *group.Attend) { e.Continued = true }), group.ErrUnknownMember},
		"poll of an old one":  {attend(func(e *group.Attend) { e.Instance = "i" }), group.ErrFencedInstance},
	} {
		var got error
		w.waiting[token] = func(r *group.Reply) { got = r.Err }
		w.step(tt.event)
		if !errors.Is(got, tt.want) || len(w.writes) > 0 {
			t.Errorf("%s: got %v and %d writes, want %v", name, got, len(w.writes), tt.want)
		}
	}
	// Only a Kafka client may commit in an older generation, and only what it has held since.
	for c, older := range map[*client]error{classic: nil, http: group.ErrIllegalGeneration} {
		for generation, want := range map[int32]error{0: group.ErrIllegalGeneration, epoch - 1: older, epoch: nil, epoch + 1: group.ErrIllegalGeneration} {
			if err := w.g.MayCommit(w.now, &group.Claim{MemberID: c.id, Generation: generation, Partitions: c.reads, Old: true}); !errors.Is(err, want) {
				t.Errorf("commit of %s in generation %d of %d: %v", c.id, generation, epoch, err)
			}
		}
	}
}

// Members that have not caught up with the group epoch can still commit what they have read.
func TestConversionsFenceNoMember(t *testing.T) {
	w := newMixedWorld(t, "range")
	members := []*client{w.start(viaClassic, "", "t"), w.start(viaHTTP, "", "t")}
	w.run(9)
	check := func(consumer bool) {
		t.Helper()
		w.finishWrites()
		if md := w.g.Describe(); (md.Consumer != nil) != consumer {
			t.Fatal(summary(md))
		}
		for _, c := range members {
			if commit, beat := w.mayCommit(c), w.heartbeat(c); commit != nil || !errors.Is(beat, group.ErrRebalance) {
				t.Errorf("%s: commit: %v; heartbeat: %v", c.id, commit, beat)
			}
		}
	}
	for range 2 {
		c := w.start(viaConsumer, "", "t")
		w.request(c)
		check(true)
		w.leave(c)
		check(false)
	}
	before := *members[1]
	w.run(9)
	w.checkSettled()
	if err := w.mayCommit(&before); !errors.Is(err, group.ErrIllegalGeneration) {
		t.Errorf("a commit from before the rebalance: %v", err)
	}
}

// The leader has taken partitions from a cooperative member, which has not revoked them yet.
func TestUpgradeWaitsForRevocations(t *testing.T) {
	w := newMixedWorld(t, "cooperative-sticky")
	first := w.start(viaClassic, "", "t")
	w.run(4)
	second := w.start(viaClassic, "", "t")
	for len(first.told) == 4 {
		w.request(second)
		w.request(first)
		w.finishWrites()
	}
	w.leave(second)
	consumer := w.start(viaConsumer, "", "t")
	for range 3 {
		w.request(consumer)
		w.finishWrites()
	}
	if len(first.reads) != 4 || len(consumer.reads) != 0 {
		t.Fatalf("the members read %v and %v", first.reads, consumer.reads)
	}
	w.run(9)
	w.checkSettled()
}

func TestHTTPMemberWaitsForItsPartitions(t *testing.T) {
	w := newMixedWorld(t, "range")
	w.start(viaConsumer, "", "t")
	w.run(2)
	http := w.start(viaHTTP, "", "t")
	for range 2 {
		w.request(http)
		w.finishWrites()
	}
	if http.generation != 0 {
		t.Errorf("generation %d with the partitions %v", http.generation, http.reads)
	}
	w.run(3)
	w.checkSettled()
}

func TestMixedGroupRecovers(t *testing.T) {
	for name, change := range map[string]func(w *mixedWorld, classic, consumer *client){
		"the last consumer expires": func(w *mixedWorld, _, consumer *client) { w.crash(consumer); w.run(45) },
		"a classic member expires":  func(w *mixedWorld, classic, _ *client) { w.crash(classic); w.run(10) },
		"added partitions":          func(w *mixedWorld, _, _ *client) { w.topics.set("t", 9) },
		"failover after a downgrade": func(w *mixedWorld, _, consumer *client) {
			w.leave(consumer)
			w.failover(2)
		},
		"failover before a downgrade is stored": func(w *mixedWorld, _, consumer *client) {
			w.leave(consumer)
			w.failover(1)
		},
		"a classic member sends only heartbeats": func(w *mixedWorld, classic, _ *client) {
			w.crash(classic)
			w.start(viaConsumer, "", "t")
			for range 22 {
				w.run(1)
				_ = w.heartbeat(classic) // fails once the member is removed
			}
			if err := w.heartbeat(classic); !errors.Is(err, group.ErrUnknownMember) {
				w.t.Fatalf("after its rebalance timeout: %v", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, classic, _, consumer := settledMix(t)
			change(w, classic, consumer)
			w.run(9)
			w.checkSettled()
		})
	}
}

// The group is rebalancing, and waits for a slow member.
func TestUpgradeCompletesWaitingJoins(t *testing.T) {
	for _, assignor := range []string{"range", "cooperative-sticky"} {
		w := newMixedWorld(t, assignor)
		old, static := w.start(viaClassic, "", "t"), w.start(viaClassic, "i", "t")
		w.start(viaHTTP, "", "t")
		w.run(9)
		waiting := []*client{w.start(viaClassic, "", "t"), old, static}
		for _, c := range waiting {
			w.request(c)
			w.request(c)
			if !c.busy {
				t.Fatalf("%s does not wait", c.id)
			}
		}
		w.request(w.start(viaConsumer, "", "t"))
		if !old.busy {
			t.Error("a join has completed before the upgrade is stored")
		}
		w.finishWrites()
		for _, c := range waiting {
			if c.joined == nil {
				t.Errorf("%s: %s has not joined", assignor, c.id)
			}
		}
		w.run(9)
		w.checkSettled()
	}
}

func TestUpgradeDuringTheJoinOfARestartedMember(t *testing.T) {
	w := newMixedWorld(t, "range")
	static := w.start(viaClassic, "i", "t")
	w.run(4)
	static = w.restart(static, viaClassic)
	w.request(static) // waits for the write of its new id
	w.request(w.start(viaConsumer, "", "t"))
	w.finishWrites()
	if static.joined == nil {
		t.Error("the member has not joined")
	}
	w.run(9)
	w.checkSettled()
}

func TestUpgradeBetweenJoinAndSync(t *testing.T) {
	w := newMixedWorld(t, "cooperative-sticky")
	other := w.start(viaClassic, "", "t")
	w.run(4)
	join := classicJoin(1000, "consumer", subscribing("t"))
	join.Protocols = append(join.Protocols, group.Protocol{Name: w.assignor, Metadata: subscribing("t")})
	w.step(join)
	w.request(other)
	w.request(other)
	w.request(w.start(viaConsumer, "", "t"))
	err := w.ask(func(t group.Token) group.Event {
		return group.Sync{Token: t, MemberID: "a", Generation: other.generation, Protocol: w.assignor}
	}).Err
	if !errors.Is(err, group.ErrRebalance) {
		t.Error(err)
	}
}

func TestRemovedMemberRejoinsAfterDowngrade(t *testing.T) {
	w, _, _, consumer := settledMix(t)
	w.step(group.Leave{Token: 1000, MemberID: consumer.id})
	w.finishWrites()
	if md := w.g.Describe(); md.Consumer != nil {
		t.Fatal(summary(md))
	}
	w.run(9)
	w.checkSettled()
}

func (w *mixedWorld) joinWith(id, assignor string, subscription []byte) *group.Reply {
	return w.ask(func(t group.Token) group.Event {
		e := classicJoin(t, "consumer", subscription)
		e.NewID, e.Protocols[0].Name = id, assignor
		return e
	})
}

// kafkaGoSubscription declares version 1, but ends after the fields of version 0. It subscribes to "u".
const kafkaGoSubscription = "\x00\x01\x00\x00\x00\x01\x00\x01u\xff\xff\xff\xff"

// A member gets its partitions from the coordinator, or an error if its subscription cannot be decoded.
func TestCoordinatorAssignsOrRejects(t *testing.T) {
	for _, first := range []string{viaHTTP, viaConsumer} {
		for subscription, want := range map[string]error{kafkaGoSubscription: nil, "\x00\x01\x00": group.ErrInconsistentProtocol} {
			w := newMixedWorld(t, "range")
			w.start(first, "", "t")
			w.run(3)
			var r *group.Reply
			w.step(classicJoin(w.expect(func(joined *group.Reply) { r = joined }), "consumer", []byte(subscription)))
			w.run(1)
			if r.Err == nil {
				r = w.ask(func(t group.Token) group.Event { return group.Sync{Token: t, MemberID: "a", Generation: r.Generation} })
			}
			if got := given(r.Assignment); !errors.Is(r.Err, want) || want == nil && got != "{u/0}" {
				t.Errorf("%q next to a member of kind %s: %s, %v", subscription, first, got, r.Err)
			}
		}
	}
}

func TestLeaderGetsHTTPSubscriptionsInVersion0(t *testing.T) {
	w := newMixedWorld(t, "range")
	leader := w.start(viaClassic, "", "t")
	w.run(4)
	w.request(w.start(viaHTTP, "", "u"))
	w.request(leader)
	w.request(leader)
	if got := string(leader.joined.Members[1].Metadata); got != "\x00\x00"+kafkaGoSubscription[2:] {
		t.Errorf("%q", got)
	}
}

func TestKafkaStreamsDoesNotMix(t *testing.T) {
	w := newMixedWorld(t, "range")
	w.request(w.start(viaConsumer, "", "t"))
	if err := w.joinWith("a", "stream", subscribing("t")).Err; !errors.Is(err, group.ErrInconsistentProtocol) {
		t.Errorf("join: %v", err)
	}
	w = newMixedWorld(t, "range")
	w.joinWith("a", "stream", subscribing("t")) // it has no assignment yet
	err := w.ask(func(t group.Token) group.Event {
		return group.ConsumerHeartbeat{Token: t, MemberID: "b", Names: []string{"t"}, Said: true}
	}).Err
	if !errors.Is(err, group.ErrUnknownGroup) {
		t.Errorf("upgrade: %v", err)
	}
}

func TestClassicMembersFitIntoADowngrade(t *testing.T) {
	w := newMixedWorld(t, "range")
	consumer := w.start(viaConsumer, "", "t")
	w.request(consumer)
	large := (&kmsg.ConsumerMemberMetadata{Topics: []string{"t"}, UserData: make([]byte, 900_000)}).AppendTo(nil)
	var err error
	for i := 0; i < 22 && err == nil; i++ {
		err = w.joinWith(fmt.Sprint("a", i), "range", large).Err
	}
	if !errors.Is(err, group.ErrFull) {
		t.Fatal(err)
	}
	w.leave(consumer)
	if md := w.g.Describe(); md.Consumer != nil || len(md.Members) < 6 || len(md.Value()) > 12<<20 {
		t.Errorf("%d members in %d bytes", len(md.Members), len(md.Value()))
	}
}

func TestHTTPMemberCannotOutgrowADowngrade(t *testing.T) {
	w := newMixedWorld(t, "range")
	w.start(viaConsumer, "", "t")
	member := w.start(viaHTTP, "", "t")
	w.run(9)
	topics := make([]string, 15_000)
	for i := range topics {
		topics[i] = fmt.Sprintf("%0200d", i)
	}
	r := w.ask(func(token group.Token) group.Event {
		return group.Attend{Token: token, MemberID: member.id, Session: classicSession, Topics: topics}
	})
	if !errors.Is(r.Err, group.ErrFull) {
		t.Errorf("the poll returned %v", r.Err)
	}
}

// If a classic member could select range, it would get every topic of one partition.
func TestOnlyConsumerMembersSelectTheAssignor(t *testing.T) {
	for _, kind := range []string{viaHTTP, viaClassic} {
		w := newMixedWorld(t, "range")
		w.topics.set("a", 1)
		w.topics.set("b", 1)
		first, second := w.start(kind, "", "a", "b"), w.start(kind, "", "a", "b")
		w.run(9)
		consumer := w.start(viaConsumer, "", "u")
		w.run(9)
		w.checkSettled()
		if len(first.reads) != 1 || len(second.reads) != 1 {
			t.Errorf("with uniform, the %s members read %s and %s", kind, tps(first.reads), tps(second.reads))
		}
		assignor := "range"
		w.step(group.ConsumerHeartbeat{Token: 1000, MemberID: consumer.id, Epoch: consumer.generation, Assignor: &assignor})
		w.run(9)
		if got := tps(first.reads); got != "{a/0 b/0}" {
			t.Errorf("with range, the first %s member reads %s", kind, got)
		}
	}
}

func TestRegexInMixedGroup(t *testing.T) {
	w := newMixedWorld(t, "range")
	classic, http := w.start(viaClassic, "", "t"), w.start(viaHTTP, "", "t")
	w.run(9)
	regex := "t.*"
	beat := group.ConsumerHeartbeat{MemberID: "r", Regex: &regex, Rebalance: rebalanceTimeout, Said: true}
	settle := func(want int) {
		t.Helper()
		for range 9 {
			r := w.ask(func(t group.Token) group.Event { beat.Token = t; return beat })
			if r.Err != nil {
				t.Fatal(r.Err)
			}
			beat.Epoch, beat.Owned = r.Generation, r.Beat.Assigned
			w.run(1)
		}
		byName := slices.Concat(classic.reads, http.reads)
		other := slices.ContainsFunc(byName, func(tp group.TopicPartition) bool { return tp.Topic != "t" })
		if md := w.g.Describe(); md.State != group.Stable || other || len(beat.Owned) == 0 || len(byName)+len(beat.Owned) != want {
			t.Fatal(summary(md))
		}
	}
	settle(4)
	w.topics.set("t2", 2)
	settle(6)
	w.failover(0)
	settle(6)
	w.step(group.ConsumerHeartbeat{Token: 1000, MemberID: "r", Epoch: group.LeaveEpoch})
	w.run(9)
	w.checkSettled()
}

// After each conversion, the group is loaded correctly however far compaction has got, with or without tombstones.
func TestConversionsSurviveCompaction(t *testing.T) {
	w, _, _, consumer := settledMix(t)
	check := func() {
		w.run(9)
		compacted := w.log
		for end := range len(w.history) + 1 {
			for _, keepTombstones := range []bool{true, false} {
				w.log = nil
				for i, r := range w.history {
					replaced := i < end && slices.ContainsFunc(w.history[i+1:end], func(later group.LogRecord) bool {
						return string(later.Key) == string(r.Key)
					})
					if i >= end || !replaced && (keepTombstones || !isTombstone(r)) {
						w.log = append(w.log, r)
					}
				}
				w.checkSettled()
			}
		}
		w.log = compacted
	}
	w.leave(consumer)
	check()
	w.start(viaConsumer, "", "t")
	check()
}

// classicMemberValue is the metadata record of a classic member, as the serializer of Apache Kafka 4.3.1 writes it.
const classicMemberValue = "000000000263032f680202740000004e20000100200100002710020672616e676512000100000001000174ffffffff000000000000"

const classicMemberKey = "\x00\x05\x00\x01g\x00\x01a"

func TestClassicMemberRecord(t *testing.T) {
	w := newMixedWorld(t, "range")
	w.request(w.start(viaConsumer, "", "t"))
	w.step(classicJoin(1000, "consumer", subscribing("t")))
	w.finishWrites()
	i := slices.IndexFunc(w.log, func(r group.LogRecord) bool { return string(r.Key) == classicMemberKey })
	value := w.log[i].Value
	if got := hex.EncodeToString(value); got != classicMemberValue {
		t.Errorf("got  %s\nwant %s", got, classicMemberValue)
	}
	if m := w.restored().Describe().Members[0]; !m.Consumer.Classic || m.Session != classicSession {
		t.Errorf("restored %+v", m)
	}
	const protocolCount = 26
	value[protocolCount] = 1 // an empty list
	if _, _, err := group.Parse(w.log[i].Key, value); !errors.Is(err, group.ErrCorrupt) {
		t.Errorf("a classic member without protocols: %v", err)
	}
}
