// Package wake signals a goroutine that waits on a channel with a buffer of one.
package wake

// Signal sends on a buffered wake-up channel, unless a wake-up is already pending.
func Signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
