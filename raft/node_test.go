package raft

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"go.uber.org/goleak"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

func TestMain(m *testing.M) {
	// Turn off the garbage collector for short runs. Each Badger store allocates an 18 MiB arena that these
	// tests barely touch. Untouched fresh pages cost nothing, but Go must zero memory that it reuses after a
	// collection. Without the collector, the tests need less memory and half the CPU time.
	if flag.Parse(); isShortRun() {
		debug.SetGCPercent(-1)
	}
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/golang/glog.(*fileSink).flushDaemon"))
}

// isShortRun reports whether the tests run once, at their default size, without fuzzing, benchmarks or -race.
func isShortRun() bool {
	value := func(name string) string { return flag.Lookup(name).Value.String() }
	info, ok := debug.ReadBuildInfo()
	return ok && !slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) &&
		!long.Enabled() && value("test.count") == "1" && value("test.fuzz")+value("test.bench")+value("test.cpu") == ""
}

// inVirtualTime runs test in parallel with other tests, on the fake clock of testing/synctest. That clock stands still
// while any goroutine computes or does disk I/O, so timeouts take no real time and a slow machine cannot trigger them.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

// testLog writes a node's log to the test's log.
type testLog struct{ t testing.TB }

func (w testLog) Write(b []byte) (int, error) {
	w.t.Log(string(b))
	return len(b), nil
}

func soleOptions(t testing.TB, dir string) Options {
	return Options{
		Dir: dir, NodeID: 1, Logger: slog.New(slog.NewTextHandler(testLog{t}, nil)),
		Fatal:   func(err error) { t.Errorf("fatal: %v", err) },
		Ballast: -1, MinFree: testMinFree(),
	}
}

func openSole(t testing.TB, o Options) *Node {
	t.Helper()
	n, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	waitReady(t, n)
	return n
}

func waitReady(t testing.TB, n *Node) {
	t.Helper()
	wait.UntilState(t, "the node is ready", func() (bool, any) {
		select {
		case <-n.Ready():
			return true, nil
		default:
			return false, n.Status()
		}
	})
}

func closeNode(t testing.TB, n *Node) {
	t.Helper()
	if err := n.Close(); err != nil {
		t.Error(err)
	}
}

func propose(t testing.TB, n *Node, c meta.Command) meta.Result {
	t.Helper()
	r, err := n.Propose(context.Background(), c)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func topicID(i int) (id meta.ID) {
	binary.BigEndian.PutUint64(id[8:], uint64(i)+1)
	return id
}

func topic(i, partitions int, replicas ...NodeID) *meta.CreateTopic {
	c := &meta.CreateTopic{ID: topicID(i), Name: fmt.Sprintf("topic-%05d", i)}
	for range partitions {
		c.Assignments = append(c.Assignments, replicas)
	}
	return c
}

func register(id NodeID) *meta.RegisterBroker {
	return &meta.RegisterBroker{ID: id, Incarnation: meta.ID{1, byte(id)}, Directory: meta.ID{2, byte(id)}}
}

func TestSoleVoter(t *testing.T) { inVirtualTime(t, testSoleVoter) }

func testSoleVoter(t *testing.T) {
	dir := t.TempDir()
	n := openSole(t, soleOptions(t, dir))
	if r := propose(t, n, register(1)); r.Value == 0 || r.More {
		t.Errorf("register: %+v", r)
	}
	propose(t, n, topic(1, 3, 1))
	if _, err := n.Propose(t.Context(), topic(1, 3, 1)); err == nil {
		t.Error("a second topic of that name was created")
	}
	applied := n.Status().Applied
	closeNode(t, n)

	n = openSole(t, soleOptions(t, dir))
	n.View(func(m *meta.Image) {
		if tp, ok := m.Topic("topic-00001"); !ok || len(tp.Partitions) != 3 || tp.Partitions[2].Leader != 1 {
			t.Errorf("topic after restart: %+v", tp)
		}
	})
	if s := n.Status(); s.Applied <= applied || s.Leader != 1 || !s.Controller() {
		t.Errorf("status after restart: %+v, applied %d before", s, applied)
	}
	closeNode(t, n)
}

func BenchmarkPropose(b *testing.B) {
	n := openSole(b, soleOptions(b, b.TempDir()))
	defer closeNode(b, n)
	propose(b, n, register(1))
	b.Run("serial", func(b *testing.B) {
		for b.Loop() {
			propose(b, n, &meta.AllocateProducerIDs{Count: 1})
		}
	})
	var mu sync.Mutex
	next := 0
	b.Run("topics-64", func(b *testing.B) {
		b.SetParallelism(32)
		b.RunParallel(func(pb *testing.PB) {
			for pb.Next() {
				mu.Lock()
				next++
				i := next
				mu.Unlock()
				propose(b, n, topic(i, 1, 1))
			}
		})
	})
	b.Run("partitions-1000", func(b *testing.B) {
		for b.Loop() {
			next++
			propose(b, n, topic(next, 1000, 1))
		}
	})
}
