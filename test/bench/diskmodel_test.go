package main

import (
	"testing"
	"time"
)

func TestDiskModel(t *testing.T) {
	const ms, perMS = time.Millisecond, 1000
	type step struct {
		call  string
		at    time.Duration
		file  uint64
		bytes int64
		want  time.Duration
	}
	for name, steps := range map[string][]step{
		"latencies overlap":               {{"sync", 0, 1, 0, 2 * ms}, {"sync", ms, 2, 0, 3 * ms}},
		"bytes share one queue":           {{"sync", 0, 1, perMS, 3 * ms}, {"sync", 0, 2, perMS, 4 * ms}},
		"a large sync delays a small one": {{"sync", 0, 1, 100 * perMS, 102 * ms}, {"sync", ms, 2, perMS, 103 * ms}},
		"a clean file does not wait":      {{"sync", 0, 1, 100 * perMS, 102 * ms}, {"sync", ms, 2, 0, 3 * ms}},
		"idle time is not saved up":       {{"sync", 0, 1, perMS, 3 * ms}, {"sync", 50 * ms, 1, 10 * perMS, 62 * ms}},
		"a sync waits for its file's writeback": {
			{"write", 0, 1, 10 * perMS, 10 * ms}, {"write", 0, 2, 10 * perMS, 20 * ms}, {"sync", ms, 1, 0, 12 * ms},
		},
		"finished writeback leaves the latency": {{"write", 0, 1, perMS, ms}, {"sync", 9 * ms, 1, 0, 11 * ms}},
		"direct writes cannot run ahead": {
			{"direct", 0, 1, perMS, 0}, {"direct", 0, 1, 10 * perMS, 9 * ms}, {"sync", 10 * ms, 1, 0, 13 * ms},
		},
		"syncfs waits for every file": {
			{"write", 0, 1, 10 * perMS, 10 * ms}, {"all", ms, 0, 0, 12 * ms}, {"all", ms, 0, 5 * perMS, 17 * ms},
		},
	} {
		d := diskModel{latency: 2 * ms, bandwidth: 1000 * perMS}
		calls := map[string]func(time.Duration, uint64, int64) time.Duration{
			"sync": d.sync, "write": d.write, "direct": d.writeDirect,
			"all": func(now time.Duration, _ uint64, dirty int64) time.Duration { return d.syncAll(now, dirty) },
		}
		for i, s := range steps {
			if got := calls[s.call](s.at, s.file, s.bytes).Round(time.Microsecond); got != s.want {
				t.Errorf("%s: step %d returns at %v, want %v", name, i, got, s.want)
			}
		}
	}
}

func TestUnlimitedDiskHasOnlyLatency(t *testing.T) {
	d := diskModel{latency: cloudSync}
	if got := d.sync(0, 1, 1<<30); got != cloudSync {
		t.Errorf("a sync takes %v, want %v", got, cloudSync)
	}
}

func TestSustainedSecondsChargeUnsyncedBytes(t *testing.T) {
	if got := sustainedSeconds(1, 90, 30); got != 3 {
		t.Errorf("a run that outruns the disk takes %v s, want 3", got)
	}
	if got := sustainedSeconds(5, 90, 30); got != 5 {
		t.Errorf("a run that the disk keeps up with takes %v s, want 5", got)
	}
}
