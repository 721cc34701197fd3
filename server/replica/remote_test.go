package replica

import (
	"context"
	"errors"
	"testing"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

func remoteRange(start, end int64, epochs ...logobject.EpochStart) remotelog.Range {
	return remotelog.Range{
		Start: start, Spans: []remotelog.Span{{Link: logobject.Link{Next: end}}}, Epochs: epochs, LastEpoch: epochs[len(epochs)-1].Epoch, LeaderEpoch: 2,
	}
}

// leadTiered returns a leader of epoch 3 with the offsets 2 to 9, whose disk starts at 6. It has no object store.
func leadTiered(t *testing.T) *bench {
	b := lead(t, nil)
	for i := range 10 {
		if b.put(rec("v")); i == 3 {
			b.r.BecomeLeader(2, 2, []int32{1}, []int32{1})
		}
	}
	b.r.SetRemote(remoteRange(2, 8, logobject.EpochStart{Offset: 0, Epoch: 1}, logobject.EpochStart{Offset: 4, Epoch: 2}))
	if err := b.log.Trim(t.Context(), 6); err != nil {
		t.Fatal(err)
	}
	b.r.BecomeLeader(3, 3, []int32{1, 2}, []int32{1})
	return b
}

func TestReadersSeeTheRemoteRange(t *testing.T) {
	b := leadTiered(t)
	if _, o, err := b.r.Read(2, 1, partition.ReadUncommitted); !errors.Is(err, storestatus.ErrUnavailable) || o.LogStart != 2 {
		t.Errorf("read at the log start: %+v, %v", o, err)
	}
	var trimmed *partition.OffsetTrimmedError
	if _, _, err := b.r.Read(1, 1, partition.ReadUncommitted); !errors.As(err, &trimmed) || trimmed.LogStart != 2 {
		t.Errorf("read below the log start: %v", err)
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if batches, _, err := b.r.ReadContext(canceled, 6, 1, partition.ReadCommitted); err != nil || len(batches) == 0 {
		t.Errorf("local read: %v", err)
	}
	for range 2 { // the second is a duplicate
		if res := b.put(keyed(0)); res.LogStart != 2 {
			t.Errorf("an append reports %+v", res)
		}
	}
	if p, err := b.r.Point(t.Context()); err != nil || p.LogStart != 2 {
		t.Errorf("backup point %+v, %v", p, err)
	}
	end, _ := b.r.LeaderEpochEnd(1)
	if epoch, _ := b.r.EpochAt(3); epoch != 1 || end != (partition.EpochEnd{Epoch: 1, End: 4}) {
		t.Errorf("offset 3 has epoch %d, and epoch 1 ends at %+v", epoch, end)
	}
	if start, err := b.r.Trim(t.Context(), 9); err != nil || start != 9 || b.r.Offsets().LogStart != 9 {
		t.Errorf("a trim beyond the range: %d, %v, %+v", start, err, b.r.Offsets())
	}
}

func TestRepeatedTrimMovesTheReportedLogStart(t *testing.T) {
	b := leadTiered(t)
	b.r.SetRemote(remoteRange(7, 8, logobject.EpochStart{Offset: 4, Epoch: 2}))
	b.r.BecomeLeader(4, 4, []int32{1, 2}, []int32{1})
	if p, err := b.r.Point(t.Context()); err != nil || p.LogStart != 7 {
		t.Errorf("backup point %+v, %v; want log start 7", p, err)
	}
	if res := b.put(rec("v")); res.LogStart != 7 {
		t.Errorf("an append reports %+v, want log start 7", res)
	}
}

func TestFollowersSeeOnlyTheLocalLog(t *testing.T) {
	b := leadTiered(t)
	if _, total := b.r.Missing(2); total != 4 {
		t.Errorf("a new follower has to copy %d offsets, want 4", total)
	}
	a, err := b.r.Fetched(partition.Fetch{Node: 2, LeaderEpoch: 3}, -1)
	if !errors.Is(err, partition.ErrOffsetTrimmed) || a.LogStart != 6 {
		t.Errorf("an empty follower is reset to %d, want 6: %v", a.LogStart, err)
	}
	if _, a, err = b.r.Staged(3, 4, 1); !errors.Is(err, partition.ErrOffsetTrimmed) || a.LogStart != 6 {
		t.Errorf("a lagging follower is reset to %d, want 6: %v", a.LogStart, err)
	}
}

// The log has the offsets 0 to 9 of epoch 1.
func TestNewLeaderContinuesTheRemoteRange(t *testing.T) {
	epoch := func(e int32) logobject.EpochStart { return logobject.EpochStart{Epoch: e} }
	sparse, later := remoteRange(0, 8, epoch(2)), remoteRange(0, 20, epoch(1))
	sparse.LastEpoch, later.LeaderEpoch = -1, 3
	for name, c := range map[string]struct {
		remote        remotelog.Range
		purged        int64
		start, append int64
	}{
		"it has the range":              {remote: remoteRange(0, 10, epoch(1)), append: 10},
		"it has missed a trim":          {remote: remoteRange(3, 8, epoch(1)), start: 3, append: 10},
		"it is behind":                  {remote: remoteRange(0, 11, epoch(1)), append: 11},
		"it is behind a trim":           {remote: remotelog.Range{Start: 15}, start: 15, append: 15},
		"it has other records":          {remote: remoteRange(0, 8, epoch(2)), append: 8},
		"the range ends in a gap":       {remote: sparse, append: 10},
		"the log has a gap there":       {remote: remoteRange(0, 8, epoch(2)), purged: 8, append: 10},
		"the election is already stale": {remote: later, append: 10},
	} {
		b, log := openCleaned(t, func(*Options) {})
		b.r.BecomeLeader(1, 1, []int32{1}, []int32{1})
		for range 10 {
			b.put(rec("v"))
		}
		log.purged = c.purged
		b.r.SetRemote(c.remote)
		b.r.BecomeLeader(3, 3, []int32{1}, []int32{1})
		b.r.wg.Wait()
		if res, o := b.put(rec("next")), b.r.Offsets(); res.Offset != c.append || o.LogStart != c.start {
			t.Errorf("%s: appended at %d, %+v", name, res.Offset, o)
		}
	}
}

// evictingReader lets local retention run while it searches.
type evictingReader struct {
	noStore
	evict    func()
	searched [][2]int64
}

func (e *evictingReader) FindTime(_ context.Context, q RemoteRead, _ int64) (plog.TimeMatch, bool, error) {
	e.searched = append(e.searched, [2]int64{q.From, q.LocalStart})
	e.evict()
	return plog.TimeMatch{Offset: q.From}, q.From == 6, nil
}

func TestTimeLookupDuringLocalRetention(t *testing.T) {
	b := leadTiered(t)
	remote := &evictingReader{evict: func() { _ = b.log.Trim(t.Context(), 8) }}
	b.r.opts.Remote = remote
	if m, ok, err := b.r.FindTime(0); err != nil || !ok || m.Offset != 6 {
		t.Errorf("%+v, %t, %v after searching %v", m, ok, err, remote.searched)
	}
}
