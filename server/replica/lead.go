package replica

import (
	"errors"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// errDeposed is why the waiters of a lost leadership get no answer.
var errDeposed = errors.New("the leader changed")

// Apply takes what metadata says of the partition; what is older than what is
// known is ignored. Slices are copied, or kept while the log is being cut to
// follow its leader: metadata is applied after that.
func (r *Replica) Apply(l partition.Leadership) {
	r.mu.Lock()
	if r.repairing {
		if r.later == nil || !l.OlderThan(r.later) {
			r.later = &l
		}
		r.mu.Unlock()
		return
	}
	if l.LeaderEpoch > r.st.LeaderEpoch() {
		r.seal() // a batch belongs to the epoch that its records were accepted in
	}
	led, before := r.st.Role() == partition.RoleLeader, r.st.HighWatermark()
	served := r.st.FollowerReadable() == nil
	ahead := r.st.Ahead()
	changed := r.st.Apply(l)
	stopsServing := served && r.st.FollowerReadable() != nil // waiting readers must turn to the leader
	leads := r.st.Role() == partition.RoleLeader
	var woken wake
	if led && !leads {
		woken = r.failWaiters(errDeposed)
		r.keys.drop()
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
	if leads {
		r.repeatTrim(r.snap.leaderStart.End, r.snap.leaderStart.Epoch)
		for _, t := range l.Trims {
			r.repeatTrim(t.End, t.Epoch)
		}
	}
	r.unblock()
	moved := r.st.HighWatermark() != before
	woken = append(woken, r.advanced(moved)...)
	r.mu.Unlock()
	woken.open()
	switch {
	case changed || moved || stopsServing:
		r.changed()
	case leads: // a follower may have to be asked anew
		r.grew()
	}
}

// BecomeLeader makes this node the leader in the given epoch.
func (r *Replica) BecomeLeader(epoch, partitionEpoch int32, replicas, isr []int32) {
	r.Apply(partition.Leadership{
		Leader: r.opts.Node, LeaderEpoch: epoch, PartitionEpoch: partitionEpoch, Replicas: replicas, ISR: isr,
	})
}

// BecomeFollower makes another node, 0 for none yet, the leader in the given
// epoch.
func (r *Replica) BecomeFollower(epoch, leader int32) {
	r.Apply(partition.Leadership{Leader: leader, LeaderEpoch: epoch})
}

// Role is what this node is to the partition.
func (r *Replica) Role() partition.Role {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.Role()
}

// ISR is the committed in-sync replicas as metadata last told; read-only.
func (r *Replica) ISR() []int32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.ISR()
}

// ID names the partition.
func (r *Replica) ID() plog.ID { return r.opts.ID }

// Electable tells the epoch that this node leads in and the other nodes that
// may be elected meanwhile; a NotLeaderError if it does not lead.
func (r *Replica) Electable() (epoch int32, nodes []int32, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	epoch = r.st.LeaderEpoch()
	return epoch, r.st.Electable(), r.st.Leading(epoch)
}

// Tick proposes the change of the ISR that is due; call it about once a
// second on partitions with more than one replica.
func (r *Replica) Tick() {
	now := r.elapsedMs()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.propose(now)
	r.holdPurge(now)
}

// SetFullNodes names the nodes whose disks are full: such a follower leaves the ISR
// soon after it begins to lag. The slice is kept.
func (r *Replica) SetFullNodes(nodes []int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.st.SetFullNodes(nodes)
}

// repeatTrim hides the records below start at once, except those of leader epochs after
// epoch, and deletes them once a snapshot is saved. Under mu.
func (r *Replica) repeatTrim(start int64, epoch int32) {
	if _, end := r.log.EpochEnd(epoch); end >= 0 {
		start = min(start, end)
	}
	if start = min(start, r.st.FlushedEnd()); start > r.log.LogStart() && r.st.SetLogStart(start) {
		r.snap.owed = start
		r.snapshotNow()
	}
}

// unblock proposes at once what commits would otherwise wait a Tick for. Under mu.
func (r *Replica) unblock() {
	if r.st.BlockedByEligible() {
		r.propose(r.elapsedMs())
	}
}

func (r *Replica) propose(now int64) {
	if p := r.st.Propose(now); p != nil {
		r.opts.OnProposal(p)
	}
}

// Life is what a follower's next fetch has to carry: see partition.Fetch.
func (r *Replica) Life(node int32) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.Life(node)
}

// Registered tells the broker epoch that a follower is registered with: see
// partition.State.Registered.
func (r *Replica) Registered(node int32, epoch uint64) {
	r.mu.Lock()
	before := r.st.Life(node)
	r.st.Registered(node, epoch)
	again := r.st.Life(node) != before
	r.mu.Unlock()
	if again {
		r.grew()
	}
}

// PendingISR is the change of the ISR in flight, nil if none.
func (r *Replica) PendingISR() *partition.Proposal {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st.Pending()
}

// ProposalStands tells that p was applied, or may have been or yet be: see
// partition.State.ProposalStands.
func (r *Replica) ProposalStands(p *partition.Proposal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.st.ProposalStands(p)
}

// ProposalFailed tells that p was refused, or not sent.
func (r *Replica) ProposalFailed(p *partition.Proposal) {
	r.decide(func() bool { return r.st.ProposalFailed(p) })
}

// Exclude tells what to ask for while some nodes can't join, nil if nothing:
// see partition.State.Exclude.
func (r *Replica) Exclude(p *partition.Proposal, absent []int32) (left *partition.Proposal) {
	r.decide(func() (advanced bool) {
		left, advanced = r.st.Exclude(p, absent)
		return advanced
	})
	return left
}

// decide runs what ends or changes a proposal, which may move the watermark.
func (r *Replica) decide(change func() (advanced bool)) {
	r.mu.Lock()
	advanced := change()
	woken := r.advanced(advanced)
	r.mu.Unlock()
	woken.open()
	if advanced {
		r.changed()
	}
}

// Missing is how many offsets a replica lacks of this leader's log, and how
// many that has; none if this node does not lead.
func (r *Replica) Missing(node int32) (missing, total int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.offsets()
	if r.st.Role() != partition.RoleLeader {
		return 0, 0
	}
	return r.st.Missing(node, r.localStart(o.LogStart))
}

// Lags appends how far the followers are behind to dst; none if this node does
// not lead.
func (r *Replica) Lags(dst []partition.Lag) []partition.Lag {
	now := r.elapsedMs()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.st.Role() != partition.RoleLeader {
		return dst
	}
	return r.st.Lags(dst, now)
}

// Yield prepares this leader for its successor: for the given time, or until
// metadata names the next leader, appends are refused as those between two
// leaders are, with partition.ErrNotLeader. The channel is closed when what was
// accepted before has been committed, or never will be by this leader.
func (r *Replica) Yield(hold time.Duration) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down != nil || r.st.Role() != partition.RoleLeader {
		return opened
	}
	r.st.Yield()
	r.resumes = r.elapsedMs() + hold.Milliseconds()
	if end := r.st.End(); end > r.st.HighWatermark() {
		return r.gateAt(end).committedCh()
	}
	return opened
}

// resume has a leader go on that yielded for long enough and was not replaced.
func (r *Replica) resume(now moment) {
	if r.st.Yielding() && now.elapsed >= r.resumes {
		r.st.Resume()
	}
}
