package wake

import "sync"

// Broadcast wakes any number of goroutines at once. The zero value is ready.
type Broadcast struct {
	mu   sync.Mutex
	next chan struct{} // nil if nobody waits
}

// Next returns a channel that the next call of Wake closes.
func (b *Broadcast) Next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next == nil {
		b.next = make(chan struct{})
	}
	return b.next
}

// Wake closes the channels that Next has returned.
func (b *Broadcast) Wake() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next != nil {
		close(b.next)
		b.next = nil
	}
}
