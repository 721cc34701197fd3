package servertest

import (
	"bytes"
	"context"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/storage/segment"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

// badPages is a disk that cannot read the pages of the listed files that are filled with '#'.
type badPages struct {
	vfs.FS
	files atomic.Pointer[[]string]
}

type badPagesFile struct {
	vfs.File
	disk *badPages
	name string
}

func (d *badPages) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	if err != nil || filepath.Ext(name) != ".seg" {
		return f, err
	}
	return badPagesFile{f, d, name}, nil
}

func (f badPagesFile) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	files := f.disk.files.Load()
	if files != nil && slices.Contains(*files, f.name) && bytes.Contains(b[:n], bytes.Repeat([]byte("#"), segment.PageBytes)) {
		return 0, syscall.EIO
	}
	return n, err
}

func awaitDamagedRanges(t *testing.T, n *Node, count int) {
	t.Helper()
	wait.Until(t, "the status names the damage", func() bool {
		call(t, n, "GET /v1/topics/orders/partitions/0/records?offset=0", "")
		s, _ := checked(t, n).Cluster(t.Context())
		return len(s.Damage) == count
	})
}

//test:race
func TestRecoveryAlsoRepairsAnUnreadableRangeThatHasACopy(t *testing.T) {
	parallel(t)
	disk, store := &badPages{FS: vfs.OS()}, s3test.Start(t)
	n := Start(t, WithFS(disk), withStore(store.URL(""), 0, 24*time.Hour))
	large := strings.Repeat("#", 3*segment.PageBytes)
	produce(t, n, "orders", large)
	produce(t, n, "orders", "second")
	createPoint(t, n)
	store.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) { // later records have no copy
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			s3test.Fail(w, http.StatusForbidden, "AccessDenied", "the bucket is read-only")
			return
		}
		store.ServeHTTP(w, r)
	})
	produce(t, n, "orders", large+"end")
	produce(t, n, "orders", "fourth")
	produce(t, n, "orders", "fifth")
	(&Cluster{t: t}).Stop(n)
	changeSegments(t, n, func(from []byte) { clear(from[len("end"):][:40]) }, "end") // the next batch may have been a marker
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(n.o.cfg.DataDir + "/logs/logs/*/*.seg")
	if err != nil {
		t.Fatal(err)
	}
	disk.files.Store(&files)
	awaitDamagedRanges(t, n, 2)

	wantEqual(t, "recovery", recoverDamage(t, n, client.RecoveryOptions{AcceptDataLoss: true}), "orders[{2 3}] []")
	wantEqual(t, "pages", strings.ReplaceAll(pagesOf(t, n, "orders", ""), large, "large"), "large second [2-3] fifth")
}

// invertAfterFirst changes the end of a batch and the header of the next batch, so that neither can be restored.
func invertAfterFirst(from []byte) {
	for i := len("first"); i < 60; i++ {
		from[i] ^= 0xff
	}
}

//test:quick
func TestRecoveryKeepsRecordsThatAreIntactAgain(t *testing.T) {
	parallel(t)
	n := Start(t)
	for _, value := range []string{"first", "second", "third", "fourth"} {
		produce(t, n, "orders", value)
	}
	(&Cluster{t: t}).Stop(n)
	changeSegments(t, n, invertAfterFirst, "first")
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	awaitDamagedRanges(t, n, 1)
	changeSegments(t, n, invertAfterFirst, "first")

	wantEqual(t, "recovery", recoverDamage(t, n, client.RecoveryOptions{AcceptDataLoss: true}), "orders[] []")
	wantEqual(t, "pages", pagesOf(t, n, "orders", ""), "first second third fourth")
}

func TestRecoveryUsesAFollowerThatIsIntactAgain(t *testing.T) {
	parallel(t)
	c := stoppedReplicas(t)
	for _, n := range c.Nodes {
		changeSegments(t, n, invertAfterFirst, "first")
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	n := c.Nodes[0]
	wait.Until(t, "the status names the damage of every replica", func() bool {
		call(t, n, "GET /v1/topics/t/records", "")
		s, _ := checked(t, n).Cluster(t.Context())
		return len(s.Damage) == len(c.Nodes)
	})
	changeSegments(t, c.Nodes[2], invertAfterFirst, "first") // node 1 is the preferred leader

	wantEqual(t, "recovery", recoverDamage(t, n, client.RecoveryOptions{AcceptDataLoss: true}), "t[] []")
	wantEqual(t, "pages", pagesOf(t, n, "t", ""), "first second third fourth")
}

func TestInterruptedRecoveryReportsNoRepair(t *testing.T) {
	parallel(t)
	c := stoppedReplicas(t)
	for _, n := range c.Nodes {
		changeSegments(t, n, flipFirstBit, "second")
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "every node knows the damage of every replica", func() bool {
		call(t, c.Nodes[0], "GET /v1/topics/t/records", "")
		return !slices.ContainsFunc(c.Nodes, func(n *Node) bool { return len(n.Broker.Integrity().Damage) < len(c.Nodes) })
	})
	leader := partitions(t, c.Nodes[0], "t")[0].Leader
	n, stopped := c.Nodes[leader%3], c.Nodes[(leader+1)%3]
	c.Stop(stopped) // Its damage stays in its report.

	expired, cancel := context.WithCancel(t.Context())
	cancel()
	for _, n := range []*Node{n, c.Nodes[leader-1]} {
		if list := n.Broker.RecoverDamage(expired, "t", false); len(list) != 1 || list[0].Err == nil || len(list[0].Plan.Lost) > 0 {
			t.Errorf("a canceled request reports %+v", list)
		}
	}
	for _, request := range []string{"the recovery", "its repetition"} {
		wantEqual(t, request, recoverDamage(t, n, client.RecoveryOptions{AcceptDataLoss: true}), "t[{1 1}] []")
	}
}

func TestRecoveryReopensFollowersThatCannotRebuildTheirState(t *testing.T) {
	parallel(t)
	c := stoppedReplicas(t)
	for _, n := range c.Nodes {
		changeSegments(t, n, clearBatchHeader, "second")
	}
	for _, n := range c.Nodes[1:] {
		snapshots, _ := filepath.Glob(filepath.Join(n.o.cfg.DataDir, "logs", "logs", "*", "*.state"))
		for _, name := range snapshots {
			if err := os.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	n := c.Nodes[0]
	wait.Until(t, "the status names the damage of every replica", func() bool {
		call(t, n, "GET /v1/topics/t/records", "")
		return len(n.Broker.Integrity().Damage) == len(c.Nodes)
	})
	wantEqual(t, "recovery", recoverDamage(t, n, client.RecoveryOptions{AcceptDataLoss: true}), "t[{1 2}] []")
	wait.Until(t, "the followers are in sync", func() bool { return len(partitions(t, n, "t")[0].ISR) == len(c.Nodes) })
	wantEqual(t, "pages", pagesOf(t, n, "t", ""), "first [1-2] fourth")
}
