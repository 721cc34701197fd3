package raft

import (
	"cmp"
	"slices"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/chroniklog/chronik/raft/meta"
)

// maxVoters limits the number of voters. Additional nodes stay learners.
const maxVoters = 5

// maintainTicks is the interval, in raft ticks, at which the controller checks whether to change the voters.
const maintainTicks = 10

// readyLag is the most entries that a learner may lag behind the commit index and still be promoted.
const readyLag = 256

// membership tracks the activity and addresses of the raft members. Only the node's event loop uses it.
type membership struct {
	conf  *pb.ConfState // the raft configuration from which the current Status was built
	ticks int
	// lastActive is the tick at which the controller last saw each member active. etcd raft's own
	// RecentActive flag is not enough, because every quorum check resets it.
	lastActive  map[uint64]int
	leaderSince int // the tick at which this node became the controller
	// active holds the raft ids of the voters that the controller heard from recently.
	active []uint64
	// moved holds the members whose current address differs from the one in the log.
	moved map[uint64]relocation
	// newcomer is a controller that the local log does not list yet. Without its address, this node could not catch up.
	newcomer meta.Member
	// snapshotFiles names the files of received snapshots, which are deleted once raft has processed them.
	snapshotFiles []string
}

// inactiveTicks is how long a member may be silent before the controller considers it down.
const inactiveTicks = 2 * electionTicks

// isActive reports whether the controller heard from a member within inactiveTicks.
func (m *membership) isActive(id uint64) bool {
	at, ok := m.lastActive[id]
	return ok && m.ticks-at <= inactiveTicks
}

// canDetectInactive reports whether this node has been the controller long enough to treat a silent member as down.
func (m *membership) canDetectInactive() bool {
	return m.lastActive != nil && m.ticks-m.leaderSince > inactiveTicks
}

// membersChanged passes the current members to the transport and saves them in the node's identity file.
// Once the event loop has started, no other goroutine may call it.
func (n *Node) membersChanged() {
	members, cluster := n.image.Members(), n.image.ClusterID()
	if n.opts.Transport != nil {
		n.opts.Transport.SetMembers(n.handshakeClusterID(cluster), n.withNewcomer(n.withCurrentAddrs(members)))
	}
	n.membersUpdated.signal()
	id := n.id()
	if len(members) == 0 || id.cluster == cluster && slices.Equal(id.members, members) {
		return
	}
	next := *id
	next.cluster, next.members = cluster, members
	n.ident.Store(&next)
	if err := next.save(n.opts.FS, n.opts.Dir); err != nil {
		// This is not fatal: the saved member list is only needed to recover from a corrupt log at startup.
		n.opts.Logger.Warn("save metadata members", "error", err)
	}
}

// maintain runs on every tick. On the controller, it tracks member activity and adjusts the voters.
func (n *Node) maintain() {
	m := &n.membership
	m.ticks++
	if n.core.State().Role != etcd.StateLeader {
		m.lastActive, m.active = nil, nil
		return
	}
	if m.lastActive == nil {
		m.lastActive, m.leaderSince = map[uint64]int{}, m.ticks
	}
	n.core.rn.WithProgress(func(id uint64, _ etcd.ProgressType, pr tracker.Progress) {
		if pr.RecentActive || id == n.id().raftID {
			m.lastActive[id] = m.ticks
		}
	})
	if m.ticks%maintainTicks == 0 {
		n.reconcileVoters()
	}
}

// candidates returns the controller's current view of the voters and learners.
func (n *Node) candidates() (voters, learners []candidate) {
	commit := n.core.rn.BasicStatus().GetCommit()
	hasRacks := n.image.HasRacks()
	n.core.rn.WithProgress(func(id uint64, typ etcd.ProgressType, pr tracker.Progress) {
		c := candidate{id: id, node: n.nodeOf(id), active: n.membership.isActive(id)}
		rack, stored := n.image.Rack(c.node)
		c.rack, c.rackPending = rack, hasRacks && !stored
		broker, registered := n.image.Broker(c.node)
		c.drained = broker.Draining && n.image.Tally(c.node).Replicas == 0
		c.serving = registered && broker.Live() && !broker.Draining && n.image.BrokerHealth(c.node).State == meta.Healthy
		c.ready = c.active && (id == n.id().raftID ||
			pr.State == tracker.StateReplicate && pr.Match+readyLag >= commit)
		c.catchingUp = !c.ready && (c.active || !n.membership.canDetectInactive())
		if typ == etcd.ProgressTypeLearner {
			learners = append(learners, c)
		} else {
			voters = append(voters, c)
		}
	})
	return voters, learners
}

// reconcileVoters records which voters are active, and proposes the next voter change, if any.
func (n *Node) reconcileVoters() {
	voters, learners := n.candidates()
	active := []uint64{}
	for _, c := range voters {
		if c.active {
			active = append(active, c.id)
		}
	}
	slices.Sort(active)
	n.membership.active = active
	if len(n.core.State().Conf.GetVotersOutgoing()) > 0 {
		return
	}
	changes := nextVoterChange(voters, learners, n.id().raftID)
	// The successor becomes a second voter and then the controller, which demotes this node.
	if next, found := successor(voters, learners, n.id().raftID); found {
		if len(voters) == 2 {
			n.core.Transfer(next)
			return
		}
		changes = []*pb.ConfChangeSingle{confChange(pb.ConfChangeAddNode, next)}
	}
	if changes != nil {
		n.opts.Logger.Info("changing metadata voters", "changes", pb.ConfChangesToString(changes))
		if err := n.core.ProposeConf(&pb.ConfChangeV2{Changes: changes}); err != nil {
			n.opts.Logger.Debug("change voters", "error", err)
		}
	}
}

// successor returns the member that takes over from a controller that is drained of its replicas, and would otherwise
// be the only voter. It could not be stopped, and therefore not be removed either. During the handover the quorum
// needs both nodes, so a drain before a restart does not start one, and the successor must be healthy.
func successor(voters, learners []candidate, controller uint64) (id uint64, found bool) {
	drained := slices.ContainsFunc(voters, func(v candidate) bool { return v.id == controller && v.drained })
	if !drained || len(voters) > 2 || promote(voters, learners) != nil {
		return 0, false
	}
	others := learners
	if len(voters) == 2 {
		others = voters
	}
	for _, c := range others {
		if c.ready && c.serving {
			return c.id, true
		}
	}
	return 0, false
}

// nextVoterChange returns the promotions, demotions and removals to propose next, or nil. They take effect
// together, by joint consensus. Once the voters can survive the loss of any one rack, later changes keep
// that property. This rule keeps successive changes from undoing each other.
func nextVoterChange(voters, learners []candidate, controller uint64) []*pb.ConfChangeSingle {
	if changes := promote(voters, learners); changes != nil {
		return changes
	}
	if changes := demote(voters, controller); changes != nil {
		return changes
	}
	return spreadVoters(voters, learners, controller)
}

// candidate is the state of a member that decides whether it should be a voter.
type candidate struct {
	id         uint64
	node       NodeID
	rack       string
	active     bool // heard from recently
	ready      bool // active and caught up
	catchingUp bool // not ready, but active or not yet known to be down
	drained    bool // its broker is draining and has no replicas
	serving    bool // its broker is live, healthy and not draining
	// rackPending is true if racks are in use and the node has not yet reported whether it has one.
	rackPending bool
}

// promote decides which caught-up learners become voters. A node that lost its log has priority: it rejoins
// as a learner with a new raft id, and that learner replaces the node's old voter. Other learners are
// promoted only to reach an odd number of voters, because two voters, for example, are less available than
// one. If the voters can survive the loss of any one rack, promote adds no voters that would break this.
func promote(voters, learners []candidate) []*pb.ConfChangeSingle {
	order := func(a, b candidate) int { return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.id, b.id)) }
	slices.SortFunc(voters, order)
	slices.SortFunc(learners, order)
	var spare []candidate
	for _, l := range learners {
		if !l.ready {
			continue
		}
		i := slices.IndexFunc(voters, func(v candidate) bool { return v.node == l.node })
		if i >= 0 {
			return []*pb.ConfChangeSingle{confChange(pb.ConfChangeAddNode, l.id), confChange(pb.ConfChangeRemoveNode, voters[i].id)}
		}
		spare = append(spare, l)
	}
	survived := survivesRackLoss(voters)
	if survived {
		spare = slices.DeleteFunc(spare, func(l candidate) bool { return l.rackPending })
	}
	want := 1 + len(voters)%2 // learners needed to reach the next odd number of voters
	if len(spare) < want || len(voters)+want > maxVoters {
		return nil
	}
	var out []*pb.ConfChangeSingle
	for range want {
		l := leastCrowded(spare, voters)
		out = append(out, confChange(pb.ConfChangeAddNode, l.id))
		voters = append(slices.Clip(voters), l)
		spare = slices.DeleteFunc(spare, func(c candidate) bool { return c.id == l.id })
	}
	if survived && !survivesRackLoss(voters) {
		return nil
	}
	return out
}

// holdsQuorum reports whether losing the rack of v would leave no majority of the voters.
func holdsQuorum(v candidate, voters []candidate) bool {
	return 2*(rackmates(v, voters)+1) >= len(voters)
}

// survivesRackLoss reports whether a majority of the voters remains, whichever rack is lost.
func survivesRackLoss(voters []candidate) bool {
	return !slices.ContainsFunc(voters, func(v candidate) bool { return holdsQuorum(v, voters) })
}

// countRacks counts the racks of the voters. A voter without a rack counts as a separate rack.
func countRacks(voters []candidate) (n int) {
	for i, v := range voters {
		if rackmates(v, voters[:i]) == 0 {
			n++
		}
	}
	return n
}

// rackmates counts the other voters in a member's rack. A member without a rack has none.
func rackmates(c candidate, voters []candidate) (n int) {
	for _, v := range voters {
		if c.rack != "" && v.rack == c.rack && v.id != c.id {
			n++
		}
	}
	return n
}

// leastCrowded returns the first of the learners whose rack has the fewest voters.
func leastCrowded(learners, voters []candidate) candidate {
	return slices.MinFunc(learners, func(a, b candidate) int { return cmp.Compare(rackmates(a, voters), rackmates(b, voters)) })
}

// spreadVoters takes voters out of a rack whose loss would leave no majority. It prefers to swap one of them for
// a learner from a rack with at least two fewer voters. If there is no such learner and the voters span three or
// more racks, it demotes two voters instead. For example, 3+1+1 voters per rack become 1+1+1, which survive the
// loss of any rack. It does nothing until all voters are caught up, and never demotes the controller.
func spreadVoters(voters, learners []candidate, controller uint64) []*pb.ConfChangeSingle {
	unsettled := func(c candidate) bool { return !c.ready || c.rackPending }
	surplus := slices.DeleteFunc(slices.Clone(voters), func(v candidate) bool { return v.id == controller || !holdsQuorum(v, voters) })
	if len(surplus) == 0 || slices.ContainsFunc(voters, unsettled) {
		return nil
	}
	last := surplus[len(surplus)-1]
	demotion := confChange(pb.ConfChangeAddLearnerNode, last.id)
	if learners = slices.DeleteFunc(slices.Clone(learners), unsettled); len(learners) > 0 {
		if l := leastCrowded(learners, voters); rackmates(l, voters) < rackmates(last, voters) {
			return []*pb.ConfChangeSingle{confChange(pb.ConfChangeAddNode, l.id), demotion}
		}
	}
	if len(surplus) < 2 || countRacks(voters) < 3 {
		return nil
	}
	return []*pb.ConfChangeSingle{demotion, confChange(pb.ConfChangeAddLearnerNode, surplus[len(surplus)-2].id)}
}

// demote turns one voter into a learner if the number of voters is even, as after a removal. This matters most with
// two voters: both must be up to commit anything, whereas a single voter does not need its learner. demote prefers
// a voter that is down or lagging, then one in the rack with the most voters. It never picks the controller.
func demote(voters []candidate, controller uint64) []*pb.ConfChangeSingle {
	if len(voters)%2 != 0 {
		return nil
	}
	all := slices.Clone(voters) // rackmates needs a stable copy while voters is being sorted
	slices.SortFunc(voters, func(a, b candidate) int {
		if a.ready != b.ready {
			return cmp.Compare(boolToInt(a.ready), boolToInt(b.ready))
		}
		return cmp.Or(-cmp.Compare(rackmates(a, all), rackmates(b, all)), -cmp.Compare(a.node, b.node), cmp.Compare(a.id, b.id))
	})
	for _, v := range voters {
		if v.id != controller {
			return []*pb.ConfChangeSingle{confChange(pb.ConfChangeAddLearnerNode, v.id)}
		}
	}
	return nil
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

func confChange(t pb.ConfChangeType, id uint64) *pb.ConfChangeSingle {
	return &pb.ConfChangeSingle{Type: t.Enum(), NodeId: new(id)}
}

// joinChange returns the configuration change that adds m as a learner. The change also removes older learners with
// m's node id. If m is already a member, the change only updates its address, and is nil if the address is the same.
func joinChange(m meta.Member, present []meta.Member, conf *pb.ConfState) *pb.ConfChangeV2 {
	i := slices.IndexFunc(present, func(p meta.Member) bool { return p.RaftID == m.RaftID })
	cc := &pb.ConfChangeV2{Context: encodeMembers([]meta.Member{m})}
	if i >= 0 {
		if present[i] == m {
			return nil
		}
		cc.Changes = []*pb.ConfChangeSingle{confChange(pb.ConfChangeUpdateNode, m.RaftID)}
		return cc
	}
	cc.Changes = []*pb.ConfChangeSingle{confChange(pb.ConfChangeAddLearnerNode, m.RaftID)}
	for _, p := range present {
		if p.Node == m.Node && slices.Contains(conf.GetLearners(), p.RaftID) {
			cc.Changes = append(cc.Changes, confChange(pb.ConfChangeRemoveNode, p.RaftID))
		}
	}
	return cc
}

// leaveChange returns the change that removes all raft members with the given node id, or nil if there are none.
func leaveChange(node NodeID, present []meta.Member, conf *pb.ConfState) (*pb.ConfChangeV2, error) {
	cc := &pb.ConfChangeV2{}
	voters := len(conf.GetVoters())
	for _, p := range present {
		if p.Node != node {
			continue
		}
		cc.Changes = append(cc.Changes, confChange(pb.ConfChangeRemoveNode, p.RaftID))
		if slices.Contains(conf.GetVoters(), p.RaftID) {
			voters--
		}
	}
	switch {
	case len(cc.Changes) == 0:
		return nil, nil
	case voters == 0:
		return nil, ErrLastVoter
	}
	return cc, nil
}

// addReplacement keeps the number of voters odd when cc removes a voter. It adds the promotion of a
// caught-up learner to cc. Without that, three voters would drop to two for a while, and two voters tolerate
// no failure. If wait is true, a learner is still catching up, and the caller should postpone the removal.
func addReplacement(cc *pb.ConfChangeV2, voters, learners []candidate) (change *pb.ConfChangeV2, wait bool) {
	stays := func(m candidate) bool {
		return !slices.ContainsFunc(cc.Changes, func(c *pb.ConfChangeSingle) bool { return c.GetNodeId() == m.id })
	}
	left := slices.DeleteFunc(slices.Clone(voters), func(v candidate) bool { return !stays(v) })
	if len(left) == len(voters) || len(left)%2 != 0 {
		return cc, false
	}
	ready := slices.DeleteFunc(slices.Clone(learners), func(l candidate) bool { return !l.ready || !stays(l) })
	if len(ready) > 0 {
		cc.Changes = append(cc.Changes, confChange(pb.ConfChangeAddNode, leastCrowded(ready, left).id))
		return cc, false
	}
	return cc, slices.ContainsFunc(learners, func(l candidate) bool { return l.catchingUp && stays(l) })
}
