package upload

import (
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/chroniklog/chronik/api/internal/bufpool"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
)

const (
	// spoolBlock is how many bytes of results are queued before they are compressed.
	spoolBlock = 256 << 10
	// spoolBytes limits the compressed results of one request: those of about ten million lines.
	spoolBytes = 64 << 20
)

// spool queues the results of an upload until the client reads them, so that
// reading the body never depends on it: many clients read nothing before they have
// sent everything. It may also hold the response back until the body is read, because
// nginx stops sending a body when it sees the response, and it withholds results while the
// status is open.
//
// The queue counts toward the node's bytes in flight. When it is full, the response
// begins, and Write blocks until the client reads or the write timeout expires.
type spool struct {
	http.ResponseWriter
	ctrl    *http.ResponseController
	memory  *memory
	timeout time.Duration
	// halfDuplex: the client can't read early. A full queue sets overflow instead of
	// blocking, and the reader of the body stops.
	halfDuplex bool
	afterBody  bool // the response is held back until the body is read
	done       chan struct{}

	mu      sync.Mutex
	changed sync.Cond
	blocks  [][]byte // compressed; they precede tail
	bytes   int      // of blocks
	tail    []byte
	held    bool // nothing is sent yet
	timed   bool // the client must read: writes have a deadline
	writing bool
	closed  bool
	full    bool // see halfDuplex
	err     error

	withheld bool // the status is open, so the queue may never be sent
	dropped  bool // withheld results did not fit
}

// newSpool starts a spool, which must be closed. Only a body of unknown length can
// depend on earlier results, so the response to any other is held back.
func newSpool(w http.ResponseWriter, r *http.Request, mem *memory, halfDuplex bool, timeout time.Duration) *spool {
	sp := &spool{
		ResponseWriter: w, ctrl: http.NewResponseController(w), memory: mem, timeout: timeout, done: make(chan struct{}),
		halfDuplex: halfDuplex, afterBody: halfDuplex || hasLength(r),
	}
	sp.held = sp.afterBody
	sp.changed.L = &sp.mu
	go sp.run()
	return sp
}

// hasLength reports whether the client has declared the length of the body, which may be compressed.
func hasLength(r *http.Request) bool {
	return r.Header["Content-Length"] != nil || r.ContentLength >= 0
}

// Unwrap is for the middleware.
func (sp *spool) Unwrap() http.ResponseWriter { return sp.ResponseWriter }

// FlushError does nothing: the spool flushes whenever it runs empty.
func (sp *spool) FlushError() error { return nil }

// SetWriteDeadline does nothing: the spool sets the deadlines of its writes.
func (sp *spool) SetWriteDeadline(time.Time) error { return nil }

// Write queues b. The error is that of an earlier write to the client.
func (sp *spool) Write(b []byte) (int, error) {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	sp.tail = append(sp.tail, b...)
	if len(sp.tail) >= spoolBlock && !sp.full && !sp.compress() {
		if sp.full = sp.halfDuplex && sp.held; !sp.full {
			sp.startSending()
			for len(sp.tail) > 0 && sp.err == nil {
				sp.changed.Wait()
			}
		}
	}
	sp.changed.Broadcast()
	return len(b), sp.err
}

// withhold queues b, but nothing is sent before release. A full queue drops its input: it
// can neither respond early nor wait for that.
func (sp *spool) withhold(b []byte) {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	if sp.withheld = true; !sp.dropped {
		sp.tail = append(sp.tail, b...)
		sp.dropped = len(sp.tail) >= spoolBlock && !sp.compress()
	}
}

// complete reports whether withhold has kept everything.
func (sp *spool) complete() bool {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	return !sp.dropped
}

// release lets the withheld results be sent.
func (sp *spool) release() {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	sp.withheld = false
	sp.changed.Broadcast()
}

// compress turns the tail into a block if there is room for it.
func (sp *spool) compress() bool {
	buf := bufpool.Get()
	defer bufpool.Put(buf)
	buf.B = s2.EncodeSnappy(buf.B[:cap(buf.B)], sp.tail)
	if sp.bytes+len(buf.B) > spoolBytes || !sp.memory.charge(len(buf.B), true) {
		return false
	}
	sp.blocks, sp.bytes = append(sp.blocks, append([]byte(nil), buf.B...)), sp.bytes+len(buf.B)
	sp.tail = sp.tail[:0]
	return true
}

// overflow is the error that ends an upload whose results can't be held back any longer.
func (sp *spool) overflow() error {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	if !sp.full {
		return nil
	}
	return &problem.Error{
		Code:   problem.CodeBodyTooLarge,
		Detail: "the node cannot buffer more results until the body ends; send Prefer: return=minimal, or fewer lines per request",
	}
}

// bodyEnded is called when no more of the body is read, so the client must read now.
func (sp *spool) bodyEnded() {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	sp.startSending()
}

// startSending begins the response and limits the time of writes, also of one in progress.
func (sp *spool) startSending() {
	sp.held, sp.timed, sp.full = false, true, false
	sp.setDeadline()
	sp.changed.Broadcast()
}

func (sp *spool) setDeadline() {
	var at time.Time // HTTP/2 ends a request whose deadline passes, also while nothing is written
	if sp.timed && sp.writing {
		at = time.Now().Add(sp.timeout)
	}
	_ = sp.ctrl.SetWriteDeadline(at) // fails on the recorders of tests
}

// close waits until everything that is not withheld is sent, or a write fails.
func (sp *spool) close() error {
	sp.mu.Lock()
	sp.closed = true
	sp.startSending()
	sp.mu.Unlock()
	<-sp.done
	sp.memory.charge(-sp.bytes, true)
	return sp.err
}

// run sends what is queued.
func (sp *spool) run() {
	defer close(sp.done)
	sp.mu.Lock()
	defer sp.mu.Unlock()
	var out []byte
	for sp.err == nil {
		switch send := !sp.held && !sp.withheld; {
		case send && len(sp.blocks) > 0:
			block := sp.blocks[0]
			sp.blocks[0], sp.blocks, sp.bytes = nil, sp.blocks[1:], sp.bytes-len(block)
			sp.memory.charge(-len(block), true)
			if out, sp.err = s2.Decode(out[:cap(out)], block); sp.err == nil {
				sp.send(out)
			}
		case send && len(sp.tail) > 0:
			out, sp.tail = sp.tail, out[:0]
			sp.changed.Broadcast()
			sp.send(out)
		case sp.closed:
			return
		default:
			sp.changed.Wait()
		}
	}
	sp.changed.Broadcast()
}

// send writes b to the client, without holding mu.
func (sp *spool) send(b []byte) {
	for len(b) > 0 && sp.err == nil {
		n := min(len(b), response.FlushSize)
		last := n == len(b) && len(sp.blocks) == 0 && len(sp.tail) == 0
		sp.writing = true
		sp.setDeadline()
		sp.mu.Unlock()
		_, err := sp.ResponseWriter.Write(b[:n])
		if err == nil && last {
			if err = sp.ctrl.Flush(); errors.Is(err, http.ErrNotSupported) {
				err = nil
			}
		}
		sp.mu.Lock()
		b, sp.err, sp.writing = b[n:], err, false
	}
	sp.setDeadline()
}
