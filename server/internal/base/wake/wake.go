// Package wake signals a goroutine that waits on a channel with a buffer of one.
package wake

import "context"

// Signal sends on a buffered wake-up channel, unless a wake-up is already pending.
func Signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// Wait waits until ch is signaled or closed. It returns false if ctx is done first.
func Wait(ctx context.Context, ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	case <-ctx.Done():
		return false
	}
}

// Closed reports whether ch is closed, without waiting. Nothing may be sent on ch.
func Closed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
