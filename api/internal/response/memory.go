package response

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// Memory limits the bytes that the responses of a node have reserved.
type Memory struct {
	free  *semaphore.Weighted
	limit int
}

// NewMemory returns a limit in bytes. A larger reservation takes all of it.
func NewMemory(limit int) *Memory {
	return &Memory{free: semaphore.NewWeighted(int64(limit)), limit: limit}
}

// TryReserve reserves memory until the next Drain or Release, if that needs no wait.
// It replaces an earlier reservation, so responses cannot deadlock.
func (w *Writer) TryReserve(m *Memory, size int) bool {
	w.unreserve()
	if n := int64(min(size, m.limit)); m.free.TryAcquire(n) {
		w.memory, w.reserved = m, n
	}
	return w.Reserved()
}

// Reserve is TryReserve, but waits behind earlier responses, whose writes all have a deadline.
func (w *Writer) Reserve(ctx context.Context, m *Memory, size int) error {
	if w.unreserve(); w.BeforeWrite != nil {
		w.BeforeWrite()
	}
	w.ClearDeadline()
	n := int64(min(size, m.limit))
	if err := m.free.Acquire(ctx, n); err != nil {
		return err
	}
	w.memory, w.reserved = m, n
	return nil
}

// Reserved reports whether the response holds memory that others may be waiting for.
func (w *Writer) Reserved() bool { return w.memory != nil }

func (w *Writer) unreserve() {
	if w.Reserved() {
		w.memory.free.Release(w.reserved)
		w.memory = nil
	}
}
