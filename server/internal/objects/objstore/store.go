// Package objstore reads and writes objects below a prefix of an S3 bucket, or in a directory.
//
// A backend makes single requests. Store adds timeouts and retries, resumes interrupted
// downloads, and splits large uploads into parts. An object becomes visible whole or not at
// all. Callers overwrite an object only with equivalent content, so every request is safe to retry.
//
// Errors say what to fix, and contain no credentials.
package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/objects/storeurl"
)

// ErrUnavailable is matched by the errors that a retry may resolve.
var ErrUnavailable = errors.New("the object store is unavailable")

// ErrArchived is matched by the error for an object that cannot be read in its storage class.
var ErrArchived = errors.New("the object is archived: restore it to a storage class that can be read immediately")

// Lost reports whether an error says that an object is missing or archived.
func Lost(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrArchived) }

// Object is an entry of a listing. Key is relative to the store's prefix.
type Object struct {
	Key  string
	Size int64
	// Archived is set if its storage class usually cannot be read immediately.
	Archived bool
}

// backend makes one attempt per call. Long calls report their progress to the request.
type backend interface {
	put(r *request, key string, parts [][]byte) error
	// get also returns the length of the body. A negative length selects the rest of the object.
	get(r *request, key string, offset, length int64) (io.ReadCloser, int64, error)
	list(r *request, prefix, after string, limit int) ([]Object, error)
	delete(r *request, key string) error
	beginMultipart(r *request, key string) (multipart, error)
	close()
}

// multipart is an object that is written in parts, one at a time and in order.
type multipart interface {
	addPart(r *request, data []byte) error
	complete(r *request) error
	abort(r *request) error
}

const (
	idleTimeout  = 30 * time.Second
	retryTimeout = time.Minute
	// firstRetryTimeout applies until a request has succeeded, because the URL is then probably wrong.
	firstRetryTimeout = 3 * time.Second
	createGrace       = 2 * time.Second
	cleanupTimeout    = 5 * time.Second

	minBackoff = 20 * time.Millisecond
	maxBackoff = 5 * time.Second

	// walkKeys is several pages, because each listing of a directory reads all of its names.
	walkKeys = 20 * maxPageKeys
)

// Store is safe for concurrent use.
type Store struct {
	url       storeurl.URL
	backend   backend
	partBytes int
	reached   *atomic.Bool
	pace      *rate.Limiter // nil unless it is Paced
	dir       string        // below the URL's prefix; empty, or ends with a slash
}

// Open validates the URL and reads static credentials. It makes no request.
func Open(url string) (*Store, error) {
	u, err := storeurl.Parse(url)
	if err != nil {
		return nil, err
	}
	s := &Store{url: u, partBytes: cmp.Or(u.PartBytes, partBytes), reached: new(atomic.Bool)}
	if u.Dir != "" {
		s.backend = directory(u.Dir)
	} else if s.backend, err = openBucket(u); err != nil {
		return nil, err
	}
	return s, nil
}

// SetLogger makes s log the failures that no request returns. Call it before the first request.
func SetLogger(s *Store, log *slog.Logger) {
	if b, ok := s.backend.(*bucket); ok {
		b.credentials.log = log
	}
}

// Close closes idle connections.
func (s *Store) Close() { s.backend.close() }

// String returns the store's URL without parameters.
func (s *Store) String() string { return s.url.String() + strings.TrimSuffix("/"+s.dir, "/") }

// Sub returns the store of a directory in s. They share their connections.
func (s *Store) Sub(dir string) *Store {
	sub := *s
	sub.dir += dir + "/"
	return &sub
}

// Put writes the concatenated parts as an object, in one request.
func (s *Store) Put(ctx context.Context, key string, parts ...[]byte) error {
	return s.wrap("write", key, s.create(ctx, func(r *request) error { return s.backend.put(r, s.dir+key, parts) }))
}

// Delete succeeds even if the object does not exist.
func (s *Store) Delete(ctx context.Context, key string) error {
	err := s.do(ctx, func(r *request) error { return s.backend.delete(r, s.dir+key) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return s.wrap("delete", key, err)
}

// List returns the first limit objects whose keys begin with prefix and sort after the given key.
func (s *Store) List(ctx context.Context, prefix, after string, limit int) (objects []Object, err error) {
	if after != "" {
		after = s.dir + after
	}
	err = s.do(ctx, func(r *request) (err error) {
		objects, err = s.backend.list(r, s.dir+prefix, after, limit)
		return err
	})
	s.charge(ctx, (1+len(objects)/maxPageKeys)*requestBytes)
	for i := range objects {
		objects[i].Key = strings.TrimPrefix(objects[i].Key, s.dir)
	}
	return objects, s.wrap("list", prefix, err)
}

// Walk is List without a limit. It stops at the first error of visit, and returns that.
func (s *Store) Walk(ctx context.Context, prefix, after string, visit func(Object) error) error {
	return Walk(ctx, s, prefix, after, visit)
}

// Lister is implemented by *Store.
type Lister interface {
	fmt.Stringer
	List(ctx context.Context, prefix, after string, limit int) ([]Object, error)
}

// ListSorted is List, but it fails if the store does not keep the order.
func ListSorted(ctx context.Context, s Lister, prefix, after string, limit int) ([]Object, error) {
	objects, err := s.List(ctx, prefix, after, limit)
	for _, o := range objects {
		if err == nil && o.Key <= after {
			return nil, fmt.Errorf("list %s/%s: the listing is not sorted: test the store with chronik storage check", s, prefix)
		}
		after = o.Key
	}
	return objects, err
}

// Walk is Store.Walk for any Lister.
func Walk(ctx context.Context, s Lister, prefix, after string, visit func(Object) error) error {
	for {
		objects, err := ListSorted(ctx, s, prefix, after, walkKeys)
		if err != nil {
			return err
		}
		for _, o := range objects {
			if err := visit(o); err != nil {
				return err
			}
			after = o.Key
		}
		if len(objects) < walkKeys {
			return nil
		}
	}
}

func (s *Store) wrap(op, key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s/%s: %w", op, s, key, err)
}

// do retries a call whose request ends when it returns.
func (s *Store) do(ctx context.Context, call func(*request) error) error {
	return s.retry(ctx, func() error {
		r := newRequest(ctx)
		defer r.end()
		return r.explain(call(r))
	})
}

// create is do for a call that creates something. A request in flight outlives ctx by createGrace,
// because the store would otherwise execute it after the caller has cleaned up.
func (s *Store) create(ctx context.Context, call func(*request) error) error {
	return s.retry(ctx, func() error {
		r := newRequest(context.WithoutCancel(ctx))
		defer r.end()
		defer context.AfterFunc(ctx, func() {
			retry.Sleep(r, createGrace)
			r.cancel(context.Cause(ctx))
		})()
		return r.explain(call(r))
	})
}

// retry repeats attempt while the store is unavailable, with exponential backoff and jitter.
func (s *Store) retry(ctx context.Context, attempt func() error) (err error) {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	failed := func() bool {
		previous := err
		if err = attempt(); err == nil {
			s.reached.Store(true)
		} else if ctx.Err() != nil {
			err = cmp.Or(previous, err) // it says more than a deadline does
		}
		return errors.Is(err, ErrUnavailable)
	}
	if !failed() {
		return err
	}
	timeout, backoff := firstRetryTimeout, minBackoff
	if s.reached.Load() {
		timeout = retryTimeout
	}
	retry.Loop(ctx, timeout, func(ctx context.Context) bool {
		backoff = min(2*backoff, maxBackoff)
		return retry.Sleep(ctx, backoff/2+rand.N(backoff/2))
	}, failed)
	return err
}

// CleanupContext returns a short-lived context for removing what an operation has left, even if ctx is done.
func CleanupContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
}

var errIdle = fmt.Errorf("%w: the request timed out; check the endpoint and the network", ErrUnavailable)

// request is the context of one attempt. It is canceled after idleTimeout without progress,
// so a slow transfer succeeds and a stalled one does not.
type request struct {
	context.Context
	cancel context.CancelCauseFunc
	idle   *time.Timer
	meter  *metered // may be nil
}

func newRequest(ctx context.Context) *request {
	ctx, cancel := context.WithCancelCause(ctx)
	return &request{Context: ctx, cancel: cancel, idle: time.AfterFunc(idleTimeout, func() { cancel(errIdle) })}
}

func (r *request) progress() { r.idle.Reset(idleTimeout) }

func (r *request) end() {
	r.idle.Stop()
	r.cancel(nil)
}

// explain replaces the error of a canceled request with the reason.
func (r *request) explain(err error) error {
	switch cause := context.Cause(r); {
	case err == nil || cause == nil:
		return err
	case errors.Is(cause, context.DeadlineExceeded):
		return errIdle
	default:
		return cause
	}
}
