package objstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"golang.org/x/sync/errgroup"
)

// CheckPrefix begins the keys of the objects that checks write.
const CheckPrefix = "chronik-check-"

const (
	checkObjects  = 20
	checkPage     = 7
	checkParallel = 5
)

// ErrIncompatible means that a store works, but lacks a guarantee of S3.
var ErrIncompatible = errors.New("the object store is not compatible")

// Check tests every operation with a few small objects, and deletes them. It requires that
// changes are visible immediately, and that listings are sorted and can start at any key.
func (s *Store) Check(ctx context.Context) error {
	c := &check{store: s, prefix: CheckPrefix + rand.Text() + "-"}
	for i := range checkObjects {
		c.keys = append(c.keys, fmt.Sprintf("%s%02d", c.prefix, i))
	}
	if err := c.wantListed(ctx, "", nil, "a listing ignores its prefix"); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{c.write, c.read, c.list, c.delete, c.deleted} {
		if err := step(ctx); err != nil {
			ctx, cancel := CleanupContext(ctx)
			_ = c.delete(ctx) // err is the cause to report
			cancel()
			return err
		}
	}
	return nil
}

// check is one run of Check. The content of each object is its key.
type check struct {
	store  *Store
	prefix string
	keys   []string
}

func incompatible(reason string) error { return fmt.Errorf("%w: %s", ErrIncompatible, reason) }

// each visits the keys out of order, to expose a store that lists them in order of creation.
func (c *check) each(fn func(key string) error) error {
	var g errgroup.Group
	g.SetLimit(checkParallel)
	for i := range c.keys {
		g.Go(func() error { return fn(c.keys[i*13%checkObjects]) })
	}
	return g.Wait()
}

func (c *check) write(ctx context.Context) error {
	return c.each(func(key string) error {
		u := c.store.Create(ctx, key)
		defer u.Abort()
		if key == c.keys[1] { // as a multipart upload
			if err := u.begin(); err != nil {
				return c.store.wrap("start a multipart upload of", key, err)
			}
		}
		if _, err := u.Write([]byte(key)); err != nil {
			return err
		}
		return u.Commit()
	})
}

func (c *check) read(ctx context.Context) error {
	return cmp.Or(c.wantContent(ctx, c.keys[1], 0, -1, c.keys[1]), c.wantContent(ctx, c.keys[0], 5, 20, c.keys[0][5:25]))
}

func (c *check) wantContent(ctx context.Context, key string, offset, length int64, want string) error {
	body, err := c.store.GetRange(ctx, key, offset, length)
	if errors.Is(err, fs.ErrNotExist) {
		return incompatible("a new object cannot be read immediately")
	} else if err != nil {
		return err
	}
	defer body.Close()
	got, err := io.ReadAll(io.LimitReader(body, int64(len(want))+1))
	if err == nil && string(got) != want {
		return incompatible("a read returned other bytes than were written")
	}
	return err
}

func (c *check) list(ctx context.Context) error {
	all, err := c.listed(ctx, "", 2*checkObjects)
	switch {
	case err != nil:
		return err
	case !slices.IsSorted(all):
		return incompatible("listings are not sorted by key")
	case !slices.Equal(all, c.keys):
		return incompatible("new objects are not listed immediately")
	}
	after := ""
	for page := range slices.Chunk(c.keys, checkPage) {
		if err := c.wantListed(ctx, after, page, "listings do not continue at start-after"); err != nil {
			return err
		}
		after = page[len(page)-1]
	}
	return c.wantListed(ctx, c.keys[4]+"~", c.keys[5:5+checkPage], "start-after does not work with a key that does not exist")
}

func (c *check) listed(ctx context.Context, after string, limit int) (keys []string, err error) {
	objects, err := c.store.List(ctx, c.prefix, after, limit)
	for _, o := range objects {
		keys = append(keys, o.Key)
	}
	return keys, err
}

func (c *check) wantListed(ctx context.Context, after string, want []string, otherwise string) error {
	got, err := c.listed(ctx, after, checkPage)
	if err == nil && !slices.Equal(got, want) {
		return incompatible(otherwise)
	}
	return err
}

func (c *check) delete(ctx context.Context) error {
	return c.each(func(key string) error { return c.store.Delete(ctx, key) })
}

func (c *check) deleted(ctx context.Context) error {
	switch body, err := c.store.Get(ctx, c.keys[0]); {
	case err == nil:
		body.Close()
		return incompatible("a deleted object can still be read")
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return c.wantListed(ctx, "", nil, "deleted objects are still listed")
}
