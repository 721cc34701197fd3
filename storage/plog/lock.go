package plog

// fileLock is a mutex whose wait can be canceled; see LockUnless.
type fileLock struct{ held chan struct{} }

func newFileLock() fileLock { return fileLock{held: make(chan struct{}, 1)} }

// Lock takes the lock.
func (l fileLock) Lock() { l.held <- struct{}{} }

// TryLock takes the lock if it is free.
func (l fileLock) TryLock() bool {
	select {
	case l.held <- struct{}{}:
		return true
	default:
		return false
	}
}

// LockUnless waits for the lock until end is closed, and reports whether it got the lock.
// It always takes a free lock.
func (l fileLock) LockUnless(end <-chan struct{}) bool {
	if l.TryLock() {
		return true
	}
	select {
	case l.held <- struct{}{}:
		return true
	case <-end:
		return false
	}
}

// Unlock releases the lock. Any goroutine may call it.
func (l fileLock) Unlock() { <-l.held }
