package replica

import (
	"errors"
	"fmt"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

func (n *compactedNode) setMirrored(mirrored, compact bool) {
	cfg := n.r.Config()
	cfg.Mirrored, cfg.Compact = mirrored, compact
	n.r.SetConfig(cfg)
}

// mirroredBatch has the three offsets from base on, and a record in the middle. An empty key gives a hole.
func mirroredBatch(base int64, key string, value []byte) []byte {
	b := record.NewBuilder(record.CodecNone)
	b.Reset(base, 99)
	if key != "" {
		b.AppendAt(base+1, 1e12, []byte(key), value, nil)
	}
	b.SetLastOffset(base + 2)
	batch := b.Build(nil)
	h, _ := record.ParseHeader(batch)
	record.Detach(batch, h, 0)
	return batch
}

func (n *compactedNode) mirror(key string, value []byte) {
	n.t.Helper()
	n.committed(n.r.BeginMirror(n.r.Offsets().LeaderEpoch, mirroredBatch(n.log.EndOffset(), key, value)))
}

func TestBeginMirror(t *testing.T) {
	n := openCompacted(t, 1)
	n.setMirrored(true, true)
	n.lead(2)
	wantKey := func(want int64, wantLive bool) {
		t.Helper()
		if offset, live, err := n.r.Key(t.Context(), []byte("k")); offset != want || live != wantLive || err != nil {
			t.Errorf("the key is at %d (live: %v), want %d (%v): %v", offset, live, want, wantLive, err)
		}
	}
	n.mirror("k", []byte("1"))
	wantKey(1, true) // builds the index
	n.mirror("", nil)
	n.mirror("k", []byte("2"))
	wantKey(7, true)
	n.mirror("k", nil)
	wantKey(10, false)
	if epoch := n.log.EpochAt(11); epoch != 2 {
		t.Errorf("the batches have the leader epoch %d", epoch)
	}

	write := kv("k", new("client"))
	rejected := func(what string, want error) func(*Pending, error) {
		return func(p *Pending, err error) {
			t.Helper()
			if err == nil {
				_, err = p.Wait(t.Context())
			}
			if end := n.r.Offsets().LogEnd; !errors.Is(err, want) || end != 12 {
				t.Errorf("%s: %v, want %v; the log ends at %d", what, err, want, end)
			}
		}
	}
	rejected("a record", partition.ErrMirrored)(n.r.BeginRecord(write))
	rejected("a stray marker", nil)(n.r.Mark(record.Marker{ProducerID: 7, Number: record.TxnNumber{Offset: 1}}))
	_, err := n.r.SetFence(t.Context(), "token", nil)
	rejected("a fence", partition.ErrMirrored)(nil, err)
	rejected("a repeated batch", partition.ErrOffsetConflict)(n.r.BeginMirror(2, mirroredBatch(9, "", nil)))
	rejected("a skipped batch", partition.ErrOffsetConflict)(n.r.BeginMirror(2, mirroredBatch(15, "", nil)))
	n.lead(3)
	rejected("the previous epoch", partition.ErrNotLeader)(n.r.BeginMirror(2, mirroredBatch(12, "", nil)))
	n.setMirrored(false, true)
	rejected("after the promotion", partition.ErrInvalidAppend)(n.r.BeginMirror(3, mirroredBatch(12, "", nil)))
	n.committed(n.r.BeginRecord(write))
	wantKey(12, true)
}

func TestMirroredGapsDoNotRestartAFollower(t *testing.T) {
	for _, compact := range []bool{false, true} {
		for _, event := range []string{"leader change", "leader restart"} {
			t.Run(fmt.Sprintf("%s/compact=%v", event, compact), func(t *testing.T) {
				n1, n2, n3 := openCompacted(t, 1), openCompacted(t, 2), openCompacted(t, 3)
				for _, n := range []*compactedNode{n1, n2, n3} {
					n.setMirrored(true, compact)
				}
				n1.lead(1, n2, n3)
				for i := range 10 {
					n1.mirror(fmt.Sprint("k", i), make([]byte, 100))
					n1.mirror("", nil)
				}
				end := n1.log.EndOffset()
				n3.copyUpTo(n1, 3)
				n2.copyUpTo(n1, end)
				if event == "leader restart" {
					n2.restart()
					n2.setMirrored(true, compact)
				}
				n2.lead(2, n3)
				if compact {
					n2.compact(3)
				}
				if at := n3.log.EndOffset(); at == end || n3.copyUpTo(n2, end) {
					t.Errorf("node 3 was at offset %d of %d, and started over", at, end)
				}
			})
		}
	}
}

// A forced promotion has no source from which it could copy the records below a cut again.
func TestCutKeepsTheRecordsBelowAReceivedSnapshot(t *testing.T) {
	const cut = 16
	for _, role := range []string{"leader", "follower", "lagging follower"} {
		t.Run(role, func(t *testing.T) {
			n1, n2 := openCompacted(t, 1), openCompacted(t, 2)
			cfg := n1.r.Config()
			cfg.Mirrored, cfg.ReadOnly, cfg.Compact = true, true, true
			n1.r.SetConfig(cfg)
			n2.r.SetConfig(cfg)
			n1.lead(1, n2)
			fence := record.FenceControl("mine", 1e12)
			record.Place(fence, 0, -1)
			n1.committed(n1.r.BeginMirror(1, fence))
			for i := range 10 {
				n1.mirror(fmt.Sprint("k", i), []byte("v"))
			}
			n1.must(n1.r.snapshot(t.Context()))
			copied := n1.log.EndOffset()
			if role == "lagging follower" {
				copied = 4
			}
			n2.copyUpTo(n1, copied)
			want := int64(cut)
			switch role {
			case "leader":
				n2.r.CutAtEpoch(2, cut)
				n2.r.BecomeLeader(2, 2, []int32{1, 2}, []int32{2})
				wait.Until(t, "the cut", func() bool { return n2.r.Offsets().LogEnd <= cut })
			case "follower":
				n2.must(n2.r.Diverged(t.Context(), 1, partition.EpochEnd{Epoch: 1, End: cut}))
			default: // It learns of the cut from the epoch of its next batch.
				batch := mirroredBatch(n2.log.EndOffset(), "next", nil)
				record.Place(batch, n2.log.EndOffset(), 2)
				want = n2.log.EndOffset() + 3
				n2.r.BecomeFollower(2, 1)
				n2.must(n2.r.Follow(t.Context(), 2, partition.FetchAnswer{}, batch))
			}
			if end := n2.log.EndOffset(); end != want {
				t.Errorf("the log ends at %d, want %d", end, want)
			}
			n2.restart()
			if token, _ := n2.r.st.Fence(); token != "mine" || n2.r.st.Ahead() {
				t.Errorf("the fence is %q, and the state ends at %d", token, n2.r.st.End())
			}
		})
	}
}
