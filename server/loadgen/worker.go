package loadgen

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// patience is how long one answer may take.
const patience = 30 * time.Second

// worker is one connection and what it measured.
type worker struct {
	plan     Plan
	conn     net.Conn
	in       *bufio.Reader
	out      []byte
	header   string // the connection's Authorization line, if any
	requests int64
	errors   int64
	bytes    int64
	first    error
	latency  *hdrhistogram.Histogram
}

func newWorker(ctx context.Context, p Plan) (*worker, error) {
	w := &worker{plan: p, latency: hdrhistogram.New(shortest, longest, digits)}
	return w, w.dial(ctx)
}

func (w *worker) dial(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	dial := new(net.Dialer).DialContext
	if w.plan.TLS != nil {
		dial = (&tls.Dialer{Config: w.plan.TLS}).DialContext
	}
	conn, err := dial(ctx, "tcp", w.plan.Address)
	if err != nil {
		return err
	}
	w.conn, w.in = conn, bufio.NewReaderSize(conn, 16<<10)
	if w.plan.Authorization == nil {
		return nil
	}
	var state *tls.ConnectionState
	if secure, ok := conn.(*tls.Conn); ok {
		state = new(secure.ConnectionState())
	}
	value, err := w.plan.Authorization(state)
	if err != nil {
		return w.broken(err)
	}
	w.header = "Authorization: " + value + "\r\n"
	return nil
}

// prepare puts request i into out. The connection's header is written first and then
// swapped with the request line, so that the body is not moved.
func (w *worker) prepare(i int64) {
	w.out = w.plan.Request(append(w.out[:0], w.header...), i)
	if w.header != "" {
		request := w.out[len(w.header):]
		n := copy(w.out, request[:bytes.IndexByte(request, '\n')+1])
		copy(w.out[n:], w.header)
	}
}

func (w *worker) close() {
	if w != nil && w.conn != nil {
		w.conn.Close()
	}
}

// openLoop sends what is due. Nothing that was due before measure counts.
func (w *worker) openLoop(ctx context.Context, measure time.Time, due <-chan dueRequest) {
	for d := range due {
		if ctx.Err() != nil {
			return
		}
		w.send(ctx, measure, d)
	}
}

// closedLoop sends as fast as it is answered, once at least.
func (w *worker) closedLoop(ctx context.Context, measure, end time.Time, first int64) {
	for i := first; ctx.Err() == nil; i += int64(w.plan.Connections) {
		w.send(ctx, measure, dueRequest{i, time.Now()})
		if !time.Now().Before(end) {
			return
		}
	}
}

func (w *worker) send(ctx context.Context, measure time.Time, d dueRequest) {
	bytes, err := w.exchange(ctx, d.number)
	latency := time.Since(d.at)
	if d.at.Before(measure) || ctx.Err() != nil {
		return
	}
	if err != nil {
		w.errors++
		if w.first == nil {
			w.first = err
		}
		return
	}
	w.requests++
	w.bytes += bytes
	// Beyond the histogram's end counts as its end.
	_ = w.latency.RecordValue(min(int64(latency), longest))
}

// exchange sends request i and reads its answer. A connection that failed is
// dialled again at the next request.
func (w *worker) exchange(ctx context.Context, i int64) (bytes int64, err error) {
	if w.conn == nil {
		if err := w.dial(ctx); err != nil {
			return 0, err
		}
	}
	w.prepare(i)
	if err := w.conn.SetDeadline(time.Now().Add(patience)); err != nil {
		return 0, w.broken(err)
	}
	if _, err := w.conn.Write(w.out); err != nil {
		return 0, w.broken(err)
	}
	a, err := readAnswer(w.in)
	switch {
	case err != nil:
		return 0, w.broken(err)
	case a.status/100 != 2:
		err = fmt.Errorf("status %d", a.status)
	}
	if a.closes {
		_ = w.broken(errors.New("closed by the server"))
	}
	return a.bytes, err
}

func (w *worker) broken(err error) error {
	w.conn.Close()
	w.conn = nil
	return err
}
