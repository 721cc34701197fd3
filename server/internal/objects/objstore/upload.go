package objstore

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"
)

// S3 allows 10,000 parts, and the size of an upload is not known in advance. The first
// equalParts have partBytes each. The size then doubles every 1,000 parts, for a total of 1 TiB,
// unless the URL fixes it.
const (
	partBytes  = 16 << 20
	equalParts = 5000
	maxParts   = 10_000
)

var errTooLarge = errors.New("the object exceeds the limit of 1 TiB")

// Upload writes an object of unknown size. It sends one part while the next is being
// written. It must end with Commit or Abort, and is not safe for concurrent use.
type Upload struct {
	ctx   context.Context
	store *Store
	key   string

	filling, sending []byte
	parts            int
	multipart        multipart // nil until the first part is full
	sender           errgroup.Group
	stopSender       context.CancelFunc
}

// Create begins an upload. It makes no request.
func (s *Store) Create(ctx context.Context, key string) *Upload {
	return &Upload{ctx: ctx, store: s, key: key}
}

func (u *Upload) partSize() int {
	if u.parts < equalParts || u.store.url.PartBytes > 0 {
		return u.store.partBytes
	}
	return u.store.partBytes << (1 + (u.parts-equalParts)/1000)
}

func (u *Upload) Write(p []byte) (written int, err error) {
	for written < len(p) {
		if len(u.filling) == u.partSize() {
			if err := u.sendPart(); err != nil {
				return written, u.store.wrap("write", u.key, err)
			}
		}
		n := min(len(p)-written, u.partSize()-len(u.filling))
		if need := len(u.filling) + n; need > cap(u.filling) { // append would copy a large buffer many more times
			u.filling = append(make([]byte, 0, min(4*need, u.partSize())), u.filling...)
		}
		u.filling = append(u.filling, p[written:written+n]...)
		written += n
	}
	return written, nil
}

func (u *Upload) sendPart() error {
	if err := u.sender.Wait(); err != nil {
		return err
	}
	if size := u.store.url.PartBytes; u.parts == maxParts && size > 0 {
		return fmt.Errorf("the object exceeds %d parts of %d MiB: set a larger part_size in the URL", maxParts, size>>20)
	} else if u.parts == maxParts {
		return errTooLarge
	}
	if err := u.begin(); err != nil {
		return err
	}
	u.parts++
	u.filling, u.sending = u.sending[:0], u.filling
	ctx, stop := context.WithCancel(u.ctx)
	u.stopSender = stop
	u.sender.Go(func() error {
		defer stop()
		return u.store.do(ctx, func(r *request) error { return u.multipart.addPart(r, u.sending) })
	})
	return nil
}

func (u *Upload) begin() error {
	if u.multipart != nil {
		return nil
	}
	return u.store.create(u.ctx, func(r *request) (err error) {
		u.multipart, err = u.store.backend.beginMultipart(r, u.store.dir+u.key)
		return err
	})
}

// Commit makes the object visible. After an error, the object may or may not exist.
func (u *Upload) Commit() error {
	defer u.Abort()
	if u.multipart == nil {
		return u.store.Put(u.ctx, u.key, u.filling)
	}
	err := u.sendPart()
	if err == nil {
		err = u.sender.Wait()
	}
	if err == nil {
		err = u.store.create(u.ctx, u.multipart.complete)
	}
	if err == nil {
		u.multipart = nil
	}
	return u.store.wrap("write", u.key, err)
}

// Abort discards what was not committed. The Upload can then be written again from the start.
// If the store is unavailable, parts remain until the bucket's lifecycle rule removes them.
func (u *Upload) Abort() {
	if u.stopSender != nil {
		u.stopSender()
	}
	_ = u.sender.Wait()
	if u.multipart != nil {
		ctx, cancel := CleanupContext(u.ctx)
		defer cancel()
		_ = u.store.do(ctx, u.multipart.abort)
	}
	*u = Upload{ctx: u.ctx, store: u.store, key: u.key}
}
