// Package bufpool recycles the byte slices that hold request and response bodies.
package bufpool

import "sync"

const (
	// InitialSize is the capacity of a new buffer.
	InitialSize = 4 << 10
	// MaxSize is the largest capacity that is pooled, so that one large request does not pin its memory.
	MaxSize = 512 << 10
)

// Buffer is a pooled byte slice. The pool holds pointers, which need no allocation to become an interface.
type Buffer struct{ B []byte }

var buffers = sync.Pool{New: func() any { return &Buffer{B: make([]byte, 0, InitialSize)} }}

// Get returns an empty buffer.
func Get() *Buffer {
	b, _ := buffers.Get().(*Buffer)
	b.B = b.B[:0]
	return b
}

// Put recycles a buffer, which the caller must not use afterwards.
func Put(b *Buffer) {
	if cap(b.B) <= MaxSize {
		buffers.Put(b)
	}
}
