package raft

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/storage/vfs"
)

// NodeID identifies a node.
type NodeID = meta.NodeID

// TickInterval is the default length of a tick. The leader sends heartbeats every second tick, and a follower
// starts an election after 10 to 19 ticks without one.
const TickInterval = 50 * time.Millisecond

// Defaults of Options.
const (
	DefaultMinFree        = 32 << 20
	DefaultBallast        = 64 << 20
	DefaultProposeTimeout = 30 * time.Second
)

// Capacities of the node's queues. When they are full, proposals are rejected and incoming raft messages
// are dropped. Dropping is safe because raft resends messages.
const (
	maxProposals = 4096
	maxInbox     = 1024
)

// Options configures a Node. Dir, NodeID and Fatal are required.
type Options struct {
	Dir    string // holds only the metadata; created if missing
	NodeID NodeID
	// Addr is the peer address (host:port) that this node advertises to other members.
	Addr string
	// Peers lists the initial voters, including this node, and must be the same on every node. If both Peers
	// and Join are empty, this node is the sole voter.
	Peers map[NodeID]string
	// Join is the peer address of any member of the running cluster that this node should join.
	Join string
	// Rejoin makes a node that was removed join its cluster again when it starts.
	Rejoin bool
	// ClusterID, if set, is the existing cluster that this node belongs to. The node then never creates a
	// cluster, joins a different one or opens the log of a different one.
	ClusterID string
	// Version is the newest format version of metadata commands that this node supports. Zero advertises no
	// version, as older releases do. A new cluster starts with the lowest Version among its initial voters.
	Version byte
	// Transport connects to the other nodes. It may be nil for a sole voter. The node closes it.
	Transport Transport

	Logger *slog.Logger
	Now    func() time.Time
	// OnApply receives the events of applied commands, in order, once they are durable. It runs on the node's
	// event loop, so it must not block or propose.
	OnApply func(index uint64, events []meta.Event)
	// Fatal must exit the process. It is called at most once, by the event loop.
	Fatal func(error)

	// Metrics, if not nil, receives the node's measurements.
	Metrics *Metrics

	// FS is the file system for the files outside the key-value stores. Nil means the operating system's.
	FS vfs.FS
	// MinFree is the free disk space below which writes are rejected, and Ballast the size of a file that
	// reserves disk space. Both are in bytes. Zero selects the default, and a negative value disables them.
	MinFree, Ballast int64
	// MemTable is the memtable size of the key-value stores in bytes. Only tests set it.
	MemTable int64
	// Tick is the length of a tick. Zero means TickInterval.
	Tick time.Duration
	// ProposeTimeout limits a Propose call whose context has no earlier deadline.
	ProposeTimeout time.Duration
	// CompactEvery and CompactKeep control log compaction; see CoreConfig.
	CompactEvery, CompactKeep uint64
}

// Metrics holds the callbacks that receive a node's measurements. They must not block.
type Metrics struct {
	// Round receives the duration of one Core.Process call: save, sync, send and apply.
	Round func(took time.Duration)
	// Proposed receives the duration of a Propose call, and whether the state machine processed the command.
	Proposed func(took time.Duration, answered bool)
	// Installed, if not nil, is called for each snapshot that the node has installed.
	Installed func()
}

func (o *Options) defaults() error {
	if o.Metrics == nil {
		o.Metrics = &Metrics{Round: func(time.Duration) {}, Proposed: func(time.Duration, bool) {}}
	}
	switch {
	case o.Dir == "":
		return errors.New("raft: no directory")
	case o.NodeID < 1:
		return fmt.Errorf("raft: node id %d; 1 is the lowest", o.NodeID)
	case o.Fatal == nil:
		return errors.New("raft: no Fatal")
	case len(o.Peers) > 0 && o.Peers[o.NodeID] == "":
		return fmt.Errorf("raft: the peer list does not include this node (%d)", o.NodeID)
	case (len(o.Peers) > 0 || o.Join != "") && o.Transport == nil:
		return errors.New("raft: peers need a transport")
	case len(o.Peers) > 0 && o.Join != "":
		return errors.New("raft: peers and join are mutually exclusive")
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Now == nil {
		o.Now = time.Now
	}
	o.FS = cmp.Or(o.FS, vfs.OS())
	o.MinFree = cmp.Or(o.MinFree, DefaultMinFree)
	o.Ballast = max(cmp.Or(o.Ballast, DefaultBallast), 0)
	o.Tick = cmp.Or(o.Tick, TickInterval)
	o.ProposeTimeout = cmp.Or(o.ProposeTimeout, DefaultProposeTimeout)
	o.Addr = cmp.Or(o.Addr, o.Peers[o.NodeID])
	return nil
}

func (o *Options) disk(raftID uint64) diskOptions {
	return diskOptions{
		FS: o.FS, Dir: o.Dir, RaftID: raftID, Logger: o.Logger, MinFree: o.MinFree, Ballast: o.Ballast, MemTable: o.MemTable,
	}
}
