package sim

import (
	"errors"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
)

var errRaftDisk = errors.New("write to the raft disk failed")

// raftDisk is the metadata store and its fence as one process sees them. Writes
// can stall or fail.
type raftDisk struct {
	*raft.Memory
	n            *node
	stalledUntil time.Duration
	failIn       int // writes up to the one that fails; 0: none does
	failed       bool
}

// failRaftDisk lets one of the next writes of a node's metadata store fail.
func (w *world) failRaftDisk(n *node) {
	if n.up {
		n.raftDisk.failIn = 1 + w.rng.IntN(6)
	}
}

// stallRaftDisk blocks a node's raft loop for a while. Its partitions keep running.
func (w *world) stallRaftDisk(n *node) {
	if n.up {
		w.note("raft disk stalls", n.id)
		w.report.RaftDiskFaults++
		n.raftDisk.stalledUntil = w.now + between(w.rng, 100*time.Millisecond, 3*time.Second)
	}
}

// write runs a write. One that fails may still have reached the disk.
func (d *raftDisk) write(do func() error) error {
	if d.failIn == 0 {
		return do()
	}
	if d.failIn--; d.failIn > 0 {
		return do()
	}
	w := d.n.w
	w.note("raft disk fails", d.n.id)
	w.report.RaftDiskFaults++
	d.failed = true
	if w.chance(0.5) {
		if err := do(); err != nil {
			return err
		}
	}
	return errRaftDisk
}

func (d *raftDisk) Save(entries []*pb.Entry, hard *pb.HardState) error {
	return d.write(func() error { return d.Memory.Save(entries, hard) })
}

func (d *raftDisk) Apply(a raft.Applied) error {
	return d.write(func() error { return d.Memory.Apply(a) })
}

func (d *raftDisk) Compact(index uint64) error {
	return d.write(func() error { return d.Memory.Compact(index) })
}

func (d *raftDisk) Write(m raft.Mark) error {
	return d.write(func() error { return d.Memory.Write(m) })
}

func (d *raftDisk) Install(snap *pb.Snapshot, hard *pb.HardState) (image *meta.Image, err error) {
	err = d.write(func() error {
		image, err = d.Memory.Install(snap, hard)
		return err
	})
	return image, err
}
