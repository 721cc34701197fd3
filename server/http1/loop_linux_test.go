package http1

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// A connection that ends during a rescue must not stay in loop.conns.
func TestConnectionEndsDuringRescue(t *testing.T) {
	t.Parallel()
	l := new(Listener)
	for range 200 {
		fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		x := newLoop(l)
		c := &loopConn{loop: x, conn: &conn{cancel: func() {}}, fd: fd}
		x.conns[int32(fd)], x.runnable = c, []*loopConn{c}
		x.mu.Lock() // rescue stops before it removes the entry
		c.next = func() (struct{}, bool) {
			x.watchdog.Stop()
			x.suspect.Store(c)
			l.work.Go(x.rescue)
			for x.serving.Load() == c {
				runtime.Gosched()
			}
			x.mu.Unlock()
			return struct{}{}, false
		}
		x.serve()
		x.mu.Lock()
		left := len(x.conns)
		clear(x.conns) // so that the loop ends
		x.mu.Unlock()
		l.work.Wait()
		if left != 0 {
			t.Fatal("the loop still has the connection")
		}
	}
}
