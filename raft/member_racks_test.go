package raft

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/chroniklog/chronik/test/long"
)

// inRacks numbers one member for each letter, and splits them into voters and learners at the
// space. A dash is a member without a rack, and a capital letter one that is not caught up.
// A question mark has yet to store its rack.
func inRacks(racks string) (voters, learners []candidate) {
	var all []candidate
	for i, r := range strings.ReplaceAll(racks, " ", "") {
		rack := strings.ToLower(string(r))
		all = append(all, candidate{
			id: uint64(i + 1), node: NodeID(i + 1), rack: strings.Trim(rack, "-?"), ready: rack == string(r), rackPending: r == '?',
		})
	}
	n := strings.Index(racks, " ")
	return all[:n:n], all[n:]
}

func TestVotersPreferDifferentRacks(t *testing.T) {
	const controller = 1
	demoted := func(voters, _ []candidate) []*pb.ConfChangeSingle { return demote(voters, controller) }
	swapped := func(voters, learners []candidate) []*pb.ConfChangeSingle {
		return spreadVoters(voters, learners, controller)
	}
	thirdLeaves := func(voters, learners []candidate) []*pb.ConfChangeSingle {
		cc, _ := addReplacement(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{confChange(pb.ConfChangeRemoveNode, 3)}}, voters, learners)
		return cc.Changes
	}
	for _, tc := range []struct {
		decide      func(voters, learners []candidate) []*pb.ConfChangeSingle
		racks, want string
	}{
		{promote, "a abbc", "v3 v5"},
		{promote, "abc aa", ""},
		{promote, "abc a?", ""},
		{promote, "abc aab", "v4 v6"},
		{promote, "aab ab", "v5 v4"},
		{promote, "--- --", "v4 v5"},
		{demoted, "aaabbc ", "l3"},
		{demoted, "aabC ", "l4"},
		{thirdLeaves, "abc ac", "r3 v5"},
		{swapped, "aab c", "v4 l2"},
		{swapped, "aaabb ac", "v7 l3"},
		{swapped, "aab b", ""},
		{swapped, "aabbc d", ""},
		{swapped, "aaB c", ""},
		{swapped, "aab C", ""},
		{swapped, "aab ?", ""},
		{swapped, "aa? c", ""},
		{swapped, "aab -", "v4 l2"},
		{swapped, "aaabc a", "l3 l2"},
		{swapped, "aaabc b", "v6 l3"},
		{swapped, "aaabC ", ""},
		{swapped, "aaabb ", ""},
		{swapped, "--- a", ""},
		{swapped, "a b", ""},
	} {
		if got := pb.ConfChangesToString(tc.decide(inRacks(tc.racks))); got != tc.want {
			t.Errorf("%q: %q, want %q", tc.racks, got, tc.want)
		}
	}
}

// votersModel applies changes of the voters to a set of members, and evaluates them by brute force.
type votersModel struct {
	members []candidate // the id is the index plus one
	votes   uint        // a bit for each member
}

func (m *votersModel) split(votes uint) (voters, learners []candidate) {
	for i, c := range m.members {
		if votes>>i&1 == 1 {
			voters = append(voters, c)
		} else {
			learners = append(learners, c)
		}
	}
	return voters, learners
}

func (m *votersModel) survives(votes uint) bool {
	voters, _ := m.split(votes)
	racks := map[string]int{}
	for _, v := range voters {
		racks[cmp.Or(v.rack, fmt.Sprint(v.id))]++
	}
	return (len(voters) == 3 || len(voters) == 5) && len(voters)-slices.Max(slices.Collect(maps.Values(racks))) > len(voters)/2
}

// mostSurviving returns the size of the largest choice of voters that survives, or 0.
func (m *votersModel) mostSurviving() (n int) {
	for votes := range uint(1) << len(m.members) {
		if voters, _ := m.split(votes); len(voters) > n && m.survives(votes) {
			n = len(voters)
		}
	}
	return n
}

// step makes the next change under a random controller, and reports whether there was one.
func (m *votersModel) step(t *testing.T, rng *rand.Rand) bool {
	t.Helper()
	before := m.votes
	voters, learners := m.split(before)
	controller := voters[rng.IntN(len(voters))].id
	changes := nextVoterChange(voters, learners, controller)
	allUp := !slices.ContainsFunc(voters, func(v candidate) bool { return !v.ready })
	safe := true
	for _, c := range changes {
		i := c.GetNodeId() - 1
		m.votes ^= 1 << i
		if c.GetType() == pb.ConfChangeAddNode {
			safe = safe && m.members[i].ready && before>>i&1 == 0
		} else {
			safe = safe && allUp && c.GetNodeId() != controller && before>>i&1 == 1
		}
	}
	after, _ := m.split(m.votes)
	if !safe || len(changes) > 2 || len(after)%2 == 0 || len(after) > maxVoters || m.survives(before) && !m.survives(m.votes) {
		t.Fatalf("voters %+v, learners %+v, controller %d: %s", voters, learners, controller, pb.ConfChangesToString(changes))
	}
	return changes != nil
}

func TestVotersSurviveRackLossInAnyJoinOrder(t *testing.T) {
	t.Parallel()
	for seed := range long.Size[uint64](100, 1000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		racks := [][]string{{""}, {"a", "b"}, {"a", "b", "c"}, {"a", "a", "a", "b", "c"}, {"a", "a", "a", "b", "c", "d", ""}}[seed%5]
		m := votersModel{votes: 1}
		for id := range 1 + rng.IntN(8) {
			m.members = append(m.members, candidate{id: uint64(id + 1), node: NodeID(id + 1), rack: racks[rng.IntN(len(racks))]})
			for range rng.IntN(4) {
				for i := range m.members {
					m.members[i].ready = rng.IntN(8) > 0
				}
				m.step(t, rng)
			}
		}
		for i := range m.members {
			m.members[i].ready = true
		}
		for steps := 0; m.step(t, rng); steps++ {
			if steps > maxVoters {
				t.Fatalf("seed %d: the voters of %+v keep changing", seed, m.members)
			}
		}
		possible := m.mostSurviving()
		want := cmp.Or(possible, min(maxVoters, (len(m.members)-1)|1)) // otherwise the largest odd number
		if voters, _ := m.split(m.votes); len(voters) != want || m.survives(m.votes) != (possible > 0) {
			t.Fatalf("seed %d: voters %+v of %+v, want %d, surviving: %t", seed, voters, m.members, want, possible > 0)
		}
	}
}
