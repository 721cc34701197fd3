package coordinator_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// markerFixture is the group "g", for which producer 7 commits offsets in transactions.
type markerFixture struct {
	*testing.T
	n    *servertest.Node
	logs *server.LedLogs
	c    *coordinator.Coordinator
}

func newMarkerFixture(t *testing.T) *markerFixture {
	n := servertest.Start(t, servertest.Unchecked())
	return &markerFixture{T: t, n: n, logs: n.Broker.LedLogs(), c: start(t, n, coordinator.Options{})}
}

func (f *markerFixture) commitIn(epoch int16, number, offset int64) {
	f.Helper()
	err := f.c.CommitIn(f.Context(), coordinator.Committer{Group: "g", Generation: -1}, coordinator.InTransaction{
		ProducerID: 7, Epoch: epoch, Transaction: partition.Transaction{ID: "mover", Number: &record.TxnNumber{Offset: number}},
	}, map[group.TopicPartition]group.Commit{{Topic: "t"}: {Offset: offset}})
	if err != nil {
		f.Fatal(err)
	}
}

// mark writes a marker without reporting it to the coordinator, and returns its offset.
func (f *markerFixture) mark(epoch int16, number int64, commit bool) int64 {
	f.Helper()
	pending, err := f.logs.Mark(f.Context(), coordinator.Topic, 0, record.Marker{
		ProducerID: 7, ProducerEpoch: epoch, TransactionEpoch: epoch, Commit: commit, Number: record.TxnNumber{Offset: number},
	})
	if err != nil {
		f.Fatal(err)
	}
	at, err := pending.Wait(f.Context())
	if err != nil {
		f.Fatal(err)
	}
	return at.Offset
}

// wantDecided waits until nothing is undecided; want is 0 if no offset is committed.
func (f *markerFixture) wantDecided(want int64) {
	f.Helper()
	wait.Until(f, "no offset is undecided", func() bool {
		undecided, err := f.c.Undecided(f.Context(), "g")
		return err == nil && len(undecided) == 0
	})
	offsets, err := f.c.Offsets(f.Context(), "g")
	if got := offsets[group.TopicPartition{Topic: "t"}].Offset; err != nil || got != want {
		f.Errorf("committed offset %d, %v; want %d", got, err, want)
	}
}

// pausedLogs holds the result of the first read until resume is closed.
type pausedLogs struct {
	*server.LedLogs
	once           sync.Once
	paused, resume chan struct{}
}

func (l *pausedLogs) Read(ctx context.Context, r server.ReadRequest) (server.ReadResult, error) {
	res, err := l.LedLogs.Read(ctx, r)
	l.once.Do(func() {
		close(l.paused)
		select {
		case <-l.resume:
		case <-ctx.Done():
		}
	})
	return res, err
}

func TestMarkerDuringASlowLoadIsApplied(t *testing.T) {
	f := newMarkerFixture(t)
	f.commitIn(0, 1, 42)
	f.c.Close()
	slow := &pausedLogs{LedLogs: f.logs, paused: make(chan struct{}), resume: make(chan struct{})}
	f.c = start(t, f.n, coordinator.Options{Logs: slow, LoadWait: time.Millisecond})
	_, _ = f.c.Offsets(t.Context(), "g") // starts the load
	<-slow.paused
	f.c.Ended(0, 7, true, f.mark(0, 2, true))
	close(slow.resume)
	f.wantDecided(42)
}

func TestAbortOfAnOrphanReachesTheGroup(t *testing.T) {
	f := newMarkerFixture(t)
	f.commitIn(0, 1, 42)
	if err := f.logs.Abandon(t.Context(), coordinator.Topic, 0, 7); err != nil {
		t.Fatal(err)
	}
	f.wantDecided(0)
}

// The commit marker of a later transaction that wrote nothing here aborts an orphan.
func TestOrphanIsNotCommittedByALaterTransaction(t *testing.T) {
	f := newMarkerFixture(t)
	f.commitIn(0, 1, 42)
	f.c.Ended(0, 7, true, f.mark(1, 2, true))
	f.wantDecided(0)
}

// A repeated marker is acknowledged with the offset of the producer's latest one.
func TestRepeatedCommitMarkerDoesNotCommitTheNextTransaction(t *testing.T) {
	f := newMarkerFixture(t)
	f.commitIn(0, 1, 42)
	f.c.Ended(0, 7, true, f.mark(0, 2, true))
	f.commitIn(0, 2, 43)
	f.mark(0, 3, false)
	f.c.Ended(0, 7, true, f.mark(0, 2, true))
	f.wantDecided(42)
}
