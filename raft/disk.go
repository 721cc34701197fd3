package raft

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"path/filepath"
	"strings"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/chroniklog/chronik/storage/kv"
	"github.com/chroniklog/chronik/storage/vfs"
)

// Disk is the on-disk Storage: two key-value stores (raft log and applied state) and a fence file in one directory.
//
//	log/       m = raft id of the owner
//	           h = hard state, last entry, transaction count
//	           s = position before the first entry, number of the state directory
//	           l + index BE64 = term, type, data
//	state-N/   a = applied position, ConfState, count and sum of the keys
//	           k + key = the image's keys
//	fence      see fenceFile
//	snap/      snapshots being received
//
// The keys s and h say where the log starts and ends, and entries outside that range are ignored. Truncating the
// log at either end therefore takes one small transaction, and the stale entries are deleted later. Installing a
// snapshot fills a new state directory, and then points key s to that directory in one transaction.
type Disk struct {
	files   vfs.FS
	dir     string
	raftID  uint64
	logger  *slog.Logger
	minFree int64
	ballast int64

	memTable int64

	log   *kv.DB
	fence *fenceFile

	hard  *pb.HardState
	seq   uint64
	start Position // position of the entry before the first
	last  Position
	tail  tail

	state    *kv.DB
	stateNum uint64
	applied  Position
	conf     *pb.ConfState
	digest   stateDigest

	// afterWrite, if set, is called after each durable write of a snapshot installation or a compaction.
	// Tests use it to simulate a crash at that point.
	afterWrite func()
}

func (d *Disk) notifyWrite() {
	if d.afterWrite != nil {
		d.afterWrite()
	}
}

// diskOptions configures the location of a Disk and the space that must remain free.
type diskOptions struct {
	FS      vfs.FS // nil means the OS file system, which the Badger stores always use
	Dir     string
	RaftID  uint64 // raft id that the log must belong to
	Logger  *slog.Logger
	MinFree int64 // free disk space in bytes below which writes are rejected
	Ballast int64 // size in bytes of the ballast file, which reserves disk space

	MemTable int64 // memtable size of the stores in bytes; 0 selects the default
}

// recordVersion is the format version in the first byte of the records in the log store and the state store.
const recordVersion = 1

var (
	keyOwner    = []byte("m")
	keyHard     = []byte("h")
	keyStart    = []byte("s")
	keyApplied  = []byte("a")
	prefixEntry = []byte("l")
	prefixState = []byte("k")
)

const (
	logDir         = "log"
	stateDirPrefix = "state-"
	snapDir        = "snap"
)

// errFresh means that the directory has no log yet.
var errFresh = errors.New("no metadata log yet")

// openDisk opens a log that createDisk created. It returns errFresh if there is none, and ErrCorrupt if the
// log is inconsistent or lacks writes that the fence file records as durable.
func openDisk(o diskOptions) (*Disk, error) {
	d := newDisk(o)
	fenced, err := fenceExists(d.files, d.dir)
	if err != nil {
		return nil, fmt.Errorf("open metadata log: %w", err)
	}
	if !fenced {
		return nil, d.checkUnfenced()
	}
	if err := d.openLog(); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func newDisk(o diskOptions) *Disk {
	d := &Disk{
		files: o.FS, dir: filepath.ToSlash(o.Dir), raftID: o.RaftID, logger: o.Logger,
		minFree: o.MinFree, ballast: o.Ballast, memTable: o.MemTable,
	}
	d.files = cmp.Or(d.files, vfs.OS())
	d.logger = cmp.Or(d.logger, slog.New(slog.DiscardHandler))
	return d
}

// checkUnfenced returns the error for a directory without a fence file. Normally that is errFresh. If the
// directory has a log, it is ErrCorrupt, because the fence file is always created before the log.
func (d *Disk) checkUnfenced() error {
	names, err := d.files.ReadDir(d.dir)
	if err != nil {
		return fmt.Errorf("open metadata log: %w", err)
	}
	for _, n := range names {
		if n.Name == logDir {
			return fmt.Errorf("%w: %s is missing, but %s exists", ErrCorrupt,
				path.Join(d.dir, fenceName), path.Join(d.dir, logDir))
		}
	}
	return errFresh
}

func (d *Disk) openLog() error {
	fence, mark, err := openFence(d.files, d.dir)
	if err != nil {
		return err
	}
	d.fence = fence
	d.log, err = d.openKV(logDir, d.ballast)
	if err != nil {
		return err
	}
	fresh, err := d.readHeads()
	if err != nil {
		return err
	}
	if fresh {
		if mark != (Mark{}) {
			return d.corrupt("log is empty, but the fence file records transaction %d", mark.Seq)
		}
		return errFresh
	}
	if mark == (Mark{}) && d.seq > 1 {
		return d.corrupt("log is at transaction %d, but %s is empty", d.seq, fenceName)
	}
	if err := d.readEntries(); err != nil {
		return err
	}
	if err := d.openState(); err != nil {
		return err
	}
	if err := d.Mark().check(mark); err != nil {
		return d.corrupt("%v", err)
	}
	return d.removeLeftovers()
}

func (d *Disk) openKV(name string, ballast int64) (*kv.DB, error) {
	memTable := d.memTable
	if name == logDir {
		memTable = cmp.Or(memTable, kv.HalfMemTable)
	}
	db, err := kv.Open(kv.Options{
		Dir: filepath.FromSlash(path.Join(d.dir, name)), Logger: d.logger, MinFree: d.minFree,
		Ballast: ballast, FS: d.files, MemTable: memTable,
	})
	return db, translateStoreError(err)
}

func translateStoreError(err error) error {
	switch {
	case errors.Is(err, kv.ErrCorrupt):
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	case errors.Is(err, kv.ErrDiskFull):
		return fmt.Errorf("%w: %w", ErrDiskFull, err)
	}
	return err
}

func (d *Disk) corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s: %s", ErrCorrupt, d.dir, fmt.Sprintf(format, args...))
}

// createDisk creates a log whose initial state is seed, replacing the remains of an interrupted attempt. It
// must not be called on a log that openDisk can open.
func createDisk(o diskOptions, seed Seed) (*Disk, error) {
	d := newDisk(o)
	if err := d.create(seed); err != nil {
		return nil, errors.Join(fmt.Errorf("create metadata log: %w", err), d.Close())
	}
	return d, nil
}

func (d *Disk) create(seed Seed) error {
	if err := d.wipe(); err != nil {
		return err
	}
	b, changes := seed.boot()
	d.hard, d.start, d.last, d.stateNum = b.Hard, b.Applied, b.Applied, 1
	d.tail.reset(d.start.Index + 1)
	var err error
	if d.state, err = d.openKV(d.stateName(), 0); err != nil {
		return err
	}
	if err := d.Apply(Applied{Position: b.Applied, Conf: b.Conf, Changes: changes}); err != nil {
		return err
	}
	if err := createFence(d.files, d.dir); err != nil {
		return err
	}
	if d.fence, _, err = openFence(d.files, d.dir); err != nil {
		return err
	}
	if d.log, err = d.openKV(logDir, d.ballast); err != nil {
		return err
	}
	if err := d.files.SyncDir(d.dir); err != nil {
		return err
	}
	var batch kv.Batch
	batch.Put(keyOwner, encodeRecord(d.raftID))
	d.putStart(&batch)
	if err := d.writeLog(&batch); err != nil {
		return err
	}
	return d.fence.Write(d.Mark())
}

func (d *Disk) stateName() string { return fmt.Sprintf("%s%d", stateDirPrefix, d.stateNum) }

// wipe deletes the stores, received snapshots and the fence file. The fence file goes last, because a crash
// that left a log without it would look like corruption.
func (d *Disk) wipe() error {
	names, err := d.files.ReadDir(d.dir)
	if err != nil {
		return err
	}
	for _, n := range names {
		if n.Name == logDir || n.Name == snapDir || strings.HasPrefix(n.Name, stateDirPrefix) {
			if err := d.files.RemoveAll(path.Join(d.dir, n.Name)); err != nil {
				return err
			}
		}
	}
	if err := d.files.SyncDir(d.dir); err != nil {
		return err
	}
	if err := d.files.RemoveAll(path.Join(d.dir, fenceName)); err != nil {
		return err
	}
	return d.files.SyncDir(d.dir)
}

// removeLeftovers deletes what a crash may have left behind: unused state directories, received
// snapshots and compacted entries.
func (d *Disk) removeLeftovers() error {
	names, err := d.files.ReadDir(d.dir)
	if err != nil {
		return fmt.Errorf("open metadata log: %w", err)
	}
	for _, n := range names {
		stale := strings.HasPrefix(n.Name, stateDirPrefix) && n.Name != d.stateName()
		if !stale && n.Name != snapDir {
			continue
		}
		if err := d.files.RemoveAll(path.Join(d.dir, n.Name)); err != nil {
			return fmt.Errorf("open metadata log: %w", err)
		}
	}
	return d.dropBelow(nil, d.start.Index)
}

// Mark implements Storage.
func (d *Disk) Mark() Mark {
	return Mark{
		Seq: d.seq, Term: d.hard.GetTerm(), Vote: d.hard.GetVote(),
		LastIndex: d.last.Index, LastTerm: d.last.Term, Applied: d.applied.Index,
	}
}

// CheckSpace returns ErrDiskFull if there is no room to write n more bytes.
func (d *Disk) CheckSpace(n int) error {
	return translateStoreError(errors.Join(d.log.CheckSpace(n)))
}

// Close closes the log store, the state store and the fence file.
func (d *Disk) Close() error {
	var errs []error
	if d.log != nil {
		errs = append(errs, d.log.Close())
	}
	if d.state != nil {
		errs = append(errs, d.state.Close())
	}
	if d.fence != nil {
		errs = append(errs, d.fence.close())
	}
	d.log, d.state, d.fence = nil, nil, nil
	return errors.Join(errs...)
}

// readHeads loads the hard state and the log's first and last positions. fresh is true if the log was never written.
func (d *Disk) readHeads() (fresh bool, err error) {
	h, err := d.log.Get(keyHard)
	if errors.Is(err, kv.ErrNotFound) {
		return true, nil
	}
	if err != nil {
		return false, translateStoreError(err)
	}
	s, err := d.log.Get(keyStart)
	if errors.Is(err, kv.ErrNotFound) {
		return false, d.corrupt("log has no start")
	}
	if err != nil {
		return false, translateStoreError(err)
	}
	if err := d.checkOwner(); err != nil {
		return false, err
	}
	hv, err := d.decodeRecord(h, 6)
	if err != nil {
		return false, err
	}
	sv, err := d.decodeRecord(s, 3)
	if err != nil {
		return false, err
	}
	d.seq, d.last = hv[0], Position{Index: hv[4], Term: hv[5]}
	d.hard = &pb.HardState{Term: &hv[1], Vote: &hv[2], Commit: &hv[3]}
	d.start, d.stateNum = Position{Index: sv[0], Term: sv[1]}, sv[2]
	return false, nil
}

// checkOwner verifies that the log belongs to this raft id. A crash during Node.abandonLog can leave the log
// of the previous id behind.
func (d *Disk) checkOwner() error {
	b, err := d.log.Get(keyOwner)
	if err != nil {
		return fmt.Errorf("%w: %s: owner: %w", ErrCorrupt, path.Join(d.dir, logDir), err)
	}
	v, err := d.decodeRecord(b, 1)
	if err == nil && v[0] != d.raftID {
		return d.corrupt("log belongs to raft id %x, not %x", v[0], d.raftID)
	}
	return err
}

// decodeRecord decodes a record that consists of a version byte and n uint64 values.
func (d *Disk) decodeRecord(b []byte, n int) ([]uint64, error) {
	if len(b) > 0 && b[0] > recordVersion {
		return nil, fmt.Errorf("%s: record version %d, this release reads up to %d; upgrade this node",
			d.dir, b[0], recordVersion)
	}
	if len(b) != 1+8*n || b[0] == 0 {
		return nil, d.corrupt("record of %d bytes", len(b))
	}
	out := make([]uint64, n)
	for i := range out {
		out[i] = binary.LittleEndian.Uint64(b[1+8*i:])
	}
	return out, nil
}

func encodeRecord(v ...uint64) []byte {
	b := make([]byte, 0, 1+8*len(v))
	b = append(b, recordVersion)
	for _, n := range v {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return b
}
