package raft

import (
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/chroniklog/chronik/raft/meta"
)

// Position identifies a log entry.
type Position struct{ Index, Term uint64 }

// Storage stores the log and the state that results from its applied entries. Every method returns only after
// its effect is durable. After an error other than etcd raft's ErrCompacted and ErrUnavailable, the process
// must exit. Methods are called from one goroutine, unless an implementation says otherwise.
type Storage interface {
	// Load reads the state that a core starts from.
	Load() (Boot, error)
	// FirstIndex is the index of the first entry that Entries can return. LastIndex is
	// FirstIndex-1 when the log is empty.
	FirstIndex() uint64
	LastIndex() uint64
	// Term is the term of an entry in [FirstIndex-1, LastIndex].
	Term(index uint64) (uint64, error)
	// Entries returns the entries in [lo, hi), limited to maxSize bytes but at least one. The caller owns the
	// slice; the entries are shared and read-only.
	Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error)
	// Save appends entries, replacing any existing entries from the first new index on, and stores the hard
	// state. Either argument may be empty.
	Save(entries []*pb.Entry, hard *pb.HardState) error
	// Apply writes the changes of committed entries up to a.Position.
	Apply(a Applied) error
	// Snapshot returns a snapshot of the applied state. Its Data field may be empty if the implementation
	// streams the state to the follower separately, as Disk does.
	Snapshot() (*pb.Snapshot, error)
	// Install atomically replaces the state and the log with a received snapshot, and returns its image.
	Install(snap *pb.Snapshot, hard *pb.HardState) (*meta.Image, error)
	// Compact deletes the entries up to and including index, which must already be applied.
	Compact(index uint64) error
	// Mark returns the position that the storage has durably reached. The caller records it with Fence.Write.
	Mark() Mark
}

// Boot is the stored state that a core starts from.
type Boot struct {
	Hard    *pb.HardState
	Conf    *pb.ConfState // raft configuration at the position Applied
	Applied Position
	Image   *meta.Image
}

// Applied holds the changes that advance the applied state to Position.
type Applied struct {
	Position
	Conf    *pb.ConfState
	Changes []meta.Change
}

// Fence records the store's durable position outside the store, so that lost writes are detected at startup.
type Fence interface {
	// Write makes the mark durable before it returns.
	Write(Mark) error
}

// Mark is a position that the store has durably reached.
type Mark struct {
	Seq                 uint64 // number of write transactions on the log so far
	Term, Vote          uint64
	LastIndex, LastTerm uint64
	Applied             uint64
}

var (
	// ErrCorrupt means that the stored data is inconsistent, or lacks writes that the fence file records as
	// synced. The error text names the damaged file. Nothing was deleted.
	ErrCorrupt = errors.New("metadata log is corrupt")
	// ErrDiskFull means that too little disk space is free for the metadata log.
	ErrDiskFull = errors.New("disk is too full for the metadata log")
)

// Seed is the initial state of a cluster, which must be the same on every initial voter. A node that joins an
// existing cluster uses the zero Seed and receives its state from the leader.
type Seed struct {
	Members []meta.Member
	// Version is the newest format version of metadata commands that all Members support. If it is 0, the
	// controller determines the version later, from the members' heartbeats.
	Version byte
}

// seedIndex is the log index assigned to a new cluster's initial state (Seed). The first real entry follows it.
const seedIndex = 1

// boot returns a new cluster's initial state, with s.Members as voters, and the key-value writes that store it.
func (s Seed) boot() (Boot, []meta.Change) {
	b := Boot{Hard: &pb.HardState{}, Conf: pb.EnsureConfState(nil), Image: meta.NewImage()}
	if len(s.Members) == 0 {
		return b, nil
	}
	var changes []meta.Change
	for _, m := range s.Members {
		c, _ := b.Image.SetMember(m)
		changes = append(changes, c...)
		b.Conf.Voters = append(b.Conf.Voters, m.RaftID)
	}
	if s.Version != 0 {
		changes = append(changes, b.Image.Found(s.Version, seedIndex)...)
	}
	b.Applied = Position{Index: seedIndex, Term: 1}
	b.Hard = &pb.HardState{Term: new(uint64(1)), Vote: new(uint64(0)), Commit: new(uint64(seedIndex))}
	return b, changes
}
