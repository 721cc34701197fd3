package replica

import (
	"context"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
)

// The leader sends its high watermark with the last batch, before the follower has synced that batch, and does
// not repeat it on an idle partition. The follower must still advance to that high watermark after its sync.
func TestFollowerReachesTheWatermarkThatItWasTold(t *testing.T) {
	b := openBench(t, &fakeLog{}, nil)
	b.r.BecomeFollower(3, 2)
	err := b.r.Follow(context.Background(), 3, partition.FetchAnswer{HighWatermark: 2}, batch(t, 2, nil).Batch)
	if err != nil {
		t.Fatal(err)
	}
	if o := b.r.Offsets(); o.HighWatermark != 0 {
		t.Errorf("nothing is synced: %+v", o)
	}
	b.log.cycle()
	if o := b.r.Offsets(); o.HighWatermark != 2 {
		t.Errorf("everything is synced, and the leader's watermark is 2: %+v", o)
	}
}

// A new follower receives the leader's log start offset together with the batch that contains it, and the leader
// does not repeat it on an idle partition. The follower must still trim to that offset once the batch is synced.
func TestFollowerTrimsIntoABatchThatWasNotSyncedYet(t *testing.T) {
	follower := func(t *testing.T) (b *bench, runBackground func()) {
		var tasks []func()
		b = openBench(t, &fakeLog{}, func(o *Options) { o.Go = func(task func()) { tasks = append(tasks, task) } })
		runBackground = func() {
			for len(tasks) > 0 {
				task := tasks[0]
				tasks = tasks[1:]
				task()
			}
		}
		t.Cleanup(runBackground)
		b.r.BecomeFollower(3, 2)
		if err := b.r.Follow(t.Context(), 3, partition.FetchAnswer{HighWatermark: 4, LogStart: 2}, batch(t, 4, nil).Batch); err != nil {
			t.Fatal(err)
		}
		b.log.cycle()
		return b, runBackground
	}
	t.Run("while it follows", func(t *testing.T) {
		b, runBackground := follower(t)
		runBackground()
		if start := b.log.StartOffset(); start != 2 {
			t.Errorf("the log starts at %d, want 2", start)
		}
	})
	t.Run("elected before the trim", func(t *testing.T) {
		b, runBackground := follower(t)
		b.r.BecomeLeader(4, 4, []int32{1}, []int32{1})
		if start := b.r.Offsets().LogStart; start != 2 {
			t.Errorf("the new leader serves from %d, want 2", start)
		}
		runBackground()
		if start := b.log.StartOffset(); start != 2 {
			t.Errorf("the log starts at %d, want 2", start)
		}
	})
}
