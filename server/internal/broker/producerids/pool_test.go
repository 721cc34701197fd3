package producerids

import (
	"math"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/partition"
)

func TestBorrowedProducersNeverRepeat(t *testing.T) {
	a := &Allocator{next: 7 * Borrowed, end: 1 << 20}
	if _, _, err := a.Borrow(t.Context(), false); err == nil {
		t.Error("new ids were allocated")
	}
	borrow := func(index int64, epoch int16) (release func()) {
		t.Helper()
		got, release, err := a.Borrow(t.Context(), true)
		if want := (partition.ProducerSeq{ID: index * Borrowed, Epoch: partition.BorrowedEpoch + epoch}); err != nil || got != want {
			t.Fatalf("%+v, %v; want %+v", got, err, want)
		}
		return release
	}
	first, second := borrow(7, 0), borrow(8, 0)
	first()
	for epoch := int16(1); epoch < math.MaxInt16-partition.BorrowedEpoch; epoch++ {
		borrow(7, epoch)()
	}
	borrow(9, 0)()

	a.Applied([]meta.Event{meta.ProducersRestored{}})
	a.stale.Store(false) // as if the next block had been allocated
	second()
	var releases []func()
	for id := range int64(maxIdle + 1) {
		releases = append(releases, borrow(10+id, 0))
	}
	for _, release := range releases {
		release()
	}
	if len(a.pool.idle) != maxIdle {
		t.Errorf("%d ids are idle", len(a.pool.idle))
	}
}
