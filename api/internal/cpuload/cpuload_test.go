package cpuload

import (
	"testing"
	"time"
)

func TestFrequentPreemptionIsContention(t *testing.T) {
	var p preemptions
	now, count := time.Unix(0, 0), int64(0)
	for _, step := range []struct {
		name  string
		added int64
		want  bool
	}{
		{"first sample", 1e6, false},
		{"rare", 3, false},
		{"frequent", 30, true},
		{"none", 0, false},
	} {
		now, count = now.Add(100*time.Millisecond), count+step.added
		if got := p.observe(now, count); got != step.want {
			t.Errorf("%s: contended = %v", step.name, got)
		}
	}
}

func TestSaturationByOthersIsContention(t *testing.T) {
	var u usage
	now, sum := time.Unix(0, 0), cpuTimes{}
	for _, step := range []struct {
		name  string
		after time.Duration
		added cpuTimes
		want  bool
	}{
		{"first sample", 0, cpuTimes{total: 1e6}, false},
		{"a CPU is idle", usageWindow, cpuTimes{total: 400, idle: 100, own: 100}, false},
		{"saturated by this process", usageWindow, cpuTimes{total: 400, own: 390}, false},
		{"saturated by others", usageWindow, cpuTimes{total: 400, own: 100}, true},
		{"between two ticks", time.Millisecond, cpuTimes{}, true},
		{"idle again", usageWindow, cpuTimes{total: 400, idle: 300, own: 100}, false},
	} {
		now = now.Add(step.after)
		sum = cpuTimes{sum.total + step.added.total, sum.idle + step.added.idle, sum.own + step.added.own}
		if got := u.observe(now, sum); got != step.want {
			t.Errorf("%s: contended = %v", step.name, got)
		}
	}
}
