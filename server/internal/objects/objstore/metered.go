package objstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// Request describes one attempt of an operation.
type Request struct {
	Op       string // put, get, list or delete
	Result   string // ok, not_found, unavailable, canceled or error
	Duration time.Duration
	Bytes    int64 // of the body of a put or get that succeeded
}

// burstBytes is how much an upload sends between two waits for bandwidth.
const burstBytes = 64 << 10

// Metered returns a store that reports its requests, and uploads at most bytesPerSecond unless that is 0.
func (s *Store) Metered(report func(Request), bytesPerSecond int64) *Store {
	store, m := *s, &metered{backend: s.backend, report: report}
	if bytesPerSecond > 0 {
		m.bandwidth = rate.NewLimiter(rate.Limit(bytesPerSecond), max(burstBytes, int(min(bytesPerSecond/20, 1<<30))))
	}
	store.backend = m
	return &store
}

// Sent returns the bytes that a metered store has sent, including those of unfinished and failed uploads.
func (s *Store) Sent() int64 {
	if m, ok := s.backend.(*metered); ok {
		return m.sent.Load()
	}
	return 0
}

// Stalled returns an error if the requests of a metered store have hung for twice the idle timeout. Only
// those to a directory can, because calls to an unreachable network file system cannot be interrupted.
func (s *Store) Stalled() error {
	m, ok := s.backend.(*metered)
	if !ok {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running > 0 && time.Since(m.progressed) > 2*idleTimeout {
		return fmt.Errorf("%w: %s has not responded for a minute; check its mount", ErrUnavailable, s)
	}
	return nil
}

// throttle waits until n bytes may be sent. It stops the idle timer if it has to wait.
func (r *request) throttle(n int) (err error) {
	for m := r.meter; m != nil && n > 0 && err == nil; n -= burstBytes {
		if m.note(0); m.bandwidth != nil {
			r.idle.Stop()
			err = m.bandwidth.WaitN(r, min(n, burstBytes))
		}
		m.sent.Add(int64(min(n, burstBytes)))
	}
	return err
}

type metered struct {
	backend
	report    func(Request)
	bandwidth *rate.Limiter // nil if uploads are not limited
	sent      atomic.Int64

	mu         sync.Mutex
	running    int
	progressed time.Time
}

// note records that a request has begun (1), continued (0) or ended (-1). m may be nil.
func (m *metered) note(change int) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if change <= 0 || m.running == 0 {
		m.progressed = time.Now()
	}
	m.running += change
}

func (m *metered) measure(r *request, op string, call func() (bytes int64, err error)) error {
	r.meter = m
	began := time.Now()
	m.note(1)
	bytes, err := call()
	m.note(-1)
	done := Request{Op: op, Result: "error", Duration: time.Since(began)}
	switch {
	case err == nil:
		done.Result, done.Bytes = "ok", bytes
	case errors.Is(err, fs.ErrNotExist):
		done.Result = "not_found"
	case errors.Is(r.explain(err), ErrUnavailable):
		done.Result = "unavailable"
	case r.Err() != nil:
		done.Result = "canceled"
	}
	m.report(done)
	return err
}

func (m *metered) put(r *request, key string, parts [][]byte) error {
	return m.measure(r, "put", func() (int64, error) { return totalBytes(parts), m.backend.put(r, key, parts) })
}

func (m *metered) get(r *request, key string, offset, length int64) (body io.ReadCloser, size int64, err error) {
	err = m.measure(r, "get", func() (int64, error) { body, size, err = m.backend.get(r, key, offset, length); return size, err })
	return body, size, err
}

func (m *metered) list(r *request, prefix, after string, limit int) (objects []Object, err error) {
	err = m.measure(r, "list", func() (int64, error) { objects, err = m.backend.list(r, prefix, after, limit); return 0, err })
	return objects, err
}

func (m *metered) delete(r *request, key string) error {
	return m.measure(r, "delete", func() (int64, error) { return 0, m.backend.delete(r, key) })
}

func (m *metered) beginMultipart(r *request, key string) (multipart, error) {
	upload, err := m.backend.beginMultipart(r, key)
	if err != nil {
		return nil, err
	}
	return meteredUpload{upload, m}, nil
}

type meteredUpload struct {
	multipart
	meter *metered
}

func (u meteredUpload) addPart(r *request, data []byte) error {
	return u.meter.measure(r, "put", func() (int64, error) { return int64(len(data)), u.multipart.addPart(r, data) })
}
