// Package timerpool recycles timers, for waits on hot paths that rarely time out.
// Code that is tested with testing/synctest cannot use it, because a timer must stay in its bubble.
package timerpool

import (
	"sync"
	"time"
)

// timers holds stopped timers.
var timers = sync.Pool{New: func() any {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}}

// Get returns a timer that fires after d.
func Get(d time.Duration) *time.Timer {
	t, _ := timers.Get().(*time.Timer)
	t.Reset(d)
	return t
}

// Put stops and recycles t. Since Go 1.23 no stale tick can remain in its channel.
func Put(t *time.Timer) {
	t.Stop()
	timers.Put(t)
}
