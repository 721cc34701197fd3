package api

import (
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/chroniklog/chronik/api/internal/bufpool"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
)

const (
	// spoolBlock is how many bytes of results are queued before they are compressed.
	spoolBlock = 256 << 10
	// spoolBytes limits the compressed results of one request: those of about ten million lines.
	spoolBytes = 64 << 20
	// preferAfterBody asks for no response before the whole request body is read.
	preferAfterBody = "respond-after-body"
	// logHalfDuplex means the same, for a proxy that cannot add to the client's Prefer lines.
	logHalfDuplex = "Log-Half-Duplex"
)

// lineSpool queues the results of an upload until the client reads them, so that
// reading the body never depends on it: many clients read nothing before they have
// sent everything. It may also hold the response back until the body is read, because
// nginx stops sending a body when it sees the response.
//
// The queue counts toward the node's bytes in flight. When it is full, the response
// begins, and Write blocks until the client reads or the write timeout expires.
type lineSpool struct {
	http.ResponseWriter
	ctrl    *http.ResponseController
	load    *lineLoad
	timeout time.Duration
	// halfDuplex: the client can't read early. A full queue sets overflow instead of
	// blocking, and the reader of the body stops.
	halfDuplex bool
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
}

// newLineSpool starts a spool, which must be closed. Only a body of unknown length can
// depend on earlier results, so the response to any other is held back.
func newLineSpool(w http.ResponseWriter, r *http.Request, load *lineLoad, timeout time.Duration) *lineSpool {
	sp := &lineSpool{
		ResponseWriter: w, ctrl: http.NewResponseController(w), load: load, timeout: timeout, done: make(chan struct{}),
		halfDuplex: !r.ProtoAtLeast(1, 1) || request.Prefers(r, preferAfterBody) || strings.EqualFold(r.Header.Get(logHalfDuplex), "true"),
	}
	sp.held = sp.halfDuplex || r.Header["Content-Length"] != nil || r.ContentLength >= 0
	sp.changed.L = &sp.mu
	go sp.run()
	return sp
}

// Unwrap is for the middleware.
func (sp *lineSpool) Unwrap() http.ResponseWriter { return sp.ResponseWriter }

// FlushError does nothing: the spool flushes whenever it runs empty.
func (sp *lineSpool) FlushError() error { return nil }

// SetWriteDeadline does nothing: the spool sets the deadlines of its writes.
func (sp *lineSpool) SetWriteDeadline(time.Time) error { return nil }

// Write queues b. The error is that of an earlier write to the client.
func (sp *lineSpool) Write(b []byte) (int, error) {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	sp.tail = append(sp.tail, b...)
	if len(sp.tail) >= spoolBlock && !sp.full && !sp.compress() {
		if sp.full = sp.halfDuplex && sp.held; !sp.full {
			sp.demand()
			for len(sp.tail) > 0 && sp.err == nil {
				sp.changed.Wait()
			}
		}
	}
	sp.changed.Broadcast()
	return len(b), sp.err
}

// compress turns the tail into a block if there is room for it.
func (sp *lineSpool) compress() bool {
	buf := bufpool.Get()
	defer bufpool.Put(buf)
	buf.B = s2.Encode(buf.B[:cap(buf.B)], sp.tail)
	if sp.bytes+len(buf.B) > spoolBytes || !sp.load.spare(len(buf.B)) {
		return false
	}
	sp.blocks, sp.bytes = append(sp.blocks, append([]byte(nil), buf.B...)), sp.bytes+len(buf.B)
	sp.tail = sp.tail[:0]
	return true
}

// overflow is the error that ends an upload whose results can't be held back any longer.
func (sp *lineSpool) overflow() error {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	if !sp.full {
		return nil
	}
	return &problem.Error{
		Code:   problem.CodeBodyTooLarge,
		Detail: "the node cannot buffer more results until the body ends; send Prefer: " + preferMinimal + ", or fewer lines per request",
	}
}

// release says that no more of the body is read, so the client must read now.
func (sp *lineSpool) release() {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	sp.demand()
}

// demand begins the response and limits the time of writes, also of one in progress.
func (sp *lineSpool) demand() {
	sp.held, sp.timed, sp.full = false, true, false
	sp.setDeadline()
	sp.changed.Broadcast()
}

func (sp *lineSpool) setDeadline() {
	var at time.Time // HTTP/2 ends a request whose deadline passes, also while nothing is written
	if sp.timed && sp.writing {
		at = time.Now().Add(sp.timeout)
	}
	_ = sp.ctrl.SetWriteDeadline(at) // not on tests' writers
}

// close waits until everything is sent or a write fails.
func (sp *lineSpool) close() error {
	sp.mu.Lock()
	sp.closed = true
	sp.demand()
	sp.mu.Unlock()
	<-sp.done
	sp.load.spare(-sp.bytes)
	return sp.err
}

// run sends what is queued.
func (sp *lineSpool) run() {
	defer close(sp.done)
	sp.mu.Lock()
	defer sp.mu.Unlock()
	var out []byte
	for sp.err == nil {
		switch {
		case !sp.held && len(sp.blocks) > 0:
			block := sp.blocks[0]
			sp.blocks[0], sp.blocks, sp.bytes = nil, sp.blocks[1:], sp.bytes-len(block)
			sp.load.spare(-len(block))
			if out, sp.err = s2.Decode(out[:cap(out)], block); sp.err == nil {
				sp.send(out)
			}
		case !sp.held && len(sp.tail) > 0:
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
func (sp *lineSpool) send(b []byte) {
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
