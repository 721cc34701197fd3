package servertest

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"sync"

	"github.com/chroniklog/chronik/storage/vfs"
)

// The faults in this file need WithNetwork and, for each node, WithFS(vfs.NewMem()).

// Running reports whether the node was started and has not been stopped or killed.
func (n *Node) Running() bool { return n.node != nil }

// Start starts a node that does not run, and waits until it is ready or ctx ends.
func (n *Node) Start(ctx context.Context) error { return n.tryStartWithin(ctx) }

// Disk is the file system that holds the node's data directory, except for the metadata log.
// Any goroutine may call it.
func (n *Node) Disk() *vfs.Mem {
	n.diskMu.Lock()
	defer n.diskMu.Unlock()
	disk, ok := n.o.fs.(*vfs.Mem)
	if !ok {
		n.t.Fatal("disk faults need WithFS(vfs.NewMem())")
	}
	return disk
}

func (n *Node) setDisk(disk *vfs.Mem) {
	n.diskMu.Lock()
	defer n.diskMu.Unlock()
	n.o.fs = disk
}

// HasSynced reports whether a file of Disk would contain the bytes after a power loss.
// Any goroutine may call it.
func (n *Node) HasSynced(content []byte) (found bool, err error) {
	err = n.VisitSynced(func(_ string, data []byte) { found = found || bytes.Contains(data, content) })
	return found, err
}

// VisitSynced passes every file that Disk would have after a power loss to visit.
func (n *Node) VisitSynced(visit func(name string, data []byte)) error {
	return visitFiles(n.Disk().CrashLosingAll(), "/", visit)
}

func visitFiles(disk vfs.FS, dir string, visit func(name string, data []byte)) error {
	entries, err := disk.ReadDir(dir)
	for i := 0; i < len(entries) && err == nil; i++ {
		if name := path.Join(dir, entries[i].Name); entries[i].Dir {
			err = visitFiles(disk, name, visit)
		} else {
			var data []byte
			data, err = vfs.ReadFile(disk, name, math.MaxInt32)
			visit(name, data)
		}
	}
	return err
}

// StallSyncs makes the syncs of Disk wait until resume is called or the node is killed.
// Writes go on, so they pile up unsynced.
func (n *Node) StallSyncs() (resume func()) { return n.fs.stallSyncs() }

func (n *Node) addresses() []string { return []string{n.o.cfg.Peer, n.o.cfg.HTTP, n.o.cfg.Kafka} }

// Pause delays the node's traffic and disk writes until resume is called. To others it
// looks like SIGSTOP, but the node's own timers keep running.
func (n *Node) Pause() (resume func()) {
	network, disk := n.o.network.pause(n.addresses()), n.fs.hang()
	return func() {
		disk()
		network()
	}
}

// Crash cuts the power of nodes at the same moment: they send nothing more, and their
// logs lose unsynced writes in the way that seed chooses.
func (c *Cluster) Crash(seed uint64, nodes ...*Node) {
	c.CrashLeaving(func(i int, disk *vfs.Mem) *vfs.Mem { return disk.Crash(seed + uint64(i)) }, nodes...)
}

// Kill kills nodes at the same moment, so that none of them reacts to the loss of another.
// The cluster needs a Network.
func (c *Cluster) Kill(nodes ...*Node) { killTogether(nodes, func(int, *Node) {}) }

// CrashLeaving is Crash, but remains returns what is left of the disk of nodes[i]. If that
// is the disk itself, only the process has died, and its writes are still unsynced.
func (c *Cluster) CrashLeaving(remains func(i int, disk *vfs.Mem) *vfs.Mem, nodes ...*Node) {
	killTogether(nodes, func(i int, n *Node) { n.setDisk(remains(i, n.Disk())) })
}

func killTogether(nodes []*Node, killed func(i int, n *Node)) {
	for _, n := range nodes {
		n.o.network.setCrashed(true, n.addresses())
	}
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			n.Kill()
			killed(i, n)
			n.o.network.setCrashed(false, n.addresses())
		})
	}
	wg.Wait()
}

// SaveDataDir copies the whole data directory of a node that does not run. restore
// puts the copy back, once; the node must not run then either.
func (n *Node) SaveDataDir() (restore func()) {
	n.t.Helper()
	disk, saved := n.Disk().CrashKeepingAll(), filepath.Join(TempDir(n.t), "data")
	n.must(copyMetadata(saved, n.o.cfg.DataDir))
	return func() {
		n.setDisk(disk)
		n.must(errors.Join(os.RemoveAll(n.o.cfg.DataDir), os.Rename(saved, n.o.cfg.DataDir)))
	}
}

// SaveDisk is SaveDataDir without the metadata log. The node may run while its disk is
// copied, as during a volume snapshot.
func (n *Node) SaveDisk() (restore func()) {
	disk := n.Disk().CrashKeepingAll()
	return func() { n.setDisk(disk) }
}

// RemoveDataDir gives a node that does not run an empty disk.
func (n *Node) RemoveDataDir() {
	n.t.Helper()
	n.setDisk(vfs.NewMem())
	n.must(os.RemoveAll(n.o.cfg.DataDir))
}

// RemoveLogs deletes logs/ from the data directory of a node that does not run.
func (n *Node) RemoveLogs() {
	n.t.Helper()
	dir := filepath.ToSlash(n.o.cfg.DataDir)
	n.must(errors.Join(n.Disk().RemoveAll(dir+"/logs"), n.Disk().SyncDir(dir)))
}

func (n *Node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// copyMetadata copies a directory without the ballast file, which is large and optional.
func copyMetadata(to, from string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() == "ballast" {
			return err
		}
		if d.IsDir() {
			return os.MkdirAll(filepath.Join(to, name), 0o700)
		}
		content, err := os.ReadFile(filepath.Join(from, name))
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, name), content, 0o600)
	})
}
