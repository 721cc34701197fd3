package objstore

import (
	"context"
	"fmt"
	"io"
)

// Get reads a whole object. A missing one matches fs.ErrNotExist. The reader returns
// io.EOF only after the last byte, and resumes if the connection fails.
func (s *Store) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	return s.GetRange(ctx, key, 0, -1)
}

// GetRange is like Get for length bytes from offset on, all of which must exist.
func (s *Store) GetRange(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	d := &download{ctx: ctx, store: s, key: key, offset: offset, left: length}
	if err := s.retry(ctx, d.open); err != nil {
		return nil, s.wrap("read", key, err)
	}
	return d, nil
}

// ReadRange is GetRange into memory.
func (s *Store) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	body, err := s.GetRange(ctx, key, offset, length)
	if err != nil {
		return nil, err
	}
	return ReadBody(body, length)
}

// ReadBody reads and closes a download of a known length.
func ReadBody(body io.ReadCloser, length int64) ([]byte, error) {
	defer body.Close()
	data := make([]byte, length)
	_, err := io.ReadFull(body, data)
	return data, err
}

type download struct {
	ctx          context.Context
	store        *Store
	key          string
	offset, left int64 // left is negative until the size is known

	request *request
	body    io.ReadCloser // nil between attempts
}

func (d *download) open() error {
	d.store.charge(d.ctx, requestBytes)
	r := newRequest(d.ctx)
	body, length, err := d.store.backend.get(r, d.store.dir+d.key, d.offset, d.left)
	if err != nil {
		defer r.end()
		return r.explain(err)
	}
	r.idle.Stop()
	d.request, d.body = r, body
	if d.left >= 0 && length != d.left {
		d.Close()
		return fmt.Errorf("the store returned %d bytes from position %d instead of %d: the object has changed, "+
			"or the store does not support ranges", length, d.offset, d.left)
	}
	d.left = length
	return nil
}

func (d *download) Read(p []byte) (n int, err error) {
	if d.left == 0 {
		return 0, io.EOF
	}
	err = d.store.retry(d.ctx, func() (err error) {
		n, err = d.readOnce(p[:min(int64(len(p)), d.left)])
		return err
	})
	d.store.charge(d.ctx, n)
	return n, d.store.wrap("read", d.key, err)
}

func (d *download) readOnce(p []byte) (int, error) {
	if d.body == nil {
		if err := d.open(); err != nil {
			return 0, err
		}
	}
	d.request.progress()
	d.request.meter.note(1)
	n, err := d.body.Read(p)
	d.request.meter.note(-1)
	d.request.idle.Stop() // the time between reads is the caller's
	d.offset, d.left = d.offset+int64(n), d.left-int64(n)
	if err == nil {
		return n, nil
	}
	defer d.Close()
	if n > 0 {
		return n, nil
	}
	// The cause is not wrapped, so that no caller takes an interruption for the end of the object.
	return 0, d.request.explain(fmt.Errorf("%w: the download was interrupted at byte %d: %v", ErrUnavailable, d.offset, err))
}

func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	err := d.body.Close()
	d.request.end()
	d.body = nil
	return err
}
