package http1

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// A connection ends just as the watchdog (loop.rescue) takes it off the event loop. The connection must not
// stay in loop.conns.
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
		x.mu.Lock() // makes rescue block before it removes the connection from x.conns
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
		clear(x.conns) // the event loop's goroutine exits only when it has no connections
		x.mu.Unlock()
		l.work.Wait()
		if left != 0 {
			t.Fatal("the loop still has the connection")
		}
	}
}
