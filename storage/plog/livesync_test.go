package plog

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/vfs"
)

func TestLiveSyncTime(t *testing.T) {
	const ms = time.Millisecond
	var now, syncTime time.Duration
	x := newFaulty(t, func(o *Options) {
		o.Manual, o.DirectBytes, o.Monotonic = true, 4<<10, func() time.Duration { return now }
		o.Now = func() time.Time { return time.Unix(1e9, int64(now)) }
	})
	lagging := newFeeder(createLog(t, x.s, testID(2), Config{}))
	lagging.l.ExpectBacklog(1 << 20)
	x.ft.Add(vfs.Rule{Op: vfs.OpSync, Glob: "journal/*", If: func() bool { now += syncTime; return false }})
	for _, step := range []struct {
		name             string
		log              *feeder
		size             int
		idle, sync, want time.Duration
	}{
		{"only a catch-up", lagging, 1, 0, 8 * ms, 0},
		{"a live write to another log", x.f, 1, 0, 8 * ms, 8 * ms},
		{"a delay by the catch-up", lagging, lightBacklog, 0, 80 * ms, 8 * ms},
		{"one stall", x.f, 1, 0, time.Minute, 11 * ms},
		{"one fast sync", x.f, 1, 0, 3 * ms, 10 * ms},
		{"live writes have ended", lagging, 1, liveFor, 8 * ms, 0},
	} {
		now, syncTime = now+step.idle, step.sync
		step.log.add(rec(1, "", value(0, step.size)))
		x.cycle()
		if got := lagging.l.LiveSyncTime(); got != step.want {
			t.Errorf("%s: %v, want %v", step.name, got, step.want)
		}
	}
}
