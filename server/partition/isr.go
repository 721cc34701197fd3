package partition

import (
	"slices"
)

// unknownOffset is the offset of a follower that has not reported its progress yet.
const unknownOffset int64 = -1

// follower is the leader's view of another replica's progress.
type follower struct {
	node        int32
	brokerEpoch uint64 // broker epoch in the follower's last fetch
	fetched     int64  // the follower's log end offset
	flushed     int64  // end of the synced part of the follower's log, or unknownOffset before its first fetch
	incarnation uint64 // number that the follower's fetches must echo, to prove they are not stale; 0 accepts any
	registered  uint64 // newest broker epoch for which State.Registered has changed incarnation

	// While behind is set, the follower has not yet synced up to offset target, which was the leader's log
	// end offset at time since (Unix milliseconds). The follower's lag is measured from that time.
	behind        bool
	since, target int64
	// If reached is set, the follower has synced the log as it was at time reachedSince.
	reached      bool
	reachedSince int64
	wasEvicted   bool // and has not been in the ISR since
	awaited      bool // see State.AwaitEvicted
}

// updateLag compares the follower's progress with the leader's log end offset. The lag timer
// restarts whenever the follower reaches its previous target.
func (f *follower) updateLag(now, end int64) {
	f.since = min(f.since, now) // a clock that was set back must not extend the lag timeout
	if f.behind && f.flushed >= f.target {
		f.reached, f.reachedSince = true, f.since
	}
	switch {
	case f.flushed >= end:
		f.behind = false
	case !f.behind || f.flushed >= f.target:
		f.behind, f.since, f.target = true, now, end
	}
}

// isrState holds the ISR, the ISR change in flight, and the progress of each follower.
type isrState struct {
	replicas     []int32
	committed    []int32
	eligible     []int32 // replicas outside the ISR that may be elected; they block the high watermark
	full         []int32 // nodes whose disks are full
	evictions    Evictions
	proposal     *Proposal // the ISR change in flight, or nil
	maybeApplied bool      // the controller has applied the ISR change in flight, or may still apply it
	followers    []follower
	incarnations uint64 // counter for the numbers that followers must echo to prove that a fetch is not stale
}

// Proposal is an ISR change that the leader requests from the controller (AlterPartition). The
// controller applies it only if both epochs still match.
type Proposal struct {
	LeaderEpoch, PartitionEpoch int32
	ISR                         []Member
	// MinISR is the leader's min.insync.replicas. If the new ISR has at least this size, the
	// controller clears the eligible replicas (KIP-966).
	MinISR int32
}

// Member is a replica in a proposed ISR. For a follower, BrokerEpoch comes from its last fetch, and the
// controller rejects the proposal if the follower has registered again since (KIP-903). For the leader,
// BrokerEpoch is 0, because the request to the controller has a separate field for it.
type Member struct {
	Node        int32
	BrokerEpoch uint64
}

// has reports whether node is in the proposed ISR. p may be nil.
func (p *Proposal) has(node int32) bool {
	return p != nil && slices.ContainsFunc(p.ISR, func(m Member) bool { return m.Node == node })
}

func (i *isrState) follower(node int32) *follower {
	for k := range i.followers {
		if i.followers[k].node == node {
			return &i.followers[k]
		}
	}
	return nil
}

// inMaximalISR reports whether node is in the committed ISR or in the proposal in flight.
func (i *isrState) inMaximalISR(node int32) bool {
	return slices.Contains(i.committed, node) || i.proposal.has(node)
}

// Electable returns, in a new slice, the other nodes that could be elected to succeed this leader: those in
// the committed or proposed ISR, and the eligible leader replicas (KIP-966).
func (s *State) Electable() (nodes []int32) {
	for _, n := range s.isr.replicas {
		if n != s.node && (s.isr.inMaximalISR(n) || slices.Contains(s.isr.eligible, n)) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// InMaximalISR reports whether node is in the committed ISR or in the proposal in flight.
func (s *State) InMaximalISR(node int32) bool { return s.isr.inMaximalISR(node) }

// Complete reports whether the latest metadata lists this replica as in sync or eligible.
func (s *State) Complete() bool {
	return slices.Contains(s.isr.committed, s.node) || slices.Contains(s.isr.eligible, s.node)
}

// ISR returns the committed in-sync replicas from the latest metadata. Do not modify the slice.
func (s *State) ISR() []int32 { return s.isr.committed }

// Leadership is a partition's leader and replica sets, as recorded in the cluster metadata.
type Leadership struct {
	Leader                      int32 // node id, or 0 if there is no leader
	LeaderEpoch, PartitionEpoch int32
	Replicas, ISR               []int32
	Eligible                    []int32 // replicas outside the ISR that may still be elected (KIP-966)
	// Trims lists the deletions of the log's oldest records that this replica may have missed. Each deletes
	// the records below offset End whose leader epoch is at most Epoch.
	Trims []EpochEnd
}

// OlderThan reports whether l precedes m, comparing the leader epoch and then the partition epoch.
func (l *Leadership) OlderThan(m *Leadership) bool {
	return l.LeaderEpoch < m.LeaderEpoch || l.LeaderEpoch == m.LeaderEpoch && l.PartitionEpoch < m.PartitionEpoch
}

// Apply updates the state from cluster metadata, and ignores metadata with older epochs. It reports whether
// the role, leader or leader epoch changed. If this node has lost the leadership, the caller must fail the
// requests that still wait on it. The slices in l are copied.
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
		s.setProposal(nil) // the proposal was applied, or its epochs can no longer match
	}
	if !changed {
		s.resetLeavers(l.ISR)
	}
	s.partitionEpoch = l.PartitionEpoch
	s.isr.committed = slices.Clone(l.ISR)
	s.isr.replicas = slices.Clone(l.Replicas)
	s.isr.eligible = slices.Clone(l.Eligible)
	if changed {
		s.role, s.leader, s.leaderEpoch = role, l.Leader, l.LeaderEpoch
		s.yielding, s.yieldWindow, s.resumed = false, window{}, 0
		s.leaderHW, s.matched = 0, false
		s.isr.followers = nil
	}
	if role == RoleLeader {
		s.lead(changed)
	} else {
		s.keys = newKeyIndex(s.limits.Keys)
	}
	return changed
}

// lead updates the leader's list of followers and its high watermark. begin is set when a new leadership starts.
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
				node: node, fetched: unknownOffset, flushed: unknownOffset, incarnation: s.nextIncarnation(begin),
			})
		}
	}
	s.advanceLeaderHW()
}

// resetLeavers discards the progress of followers that the new ISR removes. Such a follower may
// have left because its log is corrupt and must be replicated again, so it must not rejoin the ISR
// based on its old progress.
func (s *State) resetLeavers(isr []int32) {
	for k := range s.isr.followers {
		f := &s.isr.followers[k]
		if slices.Contains(s.isr.committed, f.node) && !slices.Contains(isr, f.node) && !s.mutation.OldProgress {
			f.fetched, f.flushed, f.incarnation = unknownOffset, unknownOffset, s.nextIncarnation(false)
			f.reached, f.awaited = false, false
		}
	}
}

// nextIncarnation returns a new number for a follower to echo in Fetch.Life, which invalidates its fetches in flight.
// At the start of a leader epoch it returns 0 (accept any fetch), because older fetches have a stale epoch anyway.
func (s *State) nextIncarnation(epochBegins bool) uint64 {
	if epochBegins || s.mutation.OldProgress {
		return 0
	}
	s.isr.incarnations++
	return s.isr.incarnations
}

// Registered tells the leader that a follower has registered with the controller under a new broker epoch.
// The leader takes the broker epochs for its ISR proposals from fetches, and the controller rejects
// outdated ones. So the follower is forced to send a new fetch. Its recorded progress is kept until then.
func (s *State) Registered(node int32, epoch uint64) {
	f := s.isr.follower(node)
	if f != nil && f.flushed != unknownOffset && f.brokerEpoch < epoch && f.registered < epoch {
		f.registered, f.incarnation = epoch, s.nextIncarnation(false)
	}
}

// Life returns the number that a follower's fetches must echo in Fetch.Life, or 0 if any is accepted. The leader
// changes the number when the follower may have discarded its log, to reject fetches that describe the old log.
func (s *State) Life(node int32) uint64 {
	if f := s.isr.follower(node); f != nil {
		return f.incarnation
	}
	return 0
}

// advanceLeaderHW raises the high watermark to the lowest synced offset of the replicas in the committed or
// proposed ISR, and reports whether it moved or a pending advance was confirmed. It does nothing while the
// committed ISR is smaller than MinISR or a replica outside the ISR is eligible for election.
func (s *State) advanceLeaderHW() bool {
	if s.role != RoleLeader || (len(s.isr.committed) < s.cfg.MinISR || len(s.isr.eligible) > 0) && !s.mutation.NoMinISR {
		return false
	}
	low := s.flushed
	for k := range s.isr.followers {
		f := &s.isr.followers[k]
		member := s.isr.inMaximalISR(f.node)
		if s.mutation.CommittedISR {
			member = slices.Contains(s.isr.committed, f.node)
		}
		if f.flushed < low && (member || f.awaited) {
			low = f.flushed
		}
	}
	if low < s.hw || low == s.hw && !s.advancePending {
		return false
	}
	s.hw, s.advancePending = low, false
	if s.keys.active {
		s.keys.settle(s.hw)
	}
	return true
}

// Flushed records that this node's log is synced up to end. It reports whether the high watermark advanced.
func (s *State) Flushed(end int64) (advanced bool) {
	s.flushed = max(s.flushed, end)
	if s.role == RoleFollower {
		return s.advanceFollowerHW()
	}
	return s.advanceLeaderHW()
}

// FlushedEnd returns the end of the synced part of this node's log.
func (s *State) FlushedEnd() int64 { return s.flushed }

// Propose returns the ISR change that is due at time now, or nil. The change removes followers that have
// lagged too long and adds those that have caught up. Call it periodically, because it also updates the lag
// timers. It returns nil while an earlier proposal is in flight; see Apply and ProposalFailed.
func (s *State) Propose(now int64) *Proposal {
	if s.role != RoleLeader {
		return nil
	}
	for k := range s.isr.followers {
		s.isr.followers[k].updateLag(now, s.end)
	}
	if s.isr.proposal != nil {
		return nil
	}
	p := &Proposal{LeaderEpoch: s.leaderEpoch, PartitionEpoch: s.partitionEpoch, MinISR: int32(s.cfg.MinISR)}
	for _, node := range s.isr.replicas {
		f := s.isr.follower(node)
		member := slices.Contains(s.isr.committed, node)
		wanted := f == nil || s.belongsInISR(now, f, member) // f is nil for the leader itself
		if wanted {
			m := Member{Node: node}
			if f != nil {
				m.BrokerEpoch = f.brokerEpoch
			}
			p.ISR = append(p.ISR, m)
		}
	}
	p.ISR = s.evict(p.ISR)
	joins := func(m Member) bool { return !slices.Contains(s.isr.committed, m.Node) }
	if len(p.ISR) == len(s.isr.committed) && !slices.ContainsFunc(p.ISR, joins) && !s.BlockedByEligible() {
		return nil
	}
	s.setProposal(p)
	return p
}

func (s *State) setProposal(p *Proposal) { s.isr.proposal, s.isr.maybeApplied = p, false }

// BlockedByEligible reports whether only the eligible leader replicas (KIP-966) keep the high watermark from advancing.
// The ISR is then large enough again, so any ISR proposal makes the controller clear the list of eligible replicas.
func (s *State) BlockedByEligible() bool {
	return len(s.isr.eligible) > 0 && len(s.isr.committed) >= s.cfg.MinISR
}

// fullLagMs is the lag, in milliseconds, after which a follower with a full disk is removed from the ISR. It replaces
// Limits.FollowerLag, because that follower is about to stop replicating, and writes should not wait for it.
const fullLagMs = 250

// SetFullNodes sets the nodes whose disks are full. It retains the slice.
func (s *State) SetFullNodes(nodes []int32) { s.isr.full = nodes }

// belongsInISR reports whether a follower should be in the ISR. A member stays until it exceeds the
// lag limit; any other follower must first catch up.
func (s *State) belongsInISR(now int64, f *follower, member bool) bool {
	lag, needs := s.limits.FollowerLag.Milliseconds(), max(s.hw, s.epochStart)
	if slices.Contains(s.isr.full, f.node) {
		lag, needs = min(lag, fullLagMs), s.end
	}
	if member {
		return !f.behind || now-f.since <= lag
	}
	return f.flushed != unknownOffset && f.flushed >= needs
}

// Exclude keeps dead followers from blocking p, the ISR change in flight. absent lists the nodes that the
// controller considers dead or knows under another broker epoch. The controller rejects any proposal that
// adds such a node. On an idle partition a dead follower never lags, so every proposal would add it, and no
// live follower could join. Exclude therefore returns a proposal that adds no absent node, or nil if no
// change remains. It also reports whether the high watermark advanced.
//
// If the controller may already have applied p (see ProposalStands), p cannot be withdrawn. Exclude then returns a
// proposal of the unchanged ISR. Applying it raises the partition epoch, so a delayed p can no longer succeed.
func (s *State) Exclude(p *Proposal, absent []int32) (remaining *Proposal, advanced bool) {
	if p == nil || s.isr.proposal != p {
		return nil, false
	}
	remaining = &Proposal{LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, MinISR: p.MinISR}
	if s.isr.maybeApplied {
		for _, node := range s.isr.committed {
			remaining.ISR = append(remaining.ISR, Member{Node: node})
		}
		return remaining, false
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
		remaining.ISR = append(remaining.ISR, m)
	}
	if joining == 0 && len(remaining.ISR) == len(s.isr.committed) && !s.BlockedByEligible() {
		remaining = nil
	}
	s.setProposal(remaining)
	return remaining, s.advanceLeaderHW()
}

// Pending returns the ISR change in flight, or nil. The caller resends it until the outcome is known.
func (s *State) Pending() *Proposal { return s.isr.proposal }

// ProposalStands records that the controller has applied the ISR change p, or may have. Until new metadata
// arrives, the high watermark then waits for the replicas that p adds. A rejected retry of p does not end
// that wait, because the first attempt may have succeeded.
func (s *State) ProposalStands(p *Proposal) {
	if p != nil && s.isr.proposal == p {
		s.isr.maybeApplied = true
	}
}

// ProposalFailed records that the ISR change p was rejected or never sent. It drops p, unless an earlier
// attempt may have succeeded (see ProposalStands). It reports whether the high watermark advanced.
func (s *State) ProposalFailed(p *Proposal) (advanced bool) {
	if p == nil || s.isr.proposal != p || s.isr.maybeApplied && !s.mutation.DoubtIsNo {
		return false
	}
	s.setProposal(nil)
	return s.advanceLeaderHW()
}

// Missing returns how many offsets a replica still has to fetch, and how many this leader's log has, both
// counted from offset start. A replica that has not fetched yet lacks all of them.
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
	Records int64 // offsets that the follower has not synced; the whole log if it has not fetched yet
	Ms      int64 // milliseconds since the follower was last caught up; 0 if it is caught up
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
