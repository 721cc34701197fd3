package api

import (
	"context"
	"slices"
	"testing"
)

// timeList is a partition with a timestamp for each offset.
type timeList struct {
	*logBroker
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
		log := &timeList{logBroker: newLogBroker(t), times: tt.times}
		f, last := &feed{s: &Server{broker: log}}, len(tt.times)-1
		got, err := f.highestBefore(t.Context(), &span{source: &source{}}, int64(last), tt.times[last])
		if want := slices.Max(tt.times); err != nil || got != want || log.lookups > tt.most {
			t.Errorf("%s: %d, %v after %d lookups; want %d after at most %d", tt.name, got, err, log.lookups, want, tt.most)
		}
	}
}
