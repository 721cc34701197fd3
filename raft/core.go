package raft

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/chroniklog/chronik/raft/meta"
)

// Timeouts in ticks. The caller of Core.Tick decides how long a tick is; Node uses TickInterval.
const (
	// The leader sends a heartbeat only on every second tick, because heartbeats and their responses are half
	// of an idle cluster's messages. Five heartbeats still fit into the shortest election timeout.
	heartbeatTicks = 2
	electionTicks  = 10 // etcd raft randomizes the timeout to between 10 and 19
)

// Flow control limits of log replication, in bytes or messages.
const (
	maxMessageBytes     = 1 << 20
	maxInflightMessages = 256
	maxInflightBytes    = 16 << 20
	maxUncommittedBytes = 16 << 20
	// maxCommittedBytes limits the size of the entries that one Process call applies. The resulting writes
	// to the key-value store can be larger, and are then split into several transactions.
	maxCommittedBytes = 1 << 20
)

// Core is a raft node without a clock, goroutine or network. Methods such as Tick, Step and Propose change
// only its memory; Process then performs the resulting writes, sends and applies. A Core is not safe for
// concurrent use. It is deterministic if its storage is a Memory and etcd raft's random numbers are seeded
// (testing/cryptotest.SetGlobalRandom).
type Core struct {
	cfg  CoreConfig
	rn   *etcd.RawNode
	soft etcd.SoftState

	applied Position
	conf    *pb.ConfState
	image   *meta.Image
	logged  appliedLog
	sizes   entrySizes
	// onRead receives the results of raft ReadIndex requests.
	onRead func(etcd.ReadState)
	// campaignIn is the number of ticks until an early election, or 0. Gone sets it when the leader's process exits.
	campaignIn int
	// pendingErr is a fatal error that Step detected. The next Process call returns it.
	pendingErr error
	// err is the error that stopped the core. Once it is set, the core makes no more progress.
	err error
}

// CoreConfig configures a Core. ID, Storage, Fence and Send are required.
type CoreConfig struct {
	// ID is the raft id. It is random, and must change whenever the storage is re-created.
	ID      uint64
	Storage Storage
	Fence   Fence
	// Send receives the messages for other members. It must not block or call the core. A MsgSnap carries the
	// result of Storage.Snapshot. The storage does not change while Send runs.
	Send func([]*pb.Message)
	// Lock is held while the applied metadata (Core.Image) changes. It may be nil if no other goroutine reads it.
	Lock sync.Locker
	// OnApply receives the events of applied entries, in order, once they are durable. It must
	// not block or call the core.
	OnApply func(index uint64, events []meta.Event)
	// OnResult receives the result of each applied command.
	OnResult func(request meta.ID, r meta.Result)
	Logger   *slog.Logger
	// CompactEvery is the number of applied entries that triggers a log compaction. CompactKeep is the number
	// of entries that a compaction keeps for lagging followers.
	CompactEvery, CompactKeep uint64
	// CompactBytes is the size of the applied entries that also triggers a compaction, which keeps a third of it.
	CompactBytes uint64
	// Hook, if set, runs before each step of Process. An error from it stops the core there, which simulates a crash.
	Hook func(Stage) error
}

// Stage names the steps of Process for Hook.
type Stage int

// The steps, in order. StageInstall occurs only with a snapshot, StageCompact only when compaction is due.
const (
	StageInstall Stage = iota
	StageSave
	StageFence
	StageSend
	StageApply
	StageAdvance
	StageCompact
)

// NewCore starts a core from its storage.
func NewCore(cfg CoreConfig) (*Core, error) {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	cfg.CompactEvery = cmp.Or(cfg.CompactEvery, 10_000)
	cfg.CompactKeep = cmp.Or(cfg.CompactKeep, 5_000)
	cfg.CompactBytes = cmp.Or(cfg.CompactBytes, 96<<20)
	if cfg.Lock == nil {
		cfg.Lock = new(sync.Mutex)
	}
	b, err := cfg.Storage.Load()
	if err != nil {
		return nil, fmt.Errorf("load metadata: %w", err)
	}
	// The stored commit index may be stale, because a change to it alone is not saved. Applied entries are committed.
	b.Hard.Commit = new(max(b.Hard.GetCommit(), b.Applied.Index))
	if b.Hard.GetCommit() > cfg.Storage.LastIndex() {
		return nil, fmt.Errorf("%w: commit %d is beyond the last entry %d", ErrCorrupt,
			b.Hard.GetCommit(), cfg.Storage.LastIndex())
	}
	c := &Core{cfg: cfg, applied: b.Applied, conf: b.Conf, image: b.Image}
	c.rn, err = etcd.NewRawNode(&etcd.Config{
		ID:            cfg.ID,
		ElectionTick:  electionTicks,
		HeartbeatTick: heartbeatTicks,
		Storage:       &logView{Storage: cfg.Storage, boot: &b},
		Applied:       b.Applied.Index,

		MaxSizePerMsg:             maxMessageBytes,
		MaxCommittedSizePerReady:  maxCommittedBytes,
		MaxUncommittedEntriesSize: maxUncommittedBytes,
		MaxInflightMsgs:           maxInflightMessages,
		MaxInflightBytes:          maxInflightBytes,

		CheckQuorum:               true,
		PreVote:                   true,
		ReadOnlyOption:            etcd.ReadOnlySafe,
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
		Logger:                    etcdLogger{cfg.Logger},
	})
	if err != nil {
		return nil, fmt.Errorf("start raft: %w", err)
	}
	return c, nil
}

// logView adapts Storage to etcd raft's Storage interface.
type logView struct {
	Storage
	boot *Boot
}

// InitialState implements etcd raft's Storage.
func (v *logView) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return v.boot.Hard, v.boot.Conf, nil
}

// FirstIndex implements etcd raft's Storage.
func (v *logView) FirstIndex() (uint64, error) { return v.Storage.FirstIndex(), nil }

// LastIndex implements etcd raft's Storage.
func (v *logView) LastIndex() (uint64, error) { return v.Storage.LastIndex(), nil }

// Tick advances the core's logical clock by one tick.
func (c *Core) Tick() {
	if c.err == nil {
		c.logged.tick(c.cfg.Logger)
		c.rn.Tick()
		c.tickCampaign()
	}
}

// Step handles a message from another member. Invalid and misaddressed messages are dropped.
func (c *Core) Step(m *pb.Message) {
	if c.err != nil || c.pendingErr != nil || m.GetTo() != c.cfg.ID {
		return
	}
	// This member has acknowledged all entries up to a heartbeat's commit index. A shorter log has thus lost entries.
	if last := c.cfg.Storage.LastIndex(); m.GetType() == pb.MsgHeartbeat && m.GetCommit() > last {
		c.pendingErr = fmt.Errorf("%w: this node acknowledged entry %d, but its log ends at %d: the data directory is an older copy, "+
			"or the disk lost synced writes; start this node with --join and an empty data directory", ErrCorrupt, m.GetCommit(), last)
		return
	}
	if err := c.rn.Step(m); err != nil && !errors.Is(err, etcd.ErrProposalDropped) {
		c.cfg.Logger.Debug("dropped raft message", "type", m.GetType(), "from", m.GetFrom(), "error", err)
	}
}

// Campaign starts an election immediately.
func (c *Core) Campaign() error { return c.rn.Campaign() }

// Propose proposes an encoded command, whose result later goes to OnResult. It fails if this member is not
// the leader, or if raft drops the proposal, for example because too many entries are uncommitted. If the
// leader changes before the result arrives, the command may or may not be applied.
func (c *Core) Propose(cmd []byte) error {
	if c.err != nil {
		return c.err
	}
	if c.soft.RaftState != etcd.StateLeader {
		return errNotLeader
	}
	return proposeError(c.rn.Propose(cmd))
}

// ProposeConf proposes a membership change.
func (c *Core) ProposeConf(cc *pb.ConfChangeV2) error {
	if c.err != nil {
		return c.err
	}
	if c.soft.RaftState != etcd.StateLeader {
		return errNotLeader
	}
	return proposeError(c.rn.ProposeConfChange(cc))
}

func proposeError(err error) error {
	if errors.Is(err, etcd.ErrProposalDropped) {
		return errDropped
	}
	return err
}

// Transfer starts a leadership transfer to another voter.
func (c *Core) Transfer(to uint64) { c.rn.TransferLeader(to) }

// Unreachable reports to raft that messages to a member were lost.
func (c *Core) Unreachable(id uint64) { c.rn.ReportUnreachable(id) }

// SnapshotSent reports to raft whether a snapshot was delivered. It must be called once for each MsgSnap.
func (c *Core) SnapshotSent(id uint64, ok bool) {
	status := etcd.SnapshotFinish
	if !ok {
		status = etcd.SnapshotFailure
	}
	c.rn.ReportSnapshot(id, status)
}

// State is the raft state of a Core at one moment.
type State struct {
	Term, Commit, LastIndex uint64
	Applied                 Position
	Lead                    uint64 // raft id of the leader, or 0 if none is known
	Role                    etcd.StateType
	Conf                    *pb.ConfState // read-only
}

// State returns the core's current raft state.
func (c *Core) State() State {
	st := c.rn.BasicStatus()
	return State{
		Term: st.GetTerm(), Commit: st.GetCommit(), LastIndex: c.cfg.Storage.LastIndex(),
		Applied: c.applied, Lead: st.Lead, Role: st.RaftState, Conf: c.conf,
	}
}

// Image returns the applied cluster metadata. Other goroutines may read it only while they hold
// CoreConfig.Lock. Installing a snapshot replaces its contents.
func (c *Core) Image() *meta.Image { return c.image }
