package uploader

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

// round makes the requests of one scan or restore point. Its first request checks that the store is the
// cluster's. Once the store is unavailable, the rest of the round fails without waiting for it.
type round struct {
	id    string // the Request.Attempt of a restore point
	store restorepoint.Directory
	began time.Time
	view  *logstore.View
	owned func(context.Context) error

	mu      sync.Mutex
	checked bool
	err     error
}

func (u *Uploader) newRound(id string, scope logstore.Scope) *round {
	r := &round{id: id, store: u.o.Directory(), owned: u.o.Check, began: time.Now()}
	r.view = logstore.NewView(r, u.o.Indexes, scope)
	return r
}

func (r *round) do(ctx context.Context, request func() error) error {
	if err := r.check(ctx); err != nil {
		return err
	}
	err := request()
	if errors.Is(err, objstore.ErrUnavailable) && ctx.Err() == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.err = err
	}
	return err
}

func (r *round) check(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.checked {
		err := r.owned(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		r.checked, r.err = true, err
	}
	return r.err
}

func (r *round) Put(ctx context.Context, key string, parts ...[]byte) error {
	return r.do(ctx, func() error { return r.store.Put(ctx, key, parts...) })
}

func (r *round) ReadRange(ctx context.Context, key string, offset, length int64) (data []byte, err error) {
	err = r.do(ctx, func() (err error) { data, err = r.store.ReadRange(ctx, key, offset, length); return err })
	return data, err
}

func (r *round) GetRange(ctx context.Context, key string, offset, length int64) (body io.ReadCloser, err error) {
	if strings.HasPrefix(key, pack.Root) && offset == 0 && r.check(ctx) == nil { // the view finds out whether only that pack fails
		return r.store.GetRange(ctx, key, offset, length)
	}
	err = r.do(ctx, func() (err error) { body, err = r.store.GetRange(ctx, key, offset, length); return err })
	return body, err
}

func (r *round) List(ctx context.Context, prefix, after string, limit int) (objects []objstore.Object, err error) {
	err = r.do(ctx, func() (err error) { objects, err = r.store.List(ctx, prefix, after, limit); return err })
	return objects, err
}

func (r *round) String() string { return r.store.String() }

// stored is what a leader has learned about a partition's objects.
type stored struct {
	changedAt time.Time // an earlier listing may lack some
	listedTo  int64     // the highest end of a separate one
	inPacks   bool
	uncertain bool // a pack was unreadable
}

// storedAt returns the initial state. Only for a remote range would an outdated listing cost more than a repeated upload.
func storedAt(rep Replica) (s stored) {
	if remote, _ := rep.Remote(); !remote.Empty() {
		s.changedAt = time.Now()
	}
	return s
}

// partitionStore is the Store of one chain in a round, whose listings it shares.
type partitionStore struct {
	*stored
	round *round
	own   logobject.Ref // unless it is empty, a listing need only have this chain
	log   *logstore.Log // the last listing, unless a write has followed
}

func (r *round) of(s *stored) *partitionStore { return &partitionStore{stored: s, round: r} }

func (s *partitionStore) ListLog(ctx context.Context, dir string) ([]logobject.Key, map[logobject.Key]int64, error) {
	log, err := s.round.view.ListOwn(ctx, dir, s.own, s.changedAt)
	if err != nil {
		return nil, nil, err
	}
	s.log, s.listedTo, s.inPacks, s.uncertain = log, 0, log.InPacks(), log.Unreadable != nil
	if s.round.began.After(s.changedAt) {
		s.changedAt = s.round.began
	}
	for _, o := range log.Copies {
		if o.Pack == "" {
			s.listedTo = o.Key.Next
		}
	}
	return logobject.DropTruncated(log.Keys, log.Sizes), log.Sizes, nil
}

func (s *partitionStore) Put(ctx context.Context, key string, parts ...[]byte) error {
	err := s.round.Put(ctx, key, parts...)
	_, o, _ := logstore.ParseObject(objstore.Object{Key: key})
	s.log, s.changedAt, s.listedTo = nil, time.Now(), max(s.listedTo, o.Key.Next)
	return err
}

func (s *partitionStore) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if s.log != nil {
		return s.log.ReadRange(ctx, key, offset, length)
	}
	return s.round.ReadRange(ctx, key, offset, length)
}
