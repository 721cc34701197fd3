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
)

const (
	// mostEvents is how many connections a loop learns of at a time.
	mostEvents = 128
	// glance is how long requests that can be answered may wait for one that can't.
	glance = time.Millisecond
	// patience is how long a request may take while others that came later are answered,
	// and mostPatience how long any may.
	patience     = 50 * time.Millisecond
	mostPatience = time.Second
	// mostWork is how long a handler may keep the loop, once or twice.
	mostWork = 5 * time.Millisecond
	// restAfter is how long a connection without requests stays.
	restAfter = time.Second
)

// loop serves busy connections on one goroutine: it takes the requests that all of them
// have sent, has them handled as far as they get, waits for what they wait for, mostly
// one sync for all, and sends the answers. To wake a goroutine for each, twice a
// request, would cost more than that.
//
// The talk of each connection is a coroutine, which gives way in Await and before it
// reads. Where it may wait for anything else it leaves the loop, and goes on with a
// goroutine of its own.
type loop struct {
	l *Listener

	mu    sync.Mutex // guards conns, and poll's changes
	conns map[int32]*loopConn
	poll  int // epoll's descriptor; -1: nothing runs the loop

	// What follows is of the goroutine that runs the loop.
	due     []*loopConn // can go on
	unread  []*loopConn // sent more than was read
	waiting []*loopConn // in Await
	taken   bool        // since it last waited for those
	staging bool        // Staging is held
	now     time.Time   // when it last took requests
	looked  time.Time   // for connections without requests
	events  [mostEvents]unix.EpollEvent
	timer   *time.Timer
	thread  int // milliseconds for which it may keep a thread to wait

	// A handler that waits outside of Await keeps that goroutine: another one goes on.
	serving, suspect atomic.Pointer[loopConn]
	another          *loopConn // stands in serving between one connection and the next
	guard            *time.Timer
}

// loopConn is the socket of a connection that a loop serves.
type loopConn struct {
	net.Conn // closed, for its addresses
	loop     *loop
	conn     *conn
	holder   Holder
	ctx      loopContext
	mu       sync.Mutex // guards fd against Close; it is written by who serves the connection
	fd       int

	next  func() (struct{}, bool)
	yield func(struct{}) bool
	left  net.Conn // what the talk ended with
	moves bool

	waits  want
	done   <-chan struct{} // what Await waits for
	since  time.Time
	ready  bool  // there may be something to read
	ended  bool  // and nothing comes behind it
	served int   // requests, when the loop last looked
	alone  bool  // it has left the loop
	err    error // there: it has no socket anymore
}

// want is what a talk that gave way waits for.
type want int

const (
	forInput want = iota
	forDone
	forItself // to be alone
)

func newLoop(l *Listener) *loop {
	x := &loop{l: l, conns: make(map[int32]*loopConn), poll: -1, another: new(loopConn), timer: time.NewTimer(time.Hour)}
	x.timer.Stop()
	if runtime.GOMAXPROCS(0) > 1 {
		x.thread = 1
	}
	x.guard = time.AfterFunc(time.Hour, x.rescue)
	x.guard.Stop()
	return x
}

// adopt serves c from now on; false: it can't.
func (x *loop) adopt(c *conn) bool {
	holder, ok := c.socket.(Holder)
	if !ok {
		return false
	}
	old, ok := holder.Held().(*net.TCPConn)
	if !ok {
		return false
	}
	fd, err := copyOf(old)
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
		lc.left, lc.moves = c.talk()
	})
	if _, more := lc.next(); !more {
		lc.end()
	} else if lc.waits != forInput || x.add(lc) != nil { // TLS may have read a request ahead
		x.l.work.Go(lc.goOn)
	}
	return true
}

// copyOf is a descriptor of a connection that Go's poller knows nothing of: it would be
// woken for each request.
func copyOf(c *net.TCPConn) (fd int, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return -1, err
	}
	closed := raw.Control(func(of uintptr) { fd, err = unix.FcntlInt(of, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(closed, err)
}

func (x *loop) add(c *loopConn) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.poll < 0 {
		poll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
		if err != nil {
			return err
		}
		x.poll = poll
		x.l.work.Go(x.run)
	}
	event := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLET, Fd: int32(c.fd)}
	if err := unix.EpollCtl(x.poll, unix.EPOLL_CTL_ADD, c.fd, &event); err != nil {
		return err
	}
	x.conns[int32(c.fd)] = c
	return nil
}

func (x *loop) forget(c *loopConn) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.conns, int32(c.fd))
	_ = unix.EpollCtl(x.poll, unix.EPOLL_CTL_DEL, c.fd, nil) // it is there
}

// dismiss has a connection go on by itself.
func (x *loop) dismiss(c *loopConn) {
	x.forget(c)
	x.l.work.Go(c.goOn)
}

// run goes on until no connection is left, or another goroutine runs the loop.
func (x *loop) run() {
	for x.serve() {
		if x.taken && len(x.waiting) > 0 {
			x.await()
		} else if x.over() {
			return
		} else {
			x.take()
		}
	}
}

// over ends the loop if no connection is left.
func (x *loop) over() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.conns) > 0 {
		return false
	}
	_ = unix.Close(x.poll)
	x.poll = -1
	return true
}

// serve lets those go on that can; false: another goroutine runs the loop.
func (x *loop) serve() bool {
	if len(x.due) == 0 {
		return true
	}
	x.guard.Reset(mostWork)
	for len(x.due) > 0 {
		c := x.due[len(x.due)-1]
		x.due = x.due[:len(x.due)-1]
		x.serving.Store(c)
		_, more := c.next()
		if !x.serving.CompareAndSwap(c, x.another) {
			if more {
				c.goOn()
			} else {
				c.end()
			}
			return false
		}
		switch {
		case !more:
			x.forget(c)
			c.end()
		case c.waits == forDone:
			c.since = x.now
			x.waiting = append(x.waiting, c)
		case c.waits == forItself:
			x.dismiss(c)
		case c.ready:
			x.unread = append(x.unread, c)
		}
	}
	x.serving.Store(nil)
	x.guard.Stop()
	x.staged()
	return true
}

// staged is called when the requests of a turn have been handled as far as they get.
func (x *loop) staged() {
	if x.staging {
		x.staging = false
		x.l.Staging.Unlock()
	}
}

// rescue has another goroutine run the loop if one connection has kept it for as long as
// it takes to be called twice.
func (x *loop) rescue() {
	c := x.serving.Load()
	if c == nil {
		return
	}
	if x.suspect.Swap(c) != c || c == x.another {
		x.guard.Reset(mostWork)
		return
	}
	x.l.mu.Lock() // who served c needs it to end, so that work can't be over before
	defer x.l.mu.Unlock()
	if x.serving.CompareAndSwap(c, nil) {
		x.forget(c)
		x.staged()
		x.l.work.Go(x.run)
	}
}

// await waits for what the first request waits for: mostly all others do, too.
func (x *loop) await() {
	x.taken = false
	if first := x.waiting[0].done; !isClosed(first) {
		x.timer.Reset(glance)
		select {
		case <-first:
		case <-x.timer.C:
		}
		x.timer.Stop()
		runtime.Gosched() // others are answered next, if another node answers them
	}
	ended := x.l.Context.Err() != nil
	now := time.Now()
	waiting := x.waiting
	x.waiting = x.waiting[:0]
	answered := len(waiting) - 1 // the last that can be
	for answered >= 0 && !isClosed(waiting[answered].done) {
		answered--
	}
	for i, c := range waiting {
		switch waited := now.Sub(c.since); {
		case isClosed(c.done):
			x.due = append(x.due, c)
		case ended, waited > mostPatience, waited > patience && i < answered:
			x.dismiss(c)
		default:
			x.waiting = append(x.waiting, c)
		}
	}
	clear(waiting[len(x.waiting):])
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// take learns who has sent something, and waits for it if there is nothing else to do.
func (x *loop) take() {
	x.taken = true
	wait := 0
	if len(x.waiting)+len(x.unread) == 0 {
		wait = x.thread
	}
	n := x.look(wait)
	if n == 0 && len(x.waiting)+len(x.unread) == 0 {
		n = x.sleep()
	}
	x.due, x.unread = append(x.due, x.unread...), x.unread[:0]
	x.mu.Lock()
	for _, e := range x.events[:n] {
		c, ok := x.conns[e.Fd]
		if !ok {
			continue
		}
		if c.waits == forInput && !c.ready {
			x.due = append(x.due, c)
		}
		c.ready, c.ended = true, c.ended || e.Events&^unix.EPOLLIN != 0
	}
	x.now = time.Now()
	resting := x.resting()
	x.mu.Unlock()
	for _, c := range resting {
		x.dismiss(c)
	}
	if len(x.due) > 0 {
		x.staging = true
		x.l.Staging.Lock()
	}
}

// look waits for some milliseconds. That takes a thread, and one of the processors that
// Go has.
func (x *loop) look(wait int) int {
	n, _ := unix.EpollWait(x.poll, x.events[:], wait) // it fails when a signal comes: nobody has sent anything then
	return max(n, 0)
}

// sleep waits in Go's poller, which takes neither. It isn't told of each request before.
func (x *loop) sleep() (n int) {
	fd, err := unix.FcntlInt(uintptr(x.poll), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return x.look(1)
	}
	_ = unix.SetNonblock(fd, true) // Go's poller takes no others
	file := os.NewFile(uintptr(fd), "epoll")
	defer file.Close()
	raw, err := file.SyscallConn()
	if err != nil || file.SetReadDeadline(time.Now().Add(restAfter)) != nil {
		return x.look(1)
	}
	_ = raw.Read(func(uintptr) bool { // until its deadline
		n = x.look(0)
		return n > 0
	})
	return n
}

// resting are the connections without a request for some time. Its caller holds mu.
func (x *loop) resting() (list []*loopConn) {
	if x.now.Sub(x.looked) < restAfter {
		return nil
	}
	x.looked = x.now
	for _, c := range x.conns {
		if c.waits == forInput && !c.ready && c.served == c.conn.served {
			list = append(list, c)
		}
		c.served, c.conn.often = c.conn.served, max(x.l.often, c.conn.often/2)
	}
	return list
}

// giveWay returns when it is the connection's turn again, or when it is alone.
func (c *loopConn) giveWay(to want) {
	c.waits = to
	c.yield(struct{}{})
}

func (c *loopConn) await(done <-chan struct{}) {
	if c.alone || isClosed(done) {
		return
	}
	c.done = done
	c.giveWay(forDone)
	c.done = nil
}

func (c *loopConn) leave() {
	if !c.alone {
		c.giveWay(forItself)
	}
}

// Read reads what is there once it is the connection's turn; nothing: it is alone now.
func (c *loopConn) Read(p []byte) (int, error) {
	for c.err == nil {
		c.giveWay(forInput)
		if c.alone {
			return 0, nil
		}
		n, err := unix.Read(c.fd, p)
		c.ready = c.ended || n == len(p) || errors.Is(err, unix.EINTR)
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

// Write leaves the loop if the client doesn't take all at once.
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
	c.conn.boundWrite()
	m, err := c.holder.Write(p[n:])
	return n + m, err
}

// Close ends the connection for both sides. Its descriptor stays until the talk has
// ended.
func (c *loopConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fd < 0 {
		return nil
	}
	return unix.Shutdown(c.fd, unix.SHUT_RDWR)
}

// takeFD leaves the descriptor to the caller.
func (c *loopConn) takeFD() (fd int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fd, c.fd = c.fd, -1
	return fd
}

// Deadlines are set when it leaves: silence has it leave soon.

func (c *loopConn) SetDeadline(time.Time) error      { return nil }
func (c *loopConn) SetReadDeadline(time.Time) error  { return nil }
func (c *loopConn) SetWriteDeadline(time.Time) error { return nil }

// goOn serves the connection alone.
func (c *loopConn) goOn() {
	c.restore()
	c.next() // which is the rest of the talk, up to the next request
	c.loop.l.attend(c.conn, c.left, c.moves)
}

// restore makes the connection what it was before the loop.
func (c *loopConn) restore() {
	l := c.loop.l
	l.mu.Lock()
	file := os.NewFile(uintptr(c.takeFD()), "")
	again, err := net.FileConn(file)
	_ = file.Close()
	if err == nil {
		c.holder.Hold(again)
	}
	l.mu.Unlock()
	c.alone, c.err = true, err
	c.conn.alone()
}

// end is for a connection that has ended here.
func (c *loopConn) end() {
	l := c.loop.l
	l.mu.Lock() // rescue may still be removing the descriptor from the loop
	fd := c.takeFD()
	l.mu.Unlock()
	_ = unix.Close(fd)
	l.attend(c.conn, nil, false)
}
