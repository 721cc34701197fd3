package uploader

import (
	"context"
	"errors"
	"sync"

	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

// round is the Store of one scan or restore point. Its first request checks that the store is the
// cluster's. Once the store is unavailable, the rest of the round fails without waiting for it.
type round struct {
	id    string // the Request.Attempt of a restore point
	store restorepoint.Directory
	owned func(context.Context) error

	mu      sync.Mutex
	checked bool
	err     error
}

func (u *Uploader) newRound(id string) *round {
	return &round{id: id, store: u.o.Directory(), owned: u.o.Check}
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

func (r *round) Walk(ctx context.Context, prefix, after string, visit func(objstore.Object) error) error {
	return r.do(ctx, func() error { return r.store.Walk(ctx, prefix, after, visit) })
}
