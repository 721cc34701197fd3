package spread

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/test/long"
)

// world is a metadata image whose reassignments complete on request.
type world struct {
	t     testing.TB
	img   *meta.Image
	index uint64
}

// newWorld registers one node for each letter of racks. A dash is a node without a rack.
func newWorld(t testing.TB, racks string) *world {
	w := &world{t: t, img: meta.NewImage()}
	w.join(racks)
	return w
}

func (w *world) apply(c meta.Command) {
	w.t.Helper()
	w.index++
	if r, _, _, err := w.img.Apply(w.index, meta.Encode(meta.Request{}, c)); err != nil || r.Code != 0 {
		w.t.Fatalf("%T: %v %v", c, r.Err(), err)
	}
}

func (w *world) join(racks string) {
	for range racks {
		w.apply(&meta.RegisterBroker{ID: meta.NodeID(len(w.img.Brokers()) + 1), Incarnation: meta.ID{1}})
	}
	w.setRacks(len(w.img.Brokers())-len(racks)+1, racks)
}

func (w *world) setRacks(first int, racks string) {
	for i, rack := range racks {
		w.apply(meta.SetRack(meta.NodeID(first+i), strings.Trim(string(rack), "-")))
	}
}

func (w *world) create(name string, assignments ...[]meta.NodeID) (id meta.ID) {
	copy(id[:], name)
	w.apply(&meta.CreateTopic{ID: id, Name: name, Assignments: assignments})
	return id
}

func (w *world) place(name string, n, rf int) {
	assignments, err := meta.Assign(w.img, n, rf)
	if err != nil {
		w.t.Fatal(err)
	}
	w.create(name, assignments...)
}

// execute starts each move and brings its new replicas in sync.
func (w *world) execute(moves []Move) {
	w.t.Helper()
	for _, m := range moves {
		if !Valid(w.img, &m) {
			w.t.Fatalf("%s/%d cannot move from %v to %v", m.Topic, m.Number, m.Replicas, m.To)
		}
		w.apply(&meta.ReassignPartition{TopicID: m.TopicID, Partition: m.Number, Target: m.To})
		t, _ := w.img.TopicByID(m.TopicID)
		if p := t.Partitions[m.Number]; len(p.Target) > 0 {
			w.apply(&meta.AlterPartition{
				TopicID: m.TopicID, Partition: m.Number, Leader: p.Leader,
				LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, ISR: p.Replicas,
			})
		}
	}
}

func copies(moves []Move) (n int) {
	for _, m := range moves {
		for _, id := range m.To {
			if !slices.Contains(m.Replicas, id) {
				n++
			}
		}
	}
	return n
}

func TestPlanMovesFew(t *testing.T) {
	for _, tc := range []struct {
		name, before, racks, joining string
		partitions, rf               int
		copies, moves                int
		want                         Share // of every node
	}{
		{"a fourth node", "---", "---", "-", 120, 3, 90, 90, Share{90, 30}},
		{"a single replica", "--", "--", "-", 120, 1, 40, 40, Share{40, 40}},
		{"a new node in each rack", "abc", "abc", "abc", 120, 3, 180, 120, Share{60, 20}},
		{"a new rack", "aabb", "aabb", "cc", 120, 3, 120, 120, Share{60, 20}},
		{"racks for an old cluster", "------", "aabbcc", "", 120, 3, 120, 120, Share{60, 20}},
		{"nothing to do", "aabbcc", "aabbcc", "", 120, 3, 0, 0, Share{60, 20}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld(t, tc.before)
			w.place("t", tc.partitions, tc.rf)
			w.setRacks(1, tc.racks)
			w.join(tc.joining)
			r := Plan(Read(w.img))
			if copies(r.Moves) != tc.copies || len(r.Moves) > tc.moves || len(r.Skipped) > 0 {
				t.Errorf("%d copies in %d moves, %d skipped; want %d in at most %d",
					copies(r.Moves), len(r.Moves), len(r.Skipped), tc.copies, tc.moves)
			}
			if slices.ContainsFunc(r.After, func(s Share) bool { return s != tc.want }) {
				t.Errorf("shares %v, want %v each", r.After, tc.want)
			}
		})
	}
}

func TestNewNodeGetsItsShareOfEveryTopic(t *testing.T) {
	w := newWorld(t, "---")
	for _, name := range []string{"__idle", "busy", "other"} {
		w.place(name, 48, 3)
	}
	w.join("-")
	got := map[string]int{}
	for _, m := range Plan(Read(w.img)).Moves {
		got[m.Topic] += copies([]Move{m})
	}
	if want := map[string]int{"__idle": 36, "busy": 36, "other": 36}; !reflect.DeepEqual(got, want) {
		t.Errorf("copies by topic %v, want %v", got, want)
	}
}

func TestLeadershipPassesAlongAChain(t *testing.T) {
	w := newWorld(t, "---")
	w.create("t", []meta.NodeID{1, 2}, []meta.NodeID{1, 2}, []meta.NodeID{2, 3})
	pl := newPlanner(Read(w.img))
	pl.balanceLeaders()
	if got, want := pl.shares(), []Share{{2, 1}, {3, 1}, {1, 1}}; !slices.Equal(got, want) {
		t.Errorf("shares %v, want %v", got, want)
	}
}

func TestPlanSaysWhatItSkips(t *testing.T) {
	w := newWorld(t, "aaabcd")
	w.create("crowded", []meta.NodeID{1, 2})
	w.create("lagging", []meta.NodeID{1, 4})
	w.create("offline", []meta.NodeID{4})
	for name, to := range map[string]meta.NodeID{"moving": 3, "stalled": 4} {
		w.apply(&meta.ReassignPartition{TopicID: w.create(name, []meta.NodeID{1}), Target: []meta.NodeID{to}})
	}
	w.apply(&meta.FenceBroker{ID: 4})
	w.apply(&meta.DrainBroker{ID: 5, Draining: true})
	full, _ := w.img.Broker(6)
	w.apply(meta.NoteFull(&full))

	c := Read(w.img)
	var got []string
	for _, n := range c.Nodes[3:] {
		got = append(got, n.Excluded)
	}
	for _, s := range Plan(c).Skipped {
		got = append(got, s.Topic+": "+s.Reason)
	}
	want := []string{
		Down, Draining, Full, "crowded: no_rack", "lagging: under_replicated", "moving: moving", "offline: offline", "stalled: moving",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if n := Active(w.img); n != 1 {
		t.Errorf("%d active moves, want 1", n)
	}
}

func TestOutdatedMovesAreInvalid(t *testing.T) {
	id := meta.ID{'t'}
	for name, change := range map[string]meta.Command{
		"topic deleted":    &meta.DeleteTopic{ID: id},
		"target draining":  &meta.DrainBroker{ID: 3, Draining: true},
		"replica down":     &meta.FenceBroker{ID: 2},
		"being reassigned": &meta.ReassignPartition{TopicID: id, Target: []meta.NodeID{3}},
		"reassigned":       &meta.ReassignPartition{TopicID: id, Target: []meta.NodeID{1}},
	} {
		w := newWorld(t, "aab")
		w.create("t", []meta.NodeID{1, 2})
		m := &Plan(Read(w.img)).Moves[0]
		before := Valid(w.img, m)
		w.apply(change)
		if after := Valid(w.img, m); !before || after {
			t.Errorf("%s: valid before: %v, after: %v", name, before, after)
		}
	}
}

// randomWorld has partitions on random nodes, nodes that joined later, and unavailable nodes.
func randomWorld(t *testing.T, r *rand.Rand) *world {
	names := []string{"-", "ab", "abc", "abcd-"}[r.IntN(4)]
	racks := func(n int) (s string) {
		for range n {
			s += string(names[r.IntN(len(names))])
		}
		return s
	}
	nodes := 1 + r.IntN(8)
	w := newWorld(t, racks(nodes))
	for topic := range 1 + r.IntN(4) {
		rf := 1 + r.IntN(min(nodes, 5))
		assignments := make([][]meta.NodeID, 1+r.IntN(20))
		for i := range assignments {
			for _, n := range r.Perm(nodes)[:rf] {
				assignments[i] = append(assignments[i], meta.NodeID(n+1))
			}
		}
		w.create(fmt.Sprint("t", topic), assignments...)
	}
	w.join(racks(r.IntN(4)))
	for _, b := range w.img.Brokers() {
		switch r.IntN(16) {
		case 0:
			w.apply(&meta.FenceBroker{ID: b.ID})
		case 1:
			w.apply(&meta.DrainBroker{ID: b.ID, Draining: true})
		}
	}
	return w
}

func TestPlanProperties(t *testing.T) {
	for seed := range long.Size[uint64](100, 1000) {
		w := randomWorld(t, rand.New(rand.NewPCG(seed, 0)))
		c := Read(w.img)
		r := Plan(c)
		if !reflect.DeepEqual(r, Plan(Read(w.img))) {
			t.Fatalf("seed %d: two plans of one cluster differ", seed)
		}
		of, _ := w.img.RackIndexes()
		for _, m := range r.Moves {
			if len(m.To) != len(m.Replicas) || meta.CountRacks(of, m.To) < meta.CountRacks(of, m.Replicas) ||
				(m.Reason == Leaders) != (copies([]Move{m}) == 0) || m.To[0] != m.Replicas[0] && c.Nodes[m.To[0]-1].Excluded != "" {
				t.Fatalf("seed %d: %v moves to %v for %s among %v", seed, m.Replicas, m.To, m.Reason, c.Nodes)
			}
		}
		w.execute(r.Moves)
		again := Plan(Read(w.img))
		if len(again.Moves) > 0 || !slices.Equal(again.Before, r.After) || len(again.Skipped) != len(r.Skipped) {
			t.Fatalf("seed %d: the second plan is %+v after %+v", seed, again, r)
		}
		if slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Excluded != "" }) {
			continue
		}
		if under, _ := w.img.RackHealth(); under > 0 || len(r.Skipped) > 0 {
			t.Fatalf("seed %d: %d partitions of a healthy cluster remain in too few racks", seed, under)
		}
		for i, a := range c.Nodes {
			for j, b := range c.Nodes {
				if alike := a.Rack == b.Rack; alike && r.After[i].Replicas > r.After[j].Replicas+1 {
					t.Fatalf("seed %d: nodes %v end with shares %v", seed, c.Nodes, r.After)
				}
			}
		}
	}
}

func BenchmarkPlan(b *testing.B) {
	w := newWorld(b, strings.Repeat("-", 24))
	for i := range 100 {
		w.place(fmt.Sprint("t", i), 1000, 3)
	}
	w.setRacks(1, strings.Repeat("aabbcc", 4))
	w.join("aabbcc")
	for b.Loop() {
		Plan(Read(w.img))
	}
}
