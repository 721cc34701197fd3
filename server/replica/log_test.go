package replica

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// tieredLog simulates tiered storage: records below localStart count as remote. Reads of them are counted
// in remoteReads, and fail if the context is done.
type tieredLog struct {
	fullLog
	localStart  int64
	remoteReads int
}

func (l *tieredLog) LocalStart() int64 { return max(l.localStart, l.LogStart()) }

func (l *tieredLog) download(ctx context.Context, from int64) error {
	if from >= l.localStart {
		return nil
	}
	l.remoteReads++
	return ctx.Err()
}

func (l *tieredLog) Read(ctx context.Context, from, limit int64, maxBytes int, committed bool) ([]byte, error) {
	if err := l.download(ctx, from); err != nil {
		return nil, err
	}
	return l.fullLog.Read(ctx, from, limit, maxBytes, committed)
}

func (l *tieredLog) ReadWithAborted(ctx context.Context, from, limit int64, maxBytes int) ([]byte, []plog.AbortedTransaction, error) {
	batches, err := l.Read(ctx, from, limit, maxBytes, true)
	return batches, nil, err
}

func (l *tieredLog) FindTime(ctx context.Context, ts, limit int64) (plog.TimeMatch, bool, error) {
	if err := l.download(ctx, l.LogStart()); err != nil {
		return plog.TimeMatch{}, false, err
	}
	return l.fullLog.FindTime(ctx, ts, limit)
}

func (l *tieredLog) Scan(ctx context.Context, from int64, fn func([]byte, record.Header) error) error {
	if err := l.download(ctx, from); err != nil {
		return err
	}
	return l.fullLog.Scan(ctx, from, fn)
}

// leadTiered opens a leader whose log has offsets 2 to 9, of which 2 to 5 are in remote storage. Node 2 is
// a follower outside the ISR.
func leadTiered(t *testing.T) (*bench, *tieredLog) {
	t.Helper()
	b := lead(t, nil)
	for i := range 10 {
		a := rec("v")
		a.Key = []byte{byte(i)}
		b.put(a)
	}
	b = &bench{tb: t, t: t, log: b.log.crash()}
	if err := b.log.Trim(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	log := &tieredLog{fullLog: adaptLog(b.log), localStart: 6}
	var err error
	b.r, err = open(t.Context(), adaptStore(nil, time.Now), log, Options{
		Node: 1, Now: time.Now, Config: partition.Config{MaxMessageBytes: 1000, MinISR: 1, Compact: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.r.Close(t.Context()) })
	b.r.BecomeLeader(2, 2, []int32{1, 2}, []int32{1})
	return b, log
}

func TestReadersUseTheLogStart(t *testing.T) {
	b, _ := leadTiered(t)
	if batches, o, err := b.r.Read(2, 1, partition.ReadUncommitted); err != nil || len(batches) == 0 || o.LogStart != 2 {
		t.Errorf("read at the log start: %d bytes, %+v, %v", len(batches), o, err)
	}
	var trimmed *partition.OffsetTrimmedError
	if _, _, err := b.r.Read(1, 1, partition.ReadUncommitted); !errors.As(err, &trimmed) || trimmed.LogStart != 2 {
		t.Errorf("read below the log start: %v", err)
	}
	if res := b.put(keyed(0)); res.LogStart != 2 {
		t.Errorf("an append reports the log start %d", res.LogStart)
	}
	if p, err := b.r.Point(t.Context()); err != nil || p.LogStart != 2 {
		t.Errorf("backup point %+v, %v", p, err)
	}
	if start, err := b.r.Trim(t.Context(), 4); err != nil || start != 4 {
		t.Errorf("trim below the local start: %d, %v", start, err)
	}
}

func TestRecoveryKeyScansAndReplicationUseTheLocalStart(t *testing.T) {
	b, log := leadTiered(t)
	if offset, _, err := b.r.Key(t.Context(), []byte{7}); err != nil || offset != 7 {
		t.Errorf("key at %d, %v", offset, err)
	}
	if _, total := b.r.Missing(2); total != 4 {
		t.Errorf("a new follower has to copy %d offsets, want 4", total)
	}
	a, err := b.r.Fetched(partition.Fetch{Node: 2, LeaderEpoch: 2}, -1)
	if !errors.Is(err, partition.ErrOffsetTrimmed) || a.LogStart != 6 {
		t.Errorf("an empty follower is reset to %d, want 6: %v", a.LogStart, err)
	}
	if _, a, err = b.r.Staged(2, 4, 1); !errors.Is(err, partition.ErrOffsetTrimmed) || a.LogStart != 6 {
		t.Errorf("a lagging follower is reset to %d, want 6: %v", a.LogStart, err)
	}
	// A follower trims its log to a.LogStart, so a successful response must carry the log start (2), not the
	// first local offset (6).
	if batches, a, err := b.r.Staged(2, 6, 1); err != nil || len(batches) == 0 || a.LogStart != 2 {
		t.Errorf("batches for a follower: %d bytes, %+v, %v", len(batches), a, err)
	}
	if log.remoteReads > 0 {
		t.Errorf("%d reads below the local start", log.remoteReads)
	}
}

func TestContextCancelsOnlyRemoteReads(t *testing.T) {
	b, log := leadTiered(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, log.localStart = range []int64{2, 6} {
		var want error
		if log.localStart > 2 {
			want = context.Canceled
		}
		_, _, read := b.r.ReadContext(ctx, 2, 1, partition.ReadUncommitted)
		_, _, _, withAborted := b.r.ReadWithAbortedContext(ctx, 2, 1)
		_, _, byTime := b.r.FindTimeContext(ctx, 0)
		if !errors.Is(read, want) || !errors.Is(withAborted, want) || !errors.Is(byTime, want) {
			t.Errorf("local start %d: %v, %v, %v; want %v", log.localStart, read, withAborted, byTime, want)
		}
	}
}

// Open must keep every method that a log has, and not replace it with a fallback.
func TestAdapterPrefersTheLogsOwnMethods(t *testing.T) {
	log := new(plog.Log)
	if got := adaptLog(log).(localLog).plogMethods.(*adaptedLog); *got != (adaptedLog{log, log, log, log, log, log, log}) {
		t.Errorf("fallbacks for a *plog.Log: %#v", got)
	}
	if got := adaptLog(&cleanedLog{purged: 5}).LocalPurgedOffset(); got != 5 {
		t.Errorf("local purged offset %d of a log that has only PurgedOffset, want 5", got)
	}
}
