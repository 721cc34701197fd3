package membership

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/group"
)

const session = 45 * time.Second

// fixture is a coordinator with a clock and topics.
type fixture struct {
	Groups
	t      *testing.T
	now    time.Time
	topics map[string]Topic
}

func newFixture(t *testing.T) *fixture {
	return &fixture{t: t, now: time.Unix(1000, 0), topics: map[string]Topic{"a": {"a", [16]byte{1}, 2}}}
}

func (f *fixture) send(h Heartbeat) (Reply, error) {
	names, err := f.Check(f.now, h)
	if err != nil {
		return Reply{}, err
	}
	var existing []Topic
	for _, name := range names {
		if t, ok := f.topics[name]; ok {
			existing = append(existing, t)
		}
	}
	return f.Apply(f.now, h, session, existing)
}

// expect sends a heartbeat to the group "g". want is the epoch, followed by the assignment if one is sent.
func (f *fixture) expect(want, member string, epoch int32, topics ...string) {
	f.t.Helper()
	r, err := f.send(Heartbeat{Group: "g", Member: member, Epoch: epoch, Topics: topics})
	got := fmt.Sprint(r.Epoch)
	if r.Assignment != nil {
		got += ":"
	}
	for _, s := range r.Assignment {
		got += fmt.Sprintf(" %s#%d%v", s.Topic.Name, s.Topic.ID[0], s.Partitions())
	}
	if err != nil || got != want {
		f.t.Fatalf("%s in epoch %d gets %q, %v; want %q", member, epoch, got, err, want)
	}
}

func (f *fixture) reject(want error, member string, epoch int32, topics ...string) {
	f.t.Helper()
	if _, err := f.send(Heartbeat{Group: "g", Member: member, Epoch: epoch, Topics: topics}); !errors.Is(err, want) {
		f.t.Fatalf("%s in epoch %d gets %v, want %v", member, epoch, err, want)
	}
}

func TestEpochs(t *testing.T) {
	f := newFixture(t)
	f.reject(group.ErrUnknownMember, "m", 2)
	f.expect("2: a#1[0 1]", "m", JoinEpoch, "a", "a")
	f.expect("2", "m", 2)
	f.expect("2: a#1[0 1]", "m", 2, "a")
	f.expect("2: a#1[0 1]", "m", JoinEpoch, "a")
	f.expect("3: a#1[0 1]", "n", JoinEpoch, "a")
	f.expect("3", "m", 2)
	f.expect("3: a#1[0 1]", "m", 2) // the last response was lost
	f.reject(group.ErrFencedEpoch, "m", 1)
	f.reject(group.ErrFencedEpoch, "m", 4)
	f.expect("-1", "n", LeaveEpoch)
	f.reject(group.ErrUnknownMember, "n", LeaveEpoch)
	f.expect("4", "m", 3)
}

func TestAssignmentFollowsTopics(t *testing.T) {
	f := newFixture(t)
	f.expect("2:", "m", JoinEpoch, "b")
	f.topics["b"] = Topic{"b", [16]byte{2}, 1}
	f.expect("3: b#2[0]", "m", 2)
	f.topics["b"] = Topic{"b", [16]byte{2}, 3}
	f.expect("4: b#2[0 1 2]", "m", 3)
	f.topics["b"] = Topic{"b", [16]byte{3}, 3}
	f.expect("5: b#3[0 1 2]", "m", 4)
	f.expect("6: a#1[0 1] b#3[0 1 2]", "m", 5, "b", "a")
	delete(f.topics, "b")
	f.expect("7: a#1[0 1]", "m", 6)
	f.expect("8:", "m", 7, []string{}...)
}

func TestSessionsExpire(t *testing.T) {
	f := newFixture(t)
	f.expect("2: a#1[0 1]", "silent", JoinEpoch, "a")
	f.expect("3: a#1[0 1]", "m", JoinEpoch, "a")
	f.now = f.now.Add(session - 1)
	f.expect("3", "m", 3)
	f.now = f.now.Add(1)
	f.reject(group.ErrUnknownMember, "silent", 2)
	if epoch, members := f.Describe(f.now, "g"); epoch != 4 || len(members) != 1 || f.Empty(f.now, "g") {
		t.Errorf("epoch %d, members %v", epoch, members)
	}
	f.now = f.now.Add(session)
	if !f.Empty(f.now, "another") || len(f.groups) != 0 || f.subscriptions != 0 {
		t.Errorf("a group that nobody uses stays in memory: %+v", f.Groups)
	}
}

func TestLimits(t *testing.T) {
	f := newFixture(t)
	join := func(name string, member int, topics []string) {
		if _, err := f.send(Heartbeat{Group: name, Member: fmt.Sprint(member), Topics: topics}); err != nil {
			t.Fatal(err)
		}
	}
	for i := range MaxMembers {
		join("g", i, []string{"a"})
	}
	f.reject(group.ErrFull, "m", JoinEpoch, "a")
	join("g", 0, []string{"a"})
	f.expect("-1", "0", LeaveEpoch)

	many := make([]string, MaxSubscriptions-(MaxMembers-1))
	for i := range many {
		many[i] = fmt.Sprint(i)
	}
	join("large", 0, many)
	f.reject(group.ErrFull, "m", JoinEpoch, "a")
	f.reject(group.ErrFull, "1", JoinEpoch, "a", "b")
	join("g", 1, []string{"b"})
}

func TestEveryPartitionAndMemberIsAssigned(t *testing.T) {
	for _, partitions := range []int32{1, 2, 7, 100, 1025, 5000} {
		for _, members := range []int{1, 2, 3, 64, 513, MaxMembers} {
			readers, pairs := make([]int, partitions), 0
			for rank := range members {
				list := shareOf(Topic{Partitions: partitions}, rank, members).Partitions()
				if len(list) == 0 || !slices.IsSorted(list) || len(slices.Compact(slices.Clone(list))) != len(list) {
					t.Fatalf("member %d of %d gets %v of %d partitions", rank, members, list, partitions)
				}
				for _, p := range list {
					readers[p]++
					pairs++
				}
			}
			least, most := slices.Min(readers), slices.Max(readers)
			cheap := members*int(partitions) <= sharedPairs
			if least == 0 || most > least+1 || cheap && least != members || pairs > max(sharedPairs, int(partitions)+members) {
				t.Errorf("%d members, %d partitions: %d pairs, %d to %d members each", members, partitions, pairs, least, most)
			}
		}
	}
}
