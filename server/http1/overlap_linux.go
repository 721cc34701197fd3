package http1

import (
	"errors"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/chroniklog/chronik/server/internal/base/wake"
)

// While the log store's commit cycles overlap (Options.Overlaps), a new request need not wait for earlier ones. The loop
// then serves input as soon as it arrives, and keeps its connections in two groups that each share a cycle.
// In one group, every client would wait while the loop serves all others. More groups cost more CPU time than they save.

const (
	groups   = 2
	minGroup = 8
	// A group waits for the clients that have just got a response: groupPause for the next, and groupTime in total.
	groupPause = 60 * time.Microsecond
	groupTime  = 500 * time.Microsecond
)

// group is the requests that are served while the loop holds Options.Staging once.
type group struct {
	room     int // how many more requests may join; 0 unless commit cycles overlap
	expected int // responses that no new request has followed yet
	began    time.Time
}

// limitGroup postpones the runnable connections that do not fit into the group. conns is the number of all connections.
func (x *loop) limitGroup(conns int) {
	g := &x.group
	if !x.staging {
		g.room, g.began = max(minGroup, (conns+groups-1)/groups), x.now
	}
	n := min(len(x.runnable), g.room)
	x.unread, x.runnable = append(x.unread, x.runnable[n:]...), x.runnable[:n]
	g.room, g.expected = g.room-n, g.expected-n
}

// groupGrows reports whether more requests have arrived for the group, after a short wait for those that are expected.
func (x *loop) groupGrows() bool {
	g := &x.group
	if !x.staging || g.room == 0 || g.expected <= 0 || len(x.waiting) == 0 || time.Since(g.began) > groupTime {
		return false
	}
	pause := unix.NsecToTimespec(int64(groupPause))
	n, _ := unix.Ppoll([]unix.PollFd{{Fd: int32(x.epollFD), Events: unix.POLLIN}}, &pause, nil) // an error counts as no input
	return n > 0
}

// endGroup lets the log store begin the group's commit cycle.
func (x *loop) endGroup() {
	if !x.staging {
		return
	}
	x.group = group{}
	x.releaseStaging()
	if x.overlaps && len(x.unread) > 0 {
		runtime.Gosched() // or the next group would join this cycle
	}
}

// awaitInputOr waits until done is closed or there is input, but only briefly, because later requests may be done first.
func (x *loop) awaitInputOr(done <-chan struct{}) {
	if len(x.unread) > 0 {
		return
	}
	x.input.set(x.epollFD, unix.EPOLLIN)
	timer := time.NewTimer(2 * awaitSlice)
	select {
	case <-done:
	case <-x.input.ready:
	case <-timer.C:
	}
	timer.Stop()
	x.input.set(x.epollFD, 0)
}

// inputWatch signals a channel when a loop has input. It is a second epoll descriptor around that of the loop, so that
// Go's network poller is woken only while the loop waits.
type inputWatch struct {
	fd    int
	file  *os.File
	ready chan struct{}
}

// watchInput sets x.input, unless the process is out of descriptors.
func (x *loop) watchInput() {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return
	}
	err = errors.Join(unix.SetNonblock(fd, true), unix.EpollCtl(fd, unix.EPOLL_CTL_ADD, x.epollFD, &unix.EpollEvent{}))
	w := &inputWatch{fd: fd, file: os.NewFile(uintptr(fd), "epoll"), ready: make(chan struct{}, 1)}
	raw, rawErr := w.file.SyscallConn()
	if err != nil || rawErr != nil {
		_ = w.file.Close()
		return
	}
	x.input = w
	x.l.work.Go(func() {
		_ = raw.Read(func(uintptr) bool { // returns when the file is closed
			wake.Signal(w.ready)
			return false
		})
	})
}

func (w *inputWatch) set(loopFD int, events uint32) {
	_ = unix.EpollCtl(w.fd, unix.EPOLL_CTL_MOD, loopFD, &unix.EpollEvent{Events: events}) // cannot fail: loopFD is registered
}
