package replica

import (
	"errors"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// errDeposed fails the waiting appends of a replica that has lost leadership.
var errDeposed = errors.New("the leader changed")

// Apply applies the partition's leader and replica sets, unless l is older than the current metadata. It copies
// the slices in l. While the log is being truncated or reset, it retains l instead and applies it afterward.
func (r *Replica) Apply(l partition.Leadership) {
	r.dropStateBeforeLeading(&l)
	r.mu.Lock()
	if r.repairing {
		if r.deferred == nil || !l.OlderThan(r.deferred) {
			r.deferred = &l
		}
		r.mu.Unlock()
		return
	}
	if l.LeaderEpoch > r.st.LeaderEpoch() {
		r.seal() // a batch belongs to the epoch that its records were accepted in
	}
	led, before := r.st.Role() == partition.RoleLeader, r.st.HighWatermark()
	pending := r.st.AdvancePending()
	served := r.st.FollowerReadable() == nil
	ahead, elected := r.st.Ahead(), l
	// A range that this or a later epoch has stored is not older than the election.
	resumes := l.Leader == r.opts.Node && l.LeaderEpoch >= r.st.LeaderEpoch() && l.LeaderEpoch > r.remote.LeaderEpoch && r.down == nil &&
		(!led || l.LeaderEpoch > r.st.LeaderEpoch()) && r.lacksRemote()
	cuts := l.Leader == r.opts.Node && r.cut != nil && l.LeaderEpoch == r.cut.Epoch && l.LeaderEpoch > r.st.LeaderEpoch() && r.down == nil && r.st.Mirrored() && !resumes
	if resumes || cuts {
		l.Leader = 0
	}
	changed := r.st.Apply(l)
	stopsServing := served && r.st.FollowerReadable() != nil // waiting readers must switch to the leader
	leads := r.st.Role() == partition.RoleLeader
	var woken wakeups
	if led && !leads {
		woken = r.failWaiters(errDeposed)
	}
	if changed {
		r.forgetCopies()
	}
	if leads && ahead && !r.st.Ahead() {
		r.replaceLostState()
	}
	if r.stateEpoch < 0 {
		r.stateEpoch = l.LeaderEpoch
	}
	if resumes {
		woken = append(woken, r.resumeAtRemoteEnd(elected)...)
	}
	if cuts {
		woken = append(woken, r.cutBeforeLeading(elected)...)
	}
	if leads {
		r.repeatTrim(r.remote.Start, l.LeaderEpoch)
		r.repeatTrim(r.snap.leaderStart.End, r.snap.leaderStart.Epoch)
		for _, t := range l.Trims {
			r.repeatTrim(t.End, t.Epoch)
		}
	}
	r.proposeIfBlocked()
	moved := r.st.HighWatermark() != before || pending && !r.st.AdvancePending()
	woken = append(woken, r.afterAdvance(moved)...)
	r.mu.Unlock()
	woken.wake()
	switch {
	case changed || moved || stopsServing:
		r.notifyAll()
	case leads: // a follower that left the ISR may have to resend its position
		r.notifyWatchers()
	}
}

// BecomeLeader makes this node the leader in the given epoch.
func (r *Replica) BecomeLeader(epoch, partitionEpoch int32, replicas, isr []int32) {
	r.Apply(partition.Leadership{
		Leader: r.opts.Node, LeaderEpoch: epoch, PartitionEpoch: partitionEpoch, Replicas: replicas, ISR: isr,
	})
}

// BecomeFollower makes this node follow leader in the given epoch; 0 means no leader yet.
func (r *Replica) BecomeFollower(epoch, leader int32) {
	r.Apply(partition.Leadership{Leader: leader, LeaderEpoch: epoch})
}

// Role returns this node's role in the partition.
func (r *Replica) Role() partition.Role {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.Role()
}

// ISR returns the in-sync replicas according to the last metadata. The slice is read-only.
func (r *Replica) ISR() []int32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.ISR()
}

// ID identifies the partition.
func (r *Replica) ID() plog.ID { return r.opts.ID }

// Electable returns the current leader epoch and the other nodes that the controller may elect during it.
// The error is a partition.NotLeaderError if this node is not the leader.
func (r *Replica) Electable() (epoch int32, nodes []int32, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	epoch = r.st.LeaderEpoch()
	return epoch, r.st.Electable(), r.st.Leading(epoch)
}

// InMaximalISR reports whether this node leads in the given epoch, and node is in the ISR or proposed for it.
func (r *Replica) InMaximalISR(epoch, node int32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.Leading(epoch) == nil && r.st.InMaximalISR(node)
}

// WaitsFor reports whether this leader's high watermark waits for a follower.
func (r *Replica) WaitsFor(node int32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.WaitsFor(node)
}

// Tick proposes an ISR change if one is due, and sends the acknowledgments that have waited for Options.Leased. Call
// it about once a second if there are followers.
func (r *Replica) Tick() {
	now := r.elapsedMs()
	var acknowledged wakeups
	r.updateProposal(func() bool {
		r.propose(now)
		r.holdPurge(now)
		acknowledged = r.acknowledgeSynced()
		return r.st.AwaitEvicted(now)
	})
	acknowledged.wake()
}

// SetFullNodes sets the nodes whose disks are full. Such a follower leaves the ISR soon after it begins to
// lag. The replica retains the slice.
func (r *Replica) SetFullNodes(nodes []int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.st.SetFullNodes(nodes)
}

// repeatTrim makes a new leader apply a trim that the leader of an earlier epoch made. It hides the records below
// start immediately, and deletes them after the next snapshot. Records of later epochs stay. The caller holds mu.
func (r *Replica) repeatTrim(start int64, epoch int32) {
	if _, end := r.log.EpochEnd(epoch); end >= 0 {
		start = min(start, end)
	}
	if start = min(start, r.st.FlushedEnd()); start > r.log.StartOffset() && r.st.SetLogStart(start) {
		r.snap.pendingTrim = start
		r.snapshotNow()
	}
}

// proposeIfBlocked proposes an ISR change without waiting for Tick if replicas outside the ISR are still eligible for
// election (KIP-966). They block the high watermark until a proposal ends their eligibility. Writes may also be
// waiting for an evicted node to leave or rejoin. The caller holds mu.
func (r *Replica) proposeIfBlocked() {
	if r.st.BlockedByEligible() || len(r.opts.Evictions().Nodes) > 0 {
		r.propose(r.elapsedMs())
	}
}

func (r *Replica) propose(now int64) {
	r.st.SetEvictions(r.opts.Evictions())
	if p := r.st.Propose(now); p != nil {
		r.opts.OnProposal(p)
	}
}

// Life returns the number that a follower's fetches must carry to prove that they are not stale, or 0 for any.
func (r *Replica) Life(node int32) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.Life(node)
}

// Registered records a follower's current broker epoch; see partition.State.Registered.
func (r *Replica) Registered(node int32, epoch uint64) {
	r.mu.Lock()
	before := r.st.Life(node)
	r.st.Registered(node, epoch)
	again := r.st.Life(node) != before
	r.mu.Unlock()
	if again {
		r.notifyWatchers()
	}
}

// PendingISR returns the ISR change in flight, or nil.
func (r *Replica) PendingISR() *partition.Proposal {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.Pending()
}

// ProposalStands records that the controller has applied the ISR change p, or that the outcome is unknown.
// The replicas that p adds then hold back the high watermark until new metadata arrives.
func (r *Replica) ProposalStands(p *partition.Proposal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.st.ProposalStands(p)
}

// ProposalFailed records that the ISR change p was rejected by the controller or never sent.
func (r *Replica) ProposalFailed(p *partition.Proposal) {
	r.updateProposal(func() bool { return r.st.ProposalFailed(p) })
}

// Exclude changes the ISR proposal p so that it adds none of the absent nodes, which are dead or have registered
// again. It returns the remaining proposal, or nil if no change remains; see partition.State.Exclude.
func (r *Replica) Exclude(p *partition.Proposal, absent []int32) (left *partition.Proposal) {
	r.updateProposal(func() (advanced bool) {
		left, advanced = r.st.Exclude(p, absent)
		return advanced
	})
	return left
}

// updateProposal calls change under mu, and wakes the waiters if it advanced the high watermark.
func (r *Replica) updateProposal(change func() (advanced bool)) {
	r.mu.Lock()
	advanced := change()
	woken := r.afterAdvance(advanced)
	r.mu.Unlock()
	woken.wake()
	if advanced {
		r.notifyAll()
	}
}

// Missing returns how many offsets a follower has yet to copy, and how many there are to copy in total.
// Both are 0 if this node is not the leader.
func (r *Replica) Missing(node int32) (missing, total int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.localOffsets()
	if r.st.Role() != partition.RoleLeader {
		return 0, 0
	}
	return r.st.Missing(node, r.localStart(o.LogStart))
}

// Lags appends each follower's lag to dst, if this node is the leader.
func (r *Replica) Lags(dst []partition.Lag) []partition.Lag {
	now := r.elapsedMs()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.st.Role() != partition.RoleLeader {
		return dst
	}
	return r.st.Lags(dst, now)
}

// Yield pauses appends to prepare a leadership transfer. They fail with partition.ErrNotLeader until hold has
// elapsed or the metadata names the next leader. The returned channel is closed when all earlier appends are
// committed, or when this leader can no longer commit them.
func (r *Replica) Yield(hold time.Duration) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down != nil || r.st.Role() != partition.RoleLeader {
		return closedChan
	}
	r.st.Yield()
	r.yieldUntil = r.elapsedMs() + hold.Milliseconds()
	if end := r.st.End(); end > r.st.HighWatermark() {
		return r.gateAt(end).committedCh()
	}
	return closedChan
}

// endYieldIfDue accepts appends again if the time given to Yield has passed without a new leader.
func (r *Replica) endYieldIfDue(now moment) {
	if r.st.Yielding() && now.elapsed >= r.yieldUntil {
		r.st.Resume()
	}
}
