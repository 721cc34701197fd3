package schema

import (
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// Finder looks up the schemas for the encoders and validators of one write request, and calls
// Sync at most once. Neither it nor they are safe for concurrent use.
type Finder struct {
	r       *Registry
	ctx     context.Context // a Finder lives no longer than its request
	synced  bool
	syncErr error
	spent   time.Duration // on the content of records
}

// NewFinder returns the Finder for a request. If r is nil, all lookups fail.
func (r *Registry) NewFinder(ctx context.Context) *Finder { return &Finder{r: r, ctx: ctx} }

// Refresh allows another Sync, for the next part of a streamed request.
func (f *Finder) Refresh() { f.synced, f.syncErr = false, nil }

// find is Registry.Find with a shared Sync.
func (f *Finder) find(read func(*Catalog) error) error {
	if f.r == nil {
		return fmt.Errorf("%w: this node has no schema registry", server.ErrUnavailable)
	}
	err := f.r.View(read)
	if IsNotFound(err) && !f.synced {
		http1.Leave(f.ctx)
		f.synced, f.syncErr = true, f.r.Sync(f.ctx)
		err = f.r.View(read)
	}
	if f.syncErr != nil && IsNotFound(err) {
		return f.syncErr
	}
	return err
}

func (f *Finder) version(subject string, number int32) (s *Schema, err error) {
	err = f.find(func(c *Catalog) (err error) {
		_, s, err = c.Version(subject, number, false)
		return err
	})
	return s, err
}

// codec leaves the event loop, because parsing a schema and applying it can both be slow.
func (f *Finder) codec(s *Schema) (codec.Schema, error) {
	http1.Leave(f.ctx)
	parsed, err := f.r.codec(s)
	if err != nil {
		return nil, err
	}
	return f.timed(parsed), nil
}
