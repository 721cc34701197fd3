package raft

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/test/long"
)

// growingDisk is a Disk to which a test can add applied entries. image is the metadata that results from them.
type growingDisk struct {
	*Disk
	t     *testing.T
	image *meta.Image
}

// to appends, commits and applies new entries with the given term, until the log ends at index.
func (g *growingDisk) to(index, term uint64) {
	g.t.Helper()
	from := g.LastIndex() + 1
	save(g.t, g.Disk, from, index, term)
	var changes []meta.Change
	for i := from; i <= index; i++ {
		_, c, _, err := g.image.Apply(i, meta.Encode(meta.Request{ID: meta.ID{byte(i), byte(i >> 8), 1}},
			&meta.MapProducer{Name: fmt.Sprint(i), TTLMs: 1e9}))
		if err != nil {
			g.t.Fatal(err)
		}
		changes = append(changes, c...)
	}
	if err := g.Apply(Applied{Position: Position{index, term}, Conf: g.conf, Changes: changes}); err != nil {
		g.t.Fatal(err)
	}
}

// reopens simulates a crash by copying the directory of d. It checks that the copy opens with one of the
// applied indexes listed in may, accepts writes, and opens again.
func reopens(t *testing.T, d *Disk, may ...uint64) {
	t.Helper()
	dir := copyDir(t, d.dir)
	for _, again := range []bool{false, true} {
		got, err := openDisk(diskOpts(dir))
		if err != nil {
			t.Fatalf("after a crash: %v", err)
		}
		b, err := got.Load()
		if err != nil {
			t.Fatalf("after a crash: %v", err)
		}
		at := b.Applied.Index
		known := at == seedIndex
		if at > seedIndex {
			_, known = b.Image.Producer(fmt.Sprint(at), 0)
		}
		if !again && !slices.Contains(may, at) || !known || got.FirstIndex() > at+1 || got.LastIndex() < at {
			t.Fatalf("after a crash: applied %d (known %t), log %d to %d", at, known, got.FirstIndex(), got.LastIndex())
		}
		term, err := got.Term(got.LastIndex())
		if err != nil {
			t.Fatal(err)
		}
		save(t, got, got.LastIndex()+1, got.LastIndex()+5, term+1)
		closeDisk(t, got)
	}
}

// A crash at any step of a snapshot installation leaves either the complete old state or the complete new
// state. Long test runs also install a second snapshot right after the first.
//
//test:norace
func TestCrashAtEachWriteOfAnInstallation(t *testing.T) {
	t.Parallel()
	src := &growingDisk{Disk: newTestDisk(t), t: t, image: meta.NewImage()}
	dst := &growingDisk{Disk: newTestDisk(t), t: t, image: meta.NewImage()}
	dst.to(40, 1)
	before, steps := uint64(40), 0
	indexes := long.Size([]uint64{300}, []uint64{300, 420})
	for round, index := range indexes {
		src.to(index, uint64(round)+2)
		name := filepath.Join(dst.dir, fmt.Sprintf("received-%d", round))
		writeSnapshotFile(t, src.Disk, name)
		dst.afterWrite = func() {
			steps++
			reopens(t, dst.Disk, before, index)
		}
		snap := &pb.Snapshot{Data: []byte(name), Metadata: snapshotMetadata(src.applied, src.conf)}
		if _, err := dst.Install(snap, hard(uint64(round)+2, 0, index)); err != nil {
			t.Fatal(err)
		}
		before = index
	}
	if steps < 4*len(indexes) {
		t.Errorf("%d steps", steps)
	}
	dst.afterWrite = nil
	reopens(t, dst.Disk, before)
}

// A crash at any step of a compaction leaves a usable log.
//
//test:norace
func TestCrashAtEachWriteOfACompaction(t *testing.T) {
	t.Parallel()
	d := &growingDisk{Disk: newTestDisk(t), t: t, image: meta.NewImage()}
	d.to(200, 1)
	steps := 0
	d.afterWrite = func() {
		steps++
		reopens(t, d.Disk, 200)
	}
	indexes := long.Size([]uint64{120}, []uint64{50, 120, 200})
	for _, to := range indexes {
		if err := d.Compact(to); err != nil {
			t.Fatal(err)
		}
	}
	if steps < 3*len(indexes) {
		t.Errorf("%d steps", steps)
	}
	d.afterWrite = nil
	reopens(t, d.Disk, 200)
}
