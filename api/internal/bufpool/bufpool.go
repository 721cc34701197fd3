// Package bufpool recycles the byte slices that hold request and response bodies.
package bufpool

import (
	"sync"
)

const (
	// InitialSize is the capacity that a pooled buffer starts with, MaxSize
	// the one above which it is left to the collector: one large request must
	// not pin its memory for ever.
	InitialSize = 4 << 10
	MaxSize     = 512 << 10
)

// Buffer is a pooled byte slice; the pool holds pointers, which cost nothing
// to put into an interface.
type Buffer struct{ B []byte }

var buffers = sync.Pool{New: func() any { return &Buffer{B: make([]byte, 0, InitialSize)} }}

func Get() *Buffer {
	b, _ := buffers.Get().(*Buffer)
	b.B = b.B[:0]
	return b
}

func Put(b *Buffer) {
	if cap(b.B) <= MaxSize {
		buffers.Put(b)
	}
}
