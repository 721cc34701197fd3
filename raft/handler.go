package raft

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Message implements Handler.
func (n *Node) Message(m *pb.Message) {
	n.heard.Store(true)
	n.respondDuringWrite(m)
	select {
	case n.inbox <- m:
	default: // the inbox is full; raft resends lost messages as needed
	}
}

// Unreachable implements Handler.
func (n *Node) Unreachable(id uint64) {
	if n.Status().leader == id && n.unreachableLeader.Swap(id) != id {
		n.leaderChanged.signal()
	}
	select {
	case n.control <- func(c *Core) { c.Unreachable(id) }:
	default: // safe to drop: the report is only an optimization
	}
}

// errSnapshotBusy rejects a snapshot while another one is being received.
var errSnapshotBusy = errors.New("another snapshot is being received")

// Snapshot implements Handler. It verifies the stream and syncs it to a file before it passes m to raft.
func (n *Node) Snapshot(m *pb.Message, r io.Reader) error {
	if !n.snapshotMu.TryLock() {
		return errSnapshotBusy
	}
	defer n.snapshotMu.Unlock()
	dir := filepath.Join(n.opts.Dir, snapDir)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("receive snapshot: %w", err)
	}
	var suffix [8]byte
	if _, err := rand.Read(suffix[:]); err != nil {
		return fmt.Errorf("receive snapshot: %w", err)
	}
	name := filepath.Join(dir, hex.EncodeToString(suffix[:]))
	if err := storeSnapshot(name, m, r); err != nil {
		return errors.Join(fmt.Errorf("receive snapshot: %w", err), os.Remove(name))
	}
	m.Snapshot.Data = []byte(name)
	select {
	case n.inbox <- m:
		return nil
	case <-n.ctx.Done():
		return errors.Join(ErrClosed, os.Remove(name))
	}
}

// storeSnapshot copies a snapshot stream to a new file, verifies it against m and syncs the file.
func storeSnapshot(name string, m *pb.Message, r io.Reader) error {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o640)
	if err != nil {
		return err
	}
	in := io.TeeReader(r, f)
	sm, err := readSnapshot(in, func(_, _ []byte) error { return nil })
	if err == nil {
		_, err = io.Copy(io.Discard, in) // the protocol requires reading to the end of the stream
	}
	if err == nil && sm.Index != m.GetSnapshot().GetMetadata().GetIndex() {
		err = fmt.Errorf("%w: stream of %d in a message of %d", ErrCorrupt,
			sm.Index, m.GetSnapshot().GetMetadata().GetIndex())
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// stream writes the snapshot to w.
func (s *snapshotSource) stream(w io.Writer) error {
	out := newSnapshotWriter(w, s.meta)
	err := s.snap.Scan(prefixState, nil, func(k, v []byte) error {
		out.pair(k[1:], v)
		return out.err
	})
	if err != nil {
		return translateStoreError(err)
	}
	return out.finish()
}
