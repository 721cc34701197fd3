package server

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// releasedLeader is another node that reports each partition's number as its high watermark, one
// partition per call.
type releasedLeader struct {
	forward.Local
	single, confirmed, listed atomic.Int32
}

func (l *releasedLeader) Offsets(_ context.Context, id plog.ID) (partition.Offsets, error) {
	l.single.Add(1)
	return partition.Offsets{HighWatermark: int64(id.Partition)}, nil
}

func (l *releasedLeader) Confirmed(_ context.Context, id plog.ID) (partition.Offsets, error) {
	l.confirmed.Add(1)
	return partition.Offsets{HighWatermark: int64(id.Partition)}, nil
}

func (*releasedLeader) Visible(context.Context, uint64) error { return nil }

type listingLeader struct{ *releasedLeader }

func (l listingLeader) ListOffsets(_ context.Context, q forward.OffsetsQuery) (list []forward.ListedOffsets) {
	l.listed.Add(1)
	for _, id := range q.IDs {
		list = append(list, forward.ListedOffsets{Known: true, Offsets: partition.Offsets{HighWatermark: int64(id.Partition)}})
	}
	return list
}

func TestListOffsetsMakesOneCallPerLeader(t *testing.T) {
	const remote = 99
	for name, c := range map[string]struct {
		released, confirm bool
		want              [3]int32 // calls of ListOffsets, Offsets and Confirmed
	}{
		"current":             {want: [3]int32{1, 0, 0}},
		"current, confirmed":  {confirm: true, want: [3]int32{1, 0, 0}},
		"released":            {released: true, want: [3]int32{0, remote, 0}},
		"released, confirmed": {released: true, confirm: true, want: [3]int32{0, 0, remote}},
	} {
		t.Run(name, func(t *testing.T) {
			calls := &releasedLeader{}
			var other forward.Local = listingLeader{calls}
			if c.released {
				other = calls
			}
			b := startBroker(t, nil, connect(t, other), func(m *soleMeta) Metadata { return m })
			if _, err := b.meta.Propose(t.Context(), &meta.RegisterBroker{ID: 2, Incarnation: [16]byte{9}, Directory: [16]byte{8}}); err != nil {
				t.Fatal(err)
			}
			spec, list := TopicSpec{Name: "t", Assignment: [][]NodeID{{1}}}, []PartitionOffsets{{Topic: "t"}}
			for p := range int32(remote) {
				spec.Assignment, list = append(spec.Assignment, []NodeID{2}), append(list, PartitionOffsets{Topic: "t", Partition: p + 1})
			}
			mustCreate(t, b, spec)
			list = append(list, PartitionOffsets{Topic: "missing"}, PartitionOffsets{})
			b.ListOffsets(t.Context(), list, c.confirm)
			for _, o := range list {
				if o.Known != (o.Topic == "t") || o.Offsets.HighWatermark != int64(o.Partition) {
					t.Errorf("got %+v", o)
				}
			}
			if got := [3]int32{calls.listed.Load(), calls.single.Load(), calls.confirmed.Load()}; got != c.want {
				t.Errorf("calls of ListOffsets, Offsets and Confirmed: %v, want %v", got, c.want)
			}
		})
	}
}
