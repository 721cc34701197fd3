package raft

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/chroniklog/chronik/raft/meta"
)

// Node is a member of the metadata raft group. Its methods are safe for concurrent use.
type Node struct {
	opts  Options
	ident atomic.Pointer[identity]

	// imageMu guards image. Only the event loop (Node.run) writes to the image.
	imageMu sync.RWMutex
	image   *meta.Image

	// Once the event loop has started, only it may use core and disk.
	core *Core
	disk *Disk

	calls generations // contexts of the waiting Propose and Await calls, which EndStalled cancels

	inbox     chan *pb.Message
	proposals chan *proposal
	control   chan func(*Core)
	waiters   waiters
	reads     pendingReads

	status            atomic.Pointer[Status]
	leaderChanged     broadcast     // signals a new leader or term, or an unreachable leader
	unreachableLeader atomic.Uint64 // raft id of the leader if sending to it failed
	heard             atomic.Bool   // a raft message has arrived since discoverPeers last looked
	membersUpdated    broadcast
	ready             chan struct{}
	// refused and waiting say why this node has not joined its cluster; see the methods Refused and Waiting.
	refused chan error
	waiting atomic.Pointer[error]
	// launched is true once the log is open. Before that, the nodes of a new cluster must agree on its
	// initial state (Seed). They do so by comparing hashes of it, and seedHash is this node's hash.
	launched   atomic.Bool
	seedHash   atomic.Pointer[string]
	snapshotMu sync.Mutex // held while a snapshot is being received

	membership membership

	turns         atomic.Uint64 // iterations of the event loop
	progress      progress
	confirmations confirmations
	clock         electionClock
	appended      bool                  // the event loop has stepped a MsgApp since its last round
	round         atomic.Pointer[round] // nil between rounds

	stop   context.CancelFunc
	ctx    context.Context
	group  sync.WaitGroup
	closed atomic.Bool
	failed atomic.Pointer[error]
}

// Status is the node's view of the metadata group.
type Status struct {
	Term, Commit, Applied, LastIndex uint64
	// Leader is the controller's node id, or 0 if no controller is known.
	Leader NodeID
	// Voters and Learners are node ids. During a membership change, a node may be in both.
	Voters, Learners []NodeID
	// Changing is true during joint consensus, when a majority of the old voters is also required.
	Changing bool
	// Alone is the time at which this node lost contact with the controller. It is zero if the node knows a
	// controller now, or has not known one since it started.
	Alone  time.Time
	State  string // "booting", "StateFollower", "StateLeader", …
	RaftID uint64
	leader uint64
	voters []uint64 // raft ids of the voters

	confirmed time.Time // see UnconfirmedFor
}

// Controller reports whether this node is the controller, that is, the raft leader.
func (s Status) Controller() bool { return s.leader != 0 && s.leader == s.RaftID }

// Open starts a node. A sole voter or an existing member opens its log here, which can fail with ErrCorrupt
// or ErrDiskFull. Any other node must first find its cluster, and does so in the background; see Ready.
func Open(ctx context.Context, o Options) (*Node, error) {
	if err := o.defaults(); err != nil {
		return nil, err
	}
	n := &Node{
		opts:      o,
		image:     meta.NewImage(),
		inbox:     make(chan *pb.Message, maxInbox),
		proposals: make(chan *proposal, maxProposals),
		control:   make(chan func(*Core), 64),
		ready:     make(chan struct{}),
		refused:   make(chan error, 1),

		confirmations: confirmations{},
	}
	n.leaderChanged.init()
	n.membersUpdated.init()
	n.waiters.init()
	n.ctx, n.stop = context.WithCancel(context.WithoutCancel(ctx))
	n.status.Store(&Status{State: "booting"})
	if err := n.start(ctx); err != nil {
		n.stop()
		n.group.Wait()
		if o.Transport != nil {
			err = errors.Join(err, o.Transport.Close())
		}
		if n.disk != nil {
			err = errors.Join(err, n.disk.Close())
		}
		return nil, fmt.Errorf("open metadata log: %w", err)
	}
	return n, nil
}

func (n *Node) start(ctx context.Context) error {
	if err := n.opts.FS.MkdirAll(filepath.ToSlash(n.opts.Dir)); err != nil {
		return err
	}
	if err := n.loadOrCreateIdentity(); err != nil {
		return err
	}
	if err := n.checkExpected(); err != nil {
		return err
	}
	if n.opts.Transport != nil {
		if n.opts.ClusterID != "" {
			n.opts.Transport.SetMembers(n.opts.ClusterID, nil)
		}
		if err := n.opts.Transport.Start(Self{RaftID: n.id().raftID, Node: n.opts.NodeID}, n); err != nil {
			return err
		}
	}
	return n.boot(ctx)
}

// launch creates the raft state machine (Core) on top of the opened log d, and starts the event loop.
func (n *Node) launch(d *Disk) error {
	core, err := NewCore(CoreConfig{
		ID:           n.id().raftID,
		Storage:      d,
		Fence:        d.fence,
		Send:         n.send,
		Lock:         &n.imageMu,
		OnApply:      n.onApply,
		OnResult:     n.onResult,
		Logger:       n.opts.Logger,
		CompactEvery: n.opts.CompactEvery,
		CompactKeep:  n.opts.CompactKeep,
	})
	if err != nil {
		return errors.Join(err, d.Close())
	}
	core.onRead = n.reads.resolve
	n.disk, n.core = d, core
	n.imageMu.Lock()
	n.image = core.Image()
	n.imageMu.Unlock()
	n.membersChanged()
	if voters := core.State().Conf.GetVoters(); len(voters) == 1 && voters[0] == n.id().raftID {
		if err := core.Campaign(); err != nil {
			return errors.Join(fmt.Errorf("campaign: %w", err), d.Close())
		}
	}
	n.publishStatus()
	n.launched.Store(true)
	n.group.Go(n.run)
	if n.opts.Transport != nil {
		n.group.Go(n.discoverPeers)
	}
	return nil
}

// View calls f with the current metadata image, under a read lock. The lock blocks the event loop, so f
// must be short and must not call the node's methods. f must clone any data that it keeps.
func (n *Node) View(f func(*meta.Image)) {
	n.imageMu.RLock()
	defer n.imageMu.RUnlock()
	f(n.image)
}

// Status returns the node's state as of the last iteration of the event loop.
func (n *Node) Status() Status { return *n.status.Load() }

// Turns returns the number of event loop iterations so far, so that a caller can detect a stuck loop. A
// healthy loop iterates at least once per tick. busy is false if the loop is not expected to run: the log
// is not open yet, or the node has closed or failed.
func (n *Node) Turns() (turns uint64, busy bool) {
	return n.turns.Load(), n.launched.Load() && n.ctx.Err() == nil
}

// Ready returns a channel that is closed once a leader is known and the local metadata has caught up with it.
// A voter that has lost its log must also have its vote again.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Refused returns a channel that receives ErrNodeIDTaken or ErrForeign if the node cannot join its cluster
// until an operator intervenes, or another error if it was removed. The node then stops trying to join.
func (n *Node) Refused() <-chan error { return n.refused }

// Waiting returns the last known reason why the node has not found or joined its cluster, or nil.
func (n *Node) Waiting() error {
	if err := n.waiting.Load(); err != nil {
		return *err
	}
	return nil
}

// giveUp records that the cluster has permanently rejected this node, and sends err to the Refused channel.
func (n *Node) giveUp(err error) {
	n.waiting.Store(&err)
	n.opts.Logger.Error("the cluster does not let this node in", "error", err)
	select {
	case n.refused <- err:
	default: // an earlier reason has not been received yet
	}
}

// Changed returns a channel that is closed at the next controller or term change. Get it before reading Status.
func (n *Node) Changed() <-chan struct{} { return n.leaderChanged.wait() }

// NodeID is the node's own id.
func (n *Node) NodeID() NodeID { return n.opts.NodeID }

// Close stops the node and closes its files. Pending proposals fail with ErrOutcomeUnknown.
func (n *Node) Close() error {
	if n.closed.Swap(true) {
		return nil
	}
	n.stop()
	n.group.Wait()
	var err error
	if n.opts.Transport != nil {
		err = n.opts.Transport.Close()
	}
	n.waiters.failAll(errLeadershipLost)
	if n.disk != nil {
		err = errors.Join(err, n.disk.Close())
	}
	return err
}

// fail stops the node permanently and calls Options.Fatal.
func (n *Node) fail(err error) {
	n.failed.Store(&err)
	n.stop()
	n.waiters.failAll(errLeadershipLost)
	n.opts.Logger.Error("metadata log failed", "error", err)
	n.opts.Fatal(err)
}

// publishStatus copies the core's state to Status and notifies waiters of leader changes and readiness.
func (n *Node) publishStatus() {
	st := n.core.State()
	old := n.status.Load()
	s := &Status{
		Term: st.Term, Commit: st.Commit, Applied: st.Applied.Index, LastIndex: st.LastIndex,
		State: st.Role.String(), RaftID: n.id().raftID, leader: st.Lead,
		Leader: n.nodeOf(st.Lead), Changing: len(st.Conf.GetVotersOutgoing()) > 0,
	}
	if st.Conf == n.membership.conf && old.RaftID != 0 {
		s.Voters, s.Learners, s.voters = old.Voters, old.Learners, old.voters
	} else {
		s.Voters, s.Learners = n.nodesOf(st.Conf.GetVoters()), n.nodesOf(st.Conf.GetLearners())
		s.voters = slices.Clone(st.Conf.GetVoters())
		n.membership.conf = st.Conf
	}
	if s.Leader == 0 {
		if s.Alone = old.Alone; old.Leader != 0 {
			s.Alone = n.opts.Now()
		}
	}
	s.confirmed = n.confirmations.latest(old, s)
	if s.Applied != old.Applied || s.Applied >= s.LastIndex {
		n.progress.noteCurrent(time.Now())
	}
	n.status.Store(s)
	wasLeader := old.leader == n.id().raftID && old.leader != 0
	if wasLeader && st.Role != etcd.StateLeader {
		n.waiters.failAll(errLeadershipLost)
	}
	if old.leader != st.Lead || old.Term != st.Term {
		n.progress.clearFailures()
		n.leaderChanged.signal()
	}
	if st.Lead != 0 && st.Applied.Term == st.Term && st.Applied.Index >= st.Commit && !n.awaitsVote(st) {
		select {
		case <-n.ready:
		default:
			close(n.ready)
		}
	}
}

// awaitsVote reports whether the member that this node was before it lost its log is still a voter. That member
// counts as down, so the loss of one more disk could leave no majority.
func (n *Node) awaitsVote(st State) bool {
	self, voters, outgoing := n.id().raftID, st.Conf.GetVoters(), st.Conf.GetVotersOutgoing()
	if slices.Contains(voters, self) { // during joint consensus, the outgoing voters still need a majority
		return len(outgoing) > 0 && !slices.Contains(outgoing, self)
	}
	return slices.ContainsFunc(voters, func(id uint64) bool { return n.nodeOf(id) == n.opts.NodeID })
}

// nodeOf returns the node id for a raft id. Only the event loop may call it.
func (n *Node) nodeOf(raftID uint64) NodeID {
	m, _ := n.image.Member(raftID)
	return m.Node
}

func (n *Node) nodesOf(raftIDs []uint64) []NodeID {
	out := make([]NodeID, 0, len(raftIDs))
	for _, id := range raftIDs {
		out = append(out, n.nodeOf(id))
	}
	return out
}

// onResult runs on the event loop for each applied command.
func (n *Node) onResult(id meta.ID, r meta.Result) {
	if !errors.Is(r.Err(), meta.ErrRequestExpired) {
		n.progress.clearFailures()
	}
	n.waiters.resolve(id, r)
}

// onApply runs on the event loop after entries that have events. It tracks member changes and calls Options.OnApply.
func (n *Node) onApply(index uint64, events []meta.Event) {
	for _, e := range events {
		switch e.(type) {
		case meta.MembersChanged, meta.ImageReplaced, meta.ClusterInfoSet:
			n.membersChanged()
		}
		if _, installed := e.(meta.ImageReplaced); installed && n.opts.Metrics.Installed != nil {
			n.opts.Metrics.Installed()
		}
	}
	if n.opts.OnApply != nil {
		n.opts.OnApply(index, events)
	}
}

// broadcast wakes all waiters at each signal by closing a channel and replacing it.
type broadcast struct {
	mu sync.Mutex
	ch chan struct{}
}

func (b *broadcast) init() { b.ch = make(chan struct{}) }

func (b *broadcast) wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.ch
}

func (b *broadcast) signal() {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.ch)
	b.ch = make(chan struct{})
}
