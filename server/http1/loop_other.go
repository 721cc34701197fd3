//go:build !linux

package http1

// loop requires Linux's epoll. On other systems, each connection keeps its own goroutine.
type loop struct{}

type loopConn struct{ ctx loopContext }

func newLoop(*Listener) *loop { return nil }

func (*loop) adopt(*conn) bool { return false }

func (*loopConn) await(<-chan struct{}) {}

func (*loopConn) leave() {}
