package remoteread

import (
	"slices"
	"sync"
)

const bufferStep = 256 << 10

// buffers provides the memory of chunks, and recycles it by size in steps. That memory is outside the Go heap, where
// the collector would allow as much garbage again. So each buffer must be put exactly once, and not be used after that.
type buffers struct {
	mu    sync.Mutex
	free  [][]byte // the oldest first
	bytes int64    // of free
	limit int64    // of bytes
}

// capacity returns a multiple of bufferStep, except for a small buffer, which is left to the collector.
func (*buffers) capacity(size int) int {
	if size < bufferStep/2 {
		return size
	}
	return (size + bufferStep - 1) / bufferStep * bufferStep
}

func (b *buffers) get(size int) []byte {
	capacity := b.capacity(size)
	if capacity < bufferStep {
		return make([]byte, size)
	} else if buf := b.take(capacity); buf != nil {
		return buf[:size]
	}
	return mapMemory(capacity)[:size]
}

func (b *buffers) take(capacity int) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, buf := range slices.Backward(b.free) {
		if len(buf) == capacity {
			b.free, b.bytes = slices.Delete(b.free, i, i+1), b.bytes-int64(capacity)
			return buf
		}
	}
	return nil
}

func (b *buffers) put(buf []byte) {
	if cap(buf) < bufferStep {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.free, b.bytes = append(b.free, buf[:cap(buf)]), b.bytes+int64(cap(buf))
	b.shrink(b.limit)
}

// clear returns the free buffers to the operating system.
func (b *buffers) clear() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.shrink(0)
}

func (b *buffers) shrink(bytes int64) {
	for b.bytes > bytes {
		unmapMemory(b.free[0])
		b.bytes -= int64(len(b.free[0]))
		b.free = slices.Delete(b.free, 0, 1)
	}
}
