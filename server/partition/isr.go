package partition

import (
	"slices"
)

// unknownOffset stands for a follower that has not reported yet.
const unknownOffset int64 = -1

// follower is what a leader knows of another replica.
type follower struct {
	node        int32
	brokerEpoch uint64 // of its last fetch
	fetched     int64  // end of its log
	flushed     int64  // synced end of its log, unknownOffset before its first fetch
	life        uint64 // which log of its it has to tell of; 0: there was no other in this epoch
	registered  uint64 // broker epoch that Registered told

	// It is behind since the time at which the leader's log ended at target:
	// it has not synced that much since.
	behind        bool
	since, target int64
}

// observe notes whether the follower has what the leader had.
func (f *follower) observe(now, end int64) {
	f.since = min(f.since, now) // a clock that was set back lengthens no patience
	switch {
	case f.flushed >= end:
		f.behind = false
	case !f.behind || f.flushed >= f.target:
		f.behind, f.since, f.target = true, now, end
	}
}

// inSync is the ISR and its change in flight.
type inSync struct {
	replicas  []int32
	committed []int32
	eligible  []int32   // electable outside the ISR, so nothing is committed without them
	full      []int32   // nodes whose disks are full
	proposal  *Proposal // in flight, outcome open
	stands    bool      // it was applied, or may yet be
	followers []follower
	lives     uint64 // that began so far
}

// Proposal is a change of the ISR that the leader asks the controller for
// (AlterPartition): a compare-and-set on both epochs.
type Proposal struct {
	LeaderEpoch, PartitionEpoch int32
	ISR                         []Member
	// MinISR is the leader's min.insync.replicas. An ISR of that size ends the
	// eligibility of the other replicas.
	MinISR int32
}

// Member is a replica of a proposed ISR with the broker epoch that its fetches
// carried: the controller refuses an incarnation that is no longer registered
// (KIP-903). The leader's own is 0: its executor knows it.
type Member struct {
	Node        int32
	BrokerEpoch uint64
}

// has tells whether node is in the proposed ISR.
func (p *Proposal) has(node int32) bool {
	return p != nil && slices.ContainsFunc(p.ISR, func(m Member) bool { return m.Node == node })
}

func (i *inSync) follower(node int32) *follower {
	for k := range i.followers {
		if i.followers[k].node == node {
			return &i.followers[k]
		}
	}
	return nil
}

// maximal tells whether node is in the committed ISR or may be in it soon.
func (i *inSync) maximal(node int32) bool {
	return slices.Contains(i.committed, node) || i.proposal.has(node)
}

// Electable are the other nodes that may be elected while this one leads: the
// maximal ISR and the eligible replicas. A new slice.
func (s *State) Electable() (nodes []int32) {
	for _, n := range s.isr.replicas {
		if n != s.node && (s.isr.maximal(n) || slices.Contains(s.isr.eligible, n)) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// ISR is the committed in-sync replicas, as metadata last told; read-only.
func (s *State) ISR() []int32 { return s.isr.committed }

// Leadership is what metadata says of a partition.
type Leadership struct {
	Leader                      int32 // 0: none
	LeaderEpoch, PartitionEpoch int32
	Replicas, ISR               []int32
	Eligible                    []int32 // electable although not in the ISR (KIP-966)
	// Trims are those that this replica may have missed. Each deletes the records below End
	// whose leader epoch is at most Epoch.
	Trims []EpochEnd
}

// OlderThan tells whether m was decided after l.
func (l *Leadership) OlderThan(m *Leadership) bool {
	return l.LeaderEpoch < m.LeaderEpoch || l.LeaderEpoch == m.LeaderEpoch && l.PartitionEpoch < m.PartitionEpoch
}

// Apply takes metadata; older epochs than those known are ignored.
// It reports whether the role or leader epoch changed, after which every
// waiter of a former leadership is to be failed unless this node still leads.
// Slices are copied.
func (s *State) Apply(l Leadership) (changed bool) {
	if l.OlderThan(&Leadership{LeaderEpoch: s.leaderEpoch, PartitionEpoch: s.partitionEpoch}) {
		return false
	}
	role := RoleFollower
	if l.Leader == s.node {
		role = RoleLeader
	}
	changed = l.LeaderEpoch != s.leaderEpoch || role != s.role || l.Leader != s.leader
	if l.PartitionEpoch != s.partitionEpoch || changed {
		s.propose(nil) // decided, or its compare-and-set can't succeed any more
	}
	if !changed {
		s.forgetLeavers(l.ISR)
	}
	s.partitionEpoch = l.PartitionEpoch
	s.isr.committed = slices.Clone(l.ISR)
	s.isr.replicas = slices.Clone(l.Replicas)
	s.isr.eligible = slices.Clone(l.Eligible)
	if changed {
		s.role, s.leader, s.leaderEpoch = role, l.Leader, l.LeaderEpoch
		s.yielding, s.yieldWindow, s.resumed = false, window{}, 0
		s.told, s.matched = 0, false
		s.isr.followers = nil
	}
	if role == RoleLeader {
		s.lead(changed)
	} else {
		s.keys = newKeyIndex(s.limits.Keys)
	}
	return changed
}

// lead begins or goes on with a leadership.
func (s *State) lead(begin bool) {
	if begin {
		s.ForgetAhead()
		s.epochStart = s.end
	}
	s.isr.followers = slices.DeleteFunc(s.isr.followers, func(f follower) bool {
		return !slices.Contains(s.isr.replicas, f.node)
	})
	for _, node := range s.isr.replicas {
		if node != s.node && s.isr.follower(node) == nil {
			s.isr.followers = append(s.isr.followers, follower{
				node: node, fetched: unknownOffset, flushed: unknownOffset, life: s.nextLife(begin),
			})
		}
	}
	s.advance()
}

// forgetLeavers forgets how far the members were that another ISR leaves out.
// One may have left because its log is corrupt, and copy it anew: it is not taken
// back for what it had.
func (s *State) forgetLeavers(isr []int32) {
	for k := range s.isr.followers {
		f := &s.isr.followers[k]
		if slices.Contains(s.isr.committed, f.node) && !slices.Contains(isr, f.node) && !s.mutation.OldProgress {
			f.fetched, f.flushed, f.life = unknownOffset, unknownOffset, s.nextLife(false)
		}
	}
}

// nextLife numbers the life of a follower's log that begins now. Those that
// follow from the beginning of an epoch need none: the epoch says it.
func (s *State) nextLife(epochBegins bool) uint64 {
	if epochBegins || s.mutation.OldProgress {
		return 0
	}
	s.isr.lives++
	return s.isr.lives
}

// Registered tells the broker epoch that a follower is registered with. One that
// fetched with an older one has to fetch anew: the controller refuses what it
// was. Its log is the same until it says otherwise.
func (s *State) Registered(node int32, epoch uint64) {
	f := s.isr.follower(node)
	if f != nil && f.flushed != unknownOffset && f.brokerEpoch < epoch && f.registered < epoch {
		f.registered, f.life = epoch, s.nextLife(false)
	}
}

// Life is what a follower's next fetch has to carry in Fetch.Life, 0 if that
// does not matter.
func (s *State) Life(node int32) uint64 {
	if f := s.isr.follower(node); f != nil {
		return f.life
	}
	return 0
}

// advance moves the high watermark to the lowest flushed offset of the maximal
// ISR, while the committed ISR is large enough and no other replica is eligible.
func (s *State) advance() bool {
	if s.role != RoleLeader || (len(s.isr.committed) < s.cfg.MinISR || len(s.isr.eligible) > 0) && !s.mutation.NoMinISR {
		return false
	}
	low := s.flushed
	for k := range s.isr.followers {
		f := &s.isr.followers[k]
		member := s.isr.maximal(f.node)
		if s.mutation.CommittedISR {
			member = slices.Contains(s.isr.committed, f.node)
		}
		if f.flushed < low && member {
			low = f.flushed
		}
	}
	if low <= s.hw {
		return false
	}
	s.hw = low
	if s.keys.active {
		s.keys.settle(s.hw)
	}
	return true
}

// Flushed tells that this node's log is synced up to end. It reports whether
// the high watermark moved.
func (s *State) Flushed(end int64) (advanced bool) {
	if end > s.flushed {
		s.flushed = end
	}
	if s.role == RoleFollower {
		return s.follow()
	}
	return s.advance()
}

// FlushedEnd is the synced end of this node's log.
func (s *State) FlushedEnd() int64 { return s.flushed }

// Propose returns the change of the ISR that is due at time now, nil if none:
// members that have lagged too long are left out, replicas that have caught up
// are added. It notes who lags: call it now and then.
// One change is in flight at a time, until Apply or ProposalFailed.
func (s *State) Propose(now int64) *Proposal {
	if s.role != RoleLeader {
		return nil
	}
	for k := range s.isr.followers {
		s.isr.followers[k].observe(now, s.end)
	}
	if s.isr.proposal != nil {
		return nil
	}
	p := &Proposal{LeaderEpoch: s.leaderEpoch, PartitionEpoch: s.partitionEpoch, MinISR: int32(s.cfg.MinISR)}
	changed := s.BlockedByEligible()
	for _, node := range s.isr.replicas {
		f := s.isr.follower(node)
		member := slices.Contains(s.isr.committed, node)
		wanted := f == nil || s.wanted(now, f, member) // f is nil for the leader itself
		if wanted {
			m := Member{Node: node}
			if f != nil {
				m.BrokerEpoch = f.brokerEpoch
			}
			p.ISR = append(p.ISR, m)
		}
		changed = changed || wanted != member
	}
	if !changed {
		return nil
	}
	s.propose(p)
	return p
}

func (s *State) propose(p *Proposal) { s.isr.proposal, s.isr.stands = p, false }

// BlockedByEligible reports that the ISR is large enough to commit, once a proposal
// has ended the eligibility of the other replicas.
func (s *State) BlockedByEligible() bool {
	return len(s.isr.eligible) > 0 && len(s.isr.committed) >= s.cfg.MinISR
}

// fullLagMs replaces Limits.FollowerLag for a follower whose disk is full. It is
// about to stop copying, and writes should not wait for it.
const fullLagMs = 250

// SetFullNodes names the nodes whose disks are full. The slice is kept.
func (s *State) SetFullNodes(nodes []int32) { s.isr.full = nodes }

// wanted tells whether a follower belongs in the ISR.
func (s *State) wanted(now int64, f *follower, member bool) bool {
	lag, needs := s.limits.FollowerLag.Milliseconds(), max(s.hw, s.epochStart)
	if slices.Contains(s.isr.full, f.node) {
		lag, needs = min(lag, fullLagMs), s.end
	}
	if member {
		return !f.behind || now-f.since <= lag
	}
	return f.flushed != unknownOffset && f.flushed >= needs
}

// Exclude takes replicas that can't join now, for the controller takes them
// for dead or does not know the incarnation that fetched, out of p, the proposal
// in flight: else the whole of it is refused, and one dead follower of an idle
// partition, which lacks nothing, keeps the live ones out. Members of the
// committed ISR stay in it. left is what is to be asked for, nil if that is no
// change. It reports whether the watermark moved.
//
// Nothing is taken out of a proposal that stands: left is the committed ISR as
// it is then. The controller always grants that, and what it had not applied of
// the proposal until then is void.
func (s *State) Exclude(p *Proposal, absent []int32) (left *Proposal, advanced bool) {
	if p == nil || s.isr.proposal != p {
		return nil, false
	}
	left = &Proposal{LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, MinISR: p.MinISR}
	if s.isr.stands {
		for _, node := range s.isr.committed {
			left.ISR = append(left.ISR, Member{Node: node})
		}
		return left, false
	}
	joining := 0
	for _, m := range p.ISR {
		member := slices.Contains(s.isr.committed, m.Node)
		if !member && slices.Contains(absent, m.Node) {
			continue
		}
		if !member {
			joining++
		}
		left.ISR = append(left.ISR, m)
	}
	if joining == 0 && len(left.ISR) == len(s.isr.committed) && !s.BlockedByEligible() {
		left = nil
	}
	s.propose(left)
	return left, s.advance()
}

// Pending is the change of the ISR in flight, nil if none. Its executor repeats
// the request until its outcome is known.
func (s *State) Pending() *Proposal { return s.isr.proposal }

// ProposalStands tells that p was applied, or may have been or yet be: an
// outcome that is not known is never a no. The members that it adds count for
// the watermark until metadata tells, whatever is answered to a repetition.
func (s *State) ProposalStands(p *Proposal) {
	if p != nil && s.isr.proposal == p {
		s.isr.stands = true
	}
}

// ProposalFailed tells that p was refused, or was not sent. Unless it stands
// for an earlier attempt, it will never be applied. It reports whether the
// watermark moved.
func (s *State) ProposalFailed(p *Proposal) (advanced bool) {
	if p == nil || s.isr.proposal != p || s.isr.stands && !s.mutation.DoubtIsNo {
		return false
	}
	s.propose(nil)
	return s.advance()
}

// Missing is how many offsets a replica lacks of this leader's log, and how
// many that has; all of them if it has not been heard from.
func (s *State) Missing(node int32, start int64) (missing, total int64) {
	total = max(s.end-start, 0)
	f := s.isr.follower(node)
	if f == nil || f.flushed == unknownOffset {
		return total, total
	}
	return min(max(s.end-max(f.fetched, start), 0), total), total
}

// Lag is how far a follower is behind this leader.
type Lag struct {
	Node    int32
	Records int64 // offsets that it has not synced; all there are if it was never heard from
	Ms      int64 // since it had synced all that was there; 0: it has
}

// Lags appends the lag of every other replica to dst.
func (s *State) Lags(dst []Lag, now int64) []Lag {
	for i := range s.isr.followers {
		f := &s.isr.followers[i]
		lag := Lag{Node: f.node, Records: max(s.end-max(f.flushed, s.logStart), 0)}
		if f.behind && lag.Records > 0 {
			lag.Ms = max(now-f.since, 0)
		}
		dst = append(dst, lag)
	}
	return dst
}
