package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// A slow partition has many small objects, so several are downloaded at a time.
	prefetchObjects = 16
	smallObject     = 512 << 10
	// maxListingAge lets partitions share a listing.
	maxListingAge = time.Minute
)

// listLog sees the objects that were written before since, which may be zero.
func (s *pointSource) listLog(ctx context.Context, dir string, since time.Time) (*logstore.Log, error) {
	return s.view.ListChain(ctx, dir, s.point.Logs[dir].Ref, cmp.Or(since, time.Now().Add(-maxListingAge)))
}

// followMerges repeats read with a new listing if an object has vanished, because a running cluster merges them. final
// is set if the listing has not changed.
func (s *pointSource) followMerges(ctx context.Context, dir string, read func(log *logstore.Log, final bool) error) error {
	var previous []logobject.Part
	for since := (time.Time{}); ; since = time.Now() {
		log, err := s.listLog(ctx, dir, since)
		if err != nil {
			return err
		}
		parts := partsOf(log.Whole(), s.point.Logs[dir])
		final := slices.Equal(parts, previous)
		if err := read(log, final); final || !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		previous = parts
	}
}

// partsOf returns the objects and gaps of a log, in order.
func partsOf(listing *logobject.Listing, log restorepoint.Log) []logobject.Part {
	parts := slices.Collect(listing.PartsIn(log.Ref, *cmp.Or(log.Identity, &logobject.Identity{})))
	slices.Reverse(parts)
	return slices.DeleteFunc(parts, func(p logobject.Part) bool { return p.First >= log.Boundary })
}

func (s *pointSource) copyObjects(ctx context.Context, w io.Writer, dir string) error {
	needed := s.point.Logs[dir]
	c := &objectCopy{w: w, next: needed.Start, end: needed.Boundary}
	return s.followMerges(ctx, dir, func(log *logstore.Log, _ bool) error {
		chain, err := log.Whole().Resolve(needed.Ref)
		if err != nil {
			return fmt.Errorf("%w: %w in %s", ErrCorrupt, err, log.Where())
		}
		c.log = log
		return c.copyChain(ctx, slices.DeleteFunc(chain, func(k logobject.Key) bool {
			return k.First >= c.end || k.Next < min(s.from, c.end) || k.Next <= c.next
		}))
	})
}

// objectCopy writes the batches from next to end.
type objectCopy struct {
	log       *logstore.Log
	w         io.Writer
	next, end int64
}

func (c *objectCopy) copyChain(ctx context.Context, chain []logobject.Key) error {
	for keys := range slices.Chunk(chain, prefetchObjects) {
		var g errgroup.Group
		content := make([][]byte, len(keys))
		for i, k := range keys {
			if c.log.Sizes[k] <= smallObject {
				g.Go(func() (err error) {
					content[i], err = c.log.Read(ctx, k)
					return objectError(k, err)
				})
			}
		}
		err := g.Wait()
		for i := 0; err == nil && i < len(keys); i++ {
			err = objectError(keys[i], c.copyObject(ctx, keys[i], content[i]))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func objectError(k logobject.Key, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: the object with offsets %d to %d is missing: %w", ErrCorrupt, k.First, k.Next-1, err)
	}
	return err
}

// copyObject downloads the object if content is nil.
func (c *objectCopy) copyObject(ctx context.Context, k logobject.Key, content []byte) error {
	download := &storeReader{Reader: bytes.NewReader(content)}
	if content == nil {
		body, err := c.log.Open(ctx, k)
		if err != nil {
			return err
		}
		defer body.Close()
		download.Reader = body
	}
	err := logobject.Scan(download, k, func(batch []byte, h *record.Header) (err error) {
		if h.NextOffset() > c.next && h.BaseOffset < c.end {
			batch = logobject.ClipGap(batch, h, c.next, c.end)
			c.next = h.NextOffset()
			_, err = c.w.Write(batch)
		}
		return err
	})
	if err != nil {
		return cmp.Or(download.err, fmt.Errorf("%w: the object with offsets %d to %d is damaged: %s: %v", ErrCorrupt, k.First, k.Next-1, c.log.Location(k), err))
	}
	return nil
}
