package read

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// emptyLog is a partition without records.
type emptyLog struct {
	Broker
	reads int
}

func (l *emptyLog) Read(context.Context, server.ReadRequest) (server.ReadResult, error) {
	l.reads++
	return server.ReadResult{}, nil
}

func TestCanceledPageReadsNothing(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	log := &emptyLog{}
	r := &Reader{
		engine: &Engine{Broker: Extend(log), Now: time.Now, Scans: &ScanLimiter{}}, opts: DefaultOptions(), recordsLeft: 1, bytesLeft: 1,
		parts: []partitionState{{topicState: &topicState{}, end: NoLimit}},
	}
	if complete, err := r.fillPage(ctx, nil); !complete || err != nil || log.reads > 0 {
		t.Errorf("complete %v, error %v, %d reads", complete, err, log.reads)
	}
}

// Scans that each keep the lowest hashes return every key once.
func TestLowestKeys(t *testing.T) {
	const keys = 700
	seen, scans, padding := 0, 0, strings.Repeat("x", 16<<10)
	for after, more := (partition.KeyHash{}), true; more; scans++ {
		l := lowestKeys{after: after, keys: map[partition.KeyHash][]byte{}}
		for i := range keys + 100 {
			l.add(fmt.Append(nil, i%keys, padding))
		}
		kept := l.prune()
		seen, after, more = seen+len(kept), kept[len(kept)-1].hash, l.limit != nil
	}
	if seen != keys || scans != 3 {
		t.Errorf("%d keys in %d scans, want %d in 3", seen, scans, keys)
	}
}

// timeList is a partition with a timestamp for each offset.
type timeList struct {
	Broker
	times   []int64
	lookups int
}

func (l *timeList) OffsetForTime(_ context.Context, _ string, _ int32, ts int64) (offset, timestamp int64, ok bool, err error) {
	l.lookups++
	i := slices.IndexFunc(l.times, func(t int64) bool { return t >= ts })
	if i < 0 {
		return 0, 0, false, nil
	}
	return int64(i), l.times[i], true, nil
}

func TestHighestBeforeTakesFewLookups(t *testing.T) {
	dense := make([]int64, 100_000)
	for i := range dense {
		dense[i] = int64(i)
	}
	for _, tt := range []struct {
		name  string
		times []int64
		most  int
	}{
		{"sparse", []int64{5e6, 1e6, 9e6, 2e6, 8e7, 3e6}, 5},
		{"dense", append(dense, 7), 45},
	} {
		log := &timeList{times: tt.times}
		r, last := &Reader{engine: &Engine{Broker: Extend(log)}}, len(tt.times)-1
		got, err := r.highestBefore(t.Context(), &partitionState{topicState: &topicState{}}, 0, int64(last), tt.times[last])
		if want := slices.Max(tt.times); err != nil || got != want || log.lookups > tt.most {
			t.Errorf("%s: %d, %v after %d lookups; want %d after at most %d", tt.name, got, err, log.lookups, want, tt.most)
		}
	}
}
