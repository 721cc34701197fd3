package watch

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
)

// remoteLog is a partition with a batch of size bytes at each offset, and two readers.
type remoteLog struct {
	reads   sharedReads
	total   atomic.Int64
	offsets partition.Offsets
	size    int
	calls   atomic.Int64
	gate    chan struct{} // unless nil, calls wait until it is closed
}

func newRemoteLog(size int, end int64) *remoteLog {
	l := &remoteLog{size: size, offsets: partition.Offsets{HighWatermark: end}}
	l.reads.readers.Store(2)
	return l
}

func (l *remoteLog) read(ctx context.Context, offset int64, known *partition.Offsets) (domain.ReadResult, readOrigin, error) {
	req := domain.ReadRequest{Offset: offset, Known: known}
	return l.reads.Read(ctx, req, &l.total, func(ctx context.Context, req domain.ReadRequest) (domain.ReadResult, error) {
		if l.calls.Add(1); l.gate != nil {
			select {
			case <-l.gate:
			case <-ctx.Done():
				return domain.ReadResult{}, ctx.Err()
			}
		}
		res := domain.ReadResult{Offsets: l.offsets}
		switch {
		case req.Offset < l.offsets.LogStart:
			return domain.ReadResult{}, partition.ErrOffsetTrimmed
		case req.Offset < l.offsets.HighWatermark:
			res.Batches = make([]byte, l.size)
		}
		return res, nil
	})
}

func TestSharedReadsFollowChanges(t *testing.T) {
	l := newRemoteLog(10, 2)
	check := func(what string, offset int64, bytes int, want readOrigin) {
		t.Helper()
		if res, from, err := l.read(t.Context(), offset, nil); err != nil || len(res.Batches) != bytes || from != want {
			t.Errorf("%s: %d bytes from origin %d, %v; want %d from %d", what, len(res.Batches), from, err, bytes, want)
		}
	}
	for offset, bytes := range []int{10, 10, 0} {
		check("first reader", int64(offset), bytes, OwnRead)
		check("second reader", int64(offset), bytes, currentRead)
	}
	l.offsets.HighWatermark, l.offsets.LogStart = 3, 1
	l.reads.noteChange()
	check("an empty result after a change", 2, 10, OwnRead)
	check("a lagging reader", 1, 10, OutdatedRead)
	if _, from, _ := l.read(t.Context(), 1, &l.offsets); from != OwnRead {
		t.Error("a reader gets lower offsets than it knows")
	}
	if _, _, err := l.read(t.Context(), 0, nil); !errors.Is(err, partition.ErrOffsetTrimmed) {
		t.Errorf("a trimmed offset: %v", err)
	}
	l.offsets.LeaderEpoch++
	l.reads.noteChange()
	check("before any read has checked the change", 2, 10, OwnRead)
	check("batches of the previous leader", 1, 10, OwnRead)
}

func TestSharedReadsAreLimited(t *testing.T) {
	for _, size := range []int{1, maxSharedBytes / 3} {
		l := newRemoteLog(size, 1000)
		for offset := range int64(min(2*maxSharedReads, 2*maxSharedBytes/size)) {
			if _, _, err := l.read(t.Context(), offset, nil); err != nil {
				t.Fatal(err)
			}
		}
		if n := len(l.reads.list); n > maxSharedReads || l.total.Load() > maxSharedBytes || l.total.Load() != int64(n*size) {
			t.Errorf("%d reads of %d bytes are counted as %d bytes", n, size, l.total.Load())
		}
	}
}

// Readers wait for a call in flight. If its caller disconnects, one of them repeats it.
func TestSharedReadOutlivesItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newRemoteLog(10, 1)
		l.gate = make(chan struct{})
		ctx, cancel := context.WithCancel(t.Context())
		var readers sync.WaitGroup
		readers.Go(func() { _, _, _ = l.read(ctx, 0, nil) })
		synctest.Wait()
		for range 50 {
			readers.Go(func() {
				if res, _, err := l.read(t.Context(), 0, nil); err != nil || len(res.Batches) != 10 {
					t.Errorf("%d bytes, %v", len(res.Batches), err)
				}
			})
		}
		synctest.Wait()
		cancel()
		synctest.Wait()
		close(l.gate)
		if readers.Wait(); l.calls.Load() != 2 {
			t.Errorf("%d calls for 51 readers, want 2", l.calls.Load())
		}
	})
}
