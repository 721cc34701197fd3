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

// inRacks builds members from a string such as "aab c", with one member per character. Those before the space
// are voters, and the rest are learners. A letter names the member's rack, and is uppercase if the member is
// not caught up. "-" is a member without a rack, and "?" is a member that has not reported its rack yet.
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

// votersModel simulates a cluster's voter changes, and checks by brute force which voter sets survive a rack loss.
type votersModel struct {
	members []candidate // members[i] has raft id i+1
	votes   uint        // bit i is set if members[i] is a voter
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

// mostSurviving returns the size of the largest voter set that keeps a majority after the loss of any one
// rack, or 0 if there is no such set.
func (m *votersModel) mostSurviving() (n int) {
	for votes := range uint(1) << len(m.members) {
		if voters, _ := m.split(votes); len(voters) > n && m.survives(votes) {
			n = len(voters)
		}
	}
	return n
}

// step picks a random voter as the controller and applies the voter change that it proposes. It returns
// false if the controller proposes no change.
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
		// If no voter set survives a rack loss, expect the largest possible odd number of voters.
		want := cmp.Or(possible, min(maxVoters, (len(m.members)-1)|1))
		if voters, _ := m.split(m.votes); len(voters) != want || m.survives(m.votes) != (possible > 0) {
			t.Fatalf("seed %d: voters %+v of %+v, want %d, surviving: %t", seed, voters, m.members, want, possible > 0)
		}
	}
}
