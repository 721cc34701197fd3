package http1

import (
	"errors"
	"io"
	"iter"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/chroniklog/chronik/server/internal/base/wake"
)

const (
	// maxEvents limits the events that one epoll_wait call returns.
	maxEvents = 128
	// awaitSlice is how long the loop blocks on one request in Await before it serves the others.
	awaitSlice = time.Millisecond
	// A request that waits in Await for too long is moved off the event loop. The limit is awaitTimeout, or
	// only overtakenTimeout if a later request has already finished waiting.
	overtakenTimeout = 50 * time.Millisecond
	awaitTimeout     = time.Second
	// watchdogInterval is the time between checks for a handler that blocks the loop; see rescue.
	watchdogInterval = 5 * time.Millisecond
	// idleInterval is how long a connection may be idle before it is moved off the loop.
	idleInterval = time.Second
)

// loop is an epoll event loop that serves busy connections on one goroutine, which saves two goroutine wakeups
// per request. In each round it reads the pending requests, and runs each handler until it returns or calls
// Await. It then waits for the events that the handlers await, usually one shared fsync, and sends the responses.
//
// Each connection runs conn.serveRequests as a coroutine, which yields in Await and before each read. Before
// it blocks on anything else, the connection detaches from the loop and continues on its own goroutine.
type loop struct {
	l *Listener

	mu      sync.Mutex // guards conns and changes to epollFD
	conns   map[int32]*loopConn
	epollFD int // -1 while no goroutine runs the loop

	// The fields below belong to the goroutine that runs the loop.
	runnable  []*loopConn // ready to be resumed
	unread    []*loopConn // connections that may have more input, which edge-triggered epoll will not report again
	waiting   []*loopConn // suspended in Await
	polled    bool        // poll ran more recently than await; the loop alternates between the two
	staging   bool        // the loop holds Options.Staging
	now       time.Time   // time of the last poll
	lastSweep time.Time   // time of the last check for idle connections
	events    [maxEvents]unix.EpollEvent
	blockMs   int // how long epoll_wait may block a thread, in milliseconds

	overlaps bool // the log store's commit cycles overlap; see overlap_linux.go
	group    group
	input    *inputWatch // nil until commit cycles have overlapped

	// serving is the connection being served now. suspect is the one that the watchdog (rescue) saw at its last check.
	serving, suspect atomic.Pointer[loopConn]
	between          *loopConn // placeholder stored in serving while the loop switches between connections
	watchdog         *time.Timer
}

// loopConn is the socket of a connection that a loop serves.
type loopConn struct {
	net.Conn // the original connection, closed and kept only for its addresses
	loop     *loop
	conn     *conn
	holder   Holder
	ctx      loopContext
	mu       sync.Mutex // held to change fd, and by Close, which may read fd on any goroutine
	fd       int

	next    func() (struct{}, bool)
	yield   func(struct{}) bool
	handoff net.Conn // handoff and moves are the results of conn.serveRequests
	moves   bool

	waitsFor   waitReason
	done       <-chan struct{} // the channel passed to Await
	awaitStart time.Time
	readable   bool  // the socket may have input
	hungUp     bool  // epoll reported a hangup or error, so keep reading until EOF
	served     int   // the value of conn.served at the last check for idle connections
	detached   bool  // the connection has left the loop
	err        error // set if the socket could not be restored after detaching
}

// waitReason says why a connection's coroutine yielded.
type waitReason int

const (
	forInput waitReason = iota
	forDone
	forDetach // the connection wants to leave the event loop for its own goroutine
)

func newLoop(l *Listener) *loop {
	x := &loop{l: l, conns: make(map[int32]*loopConn), epollFD: -1, between: new(loopConn)}
	if runtime.GOMAXPROCS(0) > 1 {
		x.blockMs = 1
	}
	x.watchdog = time.AfterFunc(time.Hour, x.rescue)
	x.watchdog.Stop()
	return x
}

// adopt moves c onto the loop, and reports whether that was possible.
func (x *loop) adopt(c *conn) bool {
	holder, ok := c.socket.(Holder)
	if !ok {
		return false
	}
	old, ok := holder.Held().(*net.TCPConn)
	if !ok {
		return false
	}
	fd, err := dupSocket(old)
	if err != nil {
		return false
	}
	lc := &loopConn{Conn: old, loop: x, conn: c, holder: holder, fd: fd}
	x.l.mu.Lock()
	holder.Hold(lc)
	x.l.mu.Unlock()
	_ = old.Close()
	lc.ctx = loopContext{c.ctx, lc}
	c.loop = lc
	lc.next, _ = iter.Pull(func(yield func(struct{}) bool) {
		lc.yield = yield
		lc.handoff, lc.moves = c.serveRequests()
	})
	if _, more := lc.next(); !more {
		lc.finish()
	} else if lc.waitsFor != forInput || x.add(lc) != nil { // with TLS, a handler may already be running
		x.l.work.Go(lc.runDetached)
	}
	return true
}

// dupSocket duplicates a connection's descriptor. Go's network poller does not watch the duplicate, and so is
// not woken for each request.
func dupSocket(c *net.TCPConn) (fd int, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return -1, err
	}
	controlErr := raw.Control(func(original uintptr) { fd, err = unix.FcntlInt(original, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(controlErr, err)
}

func (x *loop) add(c *loopConn) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.epollFD < 0 {
		fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
		if err != nil {
			return err
		}
		x.epollFD = fd
		x.l.work.Go(x.run)
	}
	event := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLET, Fd: int32(c.fd)}
	if err := unix.EpollCtl(x.epollFD, unix.EPOLL_CTL_ADD, c.fd, &event); err != nil {
		return err
	}
	x.conns[int32(c.fd)] = c
	return nil
}

func (x *loop) remove(c *loopConn) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.conns, int32(c.fd))
	_ = unix.EpollCtl(x.epollFD, unix.EPOLL_CTL_DEL, c.fd, nil) // cannot fail: fd is registered
}

// detach removes a connection from the loop and gives it its own goroutine.
func (x *loop) detach(c *loopConn) {
	x.remove(c)
	x.l.work.Go(c.runDetached)
}

// run runs the loop until no connection is left, or until the watchdog (rescue) moves the loop to another goroutine.
func (x *loop) run() {
	for x.serve() {
		if x.groupGrows() {
			x.poll()
			continue
		}
		x.endGroup()
		if x.polled && len(x.waiting) > 0 {
			x.await()
		} else if x.stopIfEmpty() {
			return
		} else {
			x.poll()
		}
	}
}

// stopIfEmpty closes the epoll descriptor and returns true if no connection is left.
func (x *loop) stopIfEmpty() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.conns) > 0 {
		return false
	}
	if x.input != nil {
		_ = x.input.file.Close()
		x.input, x.overlaps = nil, false
	}
	_ = unix.Close(x.epollFD)
	x.epollFD = -1
	return true
}

// serve resumes all runnable connections. It returns false if the watchdog (rescue) has moved the loop to
// another goroutine in the meantime.
func (x *loop) serve() bool {
	if len(x.runnable) == 0 {
		return true
	}
	x.watchdog.Reset(watchdogInterval)
	for len(x.runnable) > 0 {
		c := x.runnable[len(x.runnable)-1]
		x.runnable = x.runnable[:len(x.runnable)-1]
		x.serving.Store(c)
		_, more := c.next()
		if !x.serving.CompareAndSwap(c, x.between) {
			if more {
				c.runDetached()
			} else {
				c.finish()
			}
			return false
		}
		switch {
		case !more:
			x.remove(c)
			c.finish()
		case c.waitsFor == forDone:
			c.awaitStart = x.now
			x.waiting = append(x.waiting, c)
		case c.waitsFor == forDetach:
			x.detach(c)
		case c.readable:
			x.unread = append(x.unread, c)
		}
	}
	x.serving.Store(nil)
	x.watchdog.Stop()
	return true
}

// releaseStaging unlocks Options.Staging, which lets the log store sync the writes that the handlers have queued.
func (x *loop) releaseStaging() {
	if x.staging {
		x.staging = false
		x.l.Staging.Unlock()
	}
}

// rescue is the watchdog that keeps a blocked handler from stalling the loop. A handler counts as blocked if two
// consecutive checks find its connection being served. The handler keeps its goroutine, and the loop gets a new one.
func (x *loop) rescue() {
	c := x.serving.Load()
	if c == nil {
		return
	}
	if x.suspect.Swap(c) != c || c == x.between {
		x.watchdog.Reset(watchdogInterval)
		return
	}
	// Holding l.mu keeps c from finishing. Otherwise the WaitGroup l.work could reach zero before work.Go below.
	x.l.mu.Lock()
	defer x.l.mu.Unlock()
	if x.serving.CompareAndSwap(c, nil) {
		x.remove(c)
		x.releaseStaging()
		x.l.work.Go(x.run)
	}
}

// await resumes the requests in Await that are done, and moves those that have waited too long off the event
// loop. It first blocks briefly on the oldest request only, because one fsync usually completes all of them.
func (x *loop) await() {
	x.polled = false
	if first := x.waiting[0].done; !wake.Closed(first) && x.overlaps {
		x.awaitInputOr(first)
	} else if !wake.Closed(first) {
		// Resetting a timer would make the runtime scan all others, of which each waiting request has some.
		timer := time.NewTimer(awaitSlice)
		select {
		case <-first:
		case <-timer.C:
		}
		timer.Stop()
		runtime.Gosched() // yield, so that the goroutine that completed this request can complete the others too
	}
	canceled := x.l.Context.Err() != nil
	now := time.Now()
	waiting := x.waiting
	x.waiting = x.waiting[:0]
	lastDone := len(waiting) - 1 // index of the newest completed request, or -1
	for lastDone >= 0 && !wake.Closed(waiting[lastDone].done) {
		lastDone--
	}
	for i, c := range waiting {
		switch waited := now.Sub(c.awaitStart); {
		case wake.Closed(c.done):
			x.group.expected++
			x.runnable = append(x.runnable, c)
		case canceled, waited > awaitTimeout, waited > overtakenTimeout && i < lastDone:
			x.detach(c)
		default:
			x.waiting = append(x.waiting, c)
		}
	}
	clear(waiting[len(x.waiting):])
}

// poll makes the connections with new input runnable. It blocks only if the loop has no other work.
func (x *loop) poll() {
	x.polled = true
	timeoutMs := 0
	if len(x.waiting)+len(x.unread) == 0 {
		timeoutMs = x.blockMs
	}
	n := x.epollWait(timeoutMs)
	if n == 0 && len(x.waiting)+len(x.unread) == 0 {
		n = x.park()
	}
	x.runnable, x.unread = append(x.runnable, x.unread...), x.unread[:0]
	x.mu.Lock()
	for _, e := range x.events[:n] {
		c, ok := x.conns[e.Fd]
		if !ok {
			continue
		}
		if c.waitsFor == forInput && !c.readable {
			x.runnable = append(x.runnable, c)
		}
		c.readable, c.hungUp = true, c.hungUp || e.Events&^unix.EPOLLIN != 0
	}
	x.now = time.Now()
	idleConns, conns := x.sweepIdle(), len(x.conns)
	x.mu.Unlock()
	for _, c := range idleConns {
		x.detach(c)
	}
	if len(x.runnable) == 0 {
		return
	}
	x.overlaps = x.l.Overlaps != nil && x.l.Overlaps()
	if x.overlaps && x.input == nil {
		x.watchInput()
		x.overlaps = x.input != nil
	}
	if x.overlaps {
		x.limitGroup(conns)
	}
	if !x.staging {
		x.staging = true
		x.l.Staging.Lock()
	}
}

// epollWait waits up to timeoutMs for events, occupying a thread and a Go scheduler processor.
func (x *loop) epollWait(timeoutMs int) int {
	n, _ := unix.EpollWait(x.epollFD, x.events[:], timeoutMs) // a signal interrupts it, which counts as no events
	return max(n, 0)
}

// park waits for events in Go's network poller, which occupies no thread or processor. The epoll descriptor
// is registered there only during the call, so a busy loop does not wake the poller.
func (x *loop) park() (n int) {
	fd, err := unix.FcntlInt(uintptr(x.epollFD), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return x.epollWait(1)
	}
	_ = unix.SetNonblock(fd, true) // Go's poller accepts only nonblocking descriptors
	file := os.NewFile(uintptr(fd), "epoll")
	defer file.Close()
	raw, err := file.SyscallConn()
	if err != nil || file.SetReadDeadline(time.Now().Add(idleInterval)) != nil {
		return x.epollWait(1)
	}
	_ = raw.Read(func(uintptr) bool { // returns on the first event or at the deadline
		n = x.epollWait(0)
		return n > 0
	})
	return n
}

// sweepIdle runs at most once per idleInterval, and returns the connections that had no request since the last run.
// It also lowers the request rate that each connection needs to rejoin a loop (busyRate). The caller holds x.mu.
func (x *loop) sweepIdle() (list []*loopConn) {
	if x.now.Sub(x.lastSweep) < idleInterval {
		return nil
	}
	x.lastSweep = x.now
	for _, c := range x.conns {
		if c.waitsFor == forInput && !c.readable && c.served == c.conn.served {
			list = append(list, c)
		}
		c.served, c.conn.busyRate = c.conn.served, max(x.l.busyRate, c.conn.busyRate/2)
	}
	return list
}

// suspend yields to the event loop. It returns when the loop resumes the connection, or moves it to its own goroutine.
func (c *loopConn) suspend(reason waitReason) {
	c.waitsFor = reason
	c.yield(struct{}{})
}

func (c *loopConn) await(done <-chan struct{}) {
	if c.detached || wake.Closed(done) {
		return
	}
	c.done = done
	c.suspend(forDone)
	c.done = nil
}

func (c *loopConn) leave() {
	if !c.detached {
		c.suspend(forDetach)
	}
}

// Read yields to the event loop until there is input. If c leaves the loop, it returns 0, nil; the caller retries.
func (c *loopConn) Read(p []byte) (int, error) {
	for c.err == nil {
		c.suspend(forInput)
		if c.detached {
			return 0, nil
		}
		n, err := unix.Read(c.fd, p)
		c.readable = c.hungUp || n == len(p) || errors.Is(err, unix.EINTR)
		switch {
		case n > 0:
			return n, nil
		case n == 0:
			return 0, io.EOF
		case !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR):
			return 0, err
		}
	}
	return 0, c.err
}

// Write writes without blocking. If the socket buffer is full, it leaves the loop to write the rest.
func (c *loopConn) Write(p []byte) (int, error) {
	if c.err != nil {
		return 0, c.err
	}
	n, err := unix.Write(c.fd, p)
	if n == len(p) || err != nil && !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR) {
		return max(n, 0), err
	}
	n = max(n, 0)
	c.leave()
	c.conn.setWriteTimeout()
	m, err := c.holder.Write(p[n:])
	return n + m, err
}

// Close shuts the socket down in both directions. The descriptor stays open until the coroutine ends.
func (c *loopConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fd < 0 {
		return nil
	}
	return unix.Shutdown(c.fd, unix.SHUT_RDWR)
}

// takeFD transfers ownership of the descriptor to the caller.
func (c *loopConn) takeFD() (fd int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fd, c.fd = c.fd, -1
	return fd
}

// Deadlines are ignored on the event loop. An idle connection soon leaves the loop, which restores its deadline.

func (c *loopConn) SetDeadline(time.Time) error      { return nil }
func (c *loopConn) SetReadDeadline(time.Time) error  { return nil }
func (c *loopConn) SetWriteDeadline(time.Time) error { return nil }

// runDetached continues serving the connection on the calling goroutine, outside the loop.
func (c *loopConn) runDetached() {
	c.restore()
	c.next() // runs the coroutine to its end, which is the next request boundary
	c.loop.l.dispatch(c.conn, c.handoff, c.moves)
}

// restore turns the descriptor back into a regular net.Conn that Go's poller manages.
func (c *loopConn) restore() {
	l := c.loop.l
	l.mu.Lock()
	file := os.NewFile(uintptr(c.takeFD()), "")
	restored, err := net.FileConn(file)
	_ = file.Close()
	if err == nil {
		c.holder.Hold(restored)
	}
	l.mu.Unlock()
	c.detached, c.err = true, err
	c.conn.onDetached()
}

// finish cleans up a connection that ended while it was on the loop.
func (c *loopConn) finish() {
	l := c.loop.l
	l.mu.Lock() // wait for the watchdog (rescue), which may still be removing the descriptor from the loop
	fd := c.takeFD()
	l.mu.Unlock()
	_ = unix.Close(fd)
	l.dispatch(c.conn, nil, false)
}
