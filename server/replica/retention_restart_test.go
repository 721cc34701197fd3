package replica

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

// After a restart, the log knows a higher high watermark than the leader, so retention can delete up to the log end.
func TestWaitersWakeAfterRetentionPassedTheHighWatermark(t *testing.T) {
	for name, confirm := range map[string]func(*bench){
		"the follower fetches": func(b *bench) {
			if _, err := b.r.Fetched(partition.Fetch{Node: 2, LeaderEpoch: 1, Offset: 1, Flushed: 1}, -1); err != nil {
				b.tb.Fatal(err)
			}
		},
		"the follower leaves the ISR": func(b *bench) { b.r.BecomeLeader(1, 2, []int32{1, 2}, []int32{1}) },
	} {
		t.Run(name, func(t *testing.T) {
			b := openBench(t, &fakeLog{}, nil)
			b.r.BecomeLeader(1, 1, []int32{1, 2}, []int32{1, 2})
			b.begin(rec("v"))
			b.log.cycle()
			committed := b.r.Yield(time.Minute)
			signal := make(chan struct{}, 1)
			defer b.r.Subscribe(signal)()
			if err := b.log.Trim(t.Context(), 1); err != nil {
				t.Fatal(err)
			}
			if o := b.r.Offsets(); o.HighWatermark != 1 {
				t.Fatalf("retention did not raise the high watermark: %+v", o)
			}
			if a, err := b.r.Fetched(partition.Fetch{Node: 2, LeaderEpoch: 1, Offset: 1}, -1); err != nil || a.Advanced {
				t.Fatalf("before the follower has synced: %+v, %v", a, err)
			}
			confirm(b)
			if b.r.st.AdvancePending() {
				t.Error("the advance would be reported again")
			}
			if len(signal) == 0 {
				t.Error("the reader got no signal")
			}
			select {
			case <-committed:
			default:
				t.Error("the handover still waits for the commit")
			}
		})
	}
}
