package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
)

const (
	// claimPrefix and a backup's id name the object by which it reserves its location.
	claimPrefix = "chronik-backup-in-progress-"
	// maxTransient is how many transient objects a listing allows for.
	maxTransient = 1000
	// parallelDeletes is higher than Options.Parallel because a deletion needs no buffer.
	parallelDeletes = 16
)

var errNotListed = errors.New("does not list all the data that it acknowledged: test it with chronik storage check")

// transient reports whether a file is a claim or belongs to a storage check. Either stays
// behind if its writer is killed or may not delete, which must not invalidate a backup.
func transient(name string) bool {
	return strings.HasPrefix(name, claimPrefix) || strings.HasPrefix(name, objstore.CheckPrefix)
}

// uploader writes a backup to an object store. Logs that are written once are streamed. Files
// that the backup reads again or rewrites are staged in a local directory and uploaded at the end.
type uploader struct {
	store   *objstore.Store
	node    *client.Client // provides the key for the secrets in entries
	staging string
	claim   string
	claimed bool
	sealed  bool // sumsFile may exist, so the backup may be complete

	mu      sync.Mutex
	written map[string]bool // objects that may exist, except for the claim
}

func openUploader(ctx context.Context, url, backupID string) (*uploader, error) {
	store, err := objstore.Open(url)
	if err != nil {
		return nil, err
	}
	u := &uploader{store: store, claim: claimPrefix + backupID, written: map[string]bool{}}
	if u.staging, err = os.MkdirTemp("", "chronik-backup-"); err != nil {
		return nil, fmt.Errorf("create a temporary directory: %w; set TMPDIR to a writable directory", err)
	}
	if err := u.reserve(ctx); err != nil {
		return nil, errors.Join(err, u.close(ctx))
	}
	return u, nil
}

// reserve writes the claim and then lists, so of two concurrent backups at least one sees
// the other. Not every store has conditional writes.
func (u *uploader) reserve(ctx context.Context) error {
	if err := u.requireEmpty(ctx); err != nil {
		return err
	}
	err := u.store.Put(ctx, u.claim, []byte(u.claim))
	if u.claimed = err == nil || ctx.Err() != nil || errors.Is(err, objstore.ErrUnavailable); err != nil {
		return err
	}
	return u.requireEmpty(ctx)
}

func (u *uploader) requireEmpty(ctx context.Context) error {
	objects, err := u.store.List(ctx, "", "", maxTransient)
	for _, o := range objects {
		if o.Key != u.claim && !strings.HasPrefix(o.Key, objstore.CheckPrefix) || len(objects) == maxTransient {
			return fmt.Errorf("%s: %w: it contains %q; use a new prefix for each backup", u.store, ErrNotEmpty, o.Key)
		}
	}
	return err
}

func (u *uploader) create(ctx context.Context, name string) *objstore.Upload {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.written[name] = true
	return u.store.Create(ctx, name)
}

// publish uploads the staged files, checks that the store has every file, and writes sumsFile last.
func (u *uploader) publish(ctx context.Context, m *Manifest, sums map[string]string, o *Options) error {
	staged := slices.DeleteFunc(slices.Sorted(maps.Keys(sums)), func(name string) bool { return u.written[name] })
	meter := &meter{tell: o.UploadProgress}
	err := forEach(ctx, staged, o.Parallel, func(ctx context.Context, name string) error { return u.uploadFile(ctx, name, meter) })
	if err != nil {
		return err
	}
	objects, err := u.store.List(ctx, "", "", len(u.written)+maxTransient)
	if err != nil {
		return err
	}
	sizes := make(map[string]int64, len(objects))
	var obsolete []string // of topics that were deleted meanwhile
	for _, o := range objects {
		switch sizes[o.Key] = o.Size; {
		case !u.written[o.Key] && !transient(o.Key):
			return fmt.Errorf("%s: %w: another program has written %q; use a new prefix for each backup", u.store, ErrNotEmpty, o.Key)
		case u.written[o.Key] && sums[o.Key] == "":
			obsolete = append(obsolete, o.Key)
		}
	}
	if sizes[manifestFile] == 0 || slices.ContainsFunc(m.Logs, func(l Log) bool {
		return sizes[l.file()] != l.Bytes || sizes[l.stateFile()] != l.StateBytes
	}) {
		return fmt.Errorf("%s %w", u.store, errNotListed)
	}
	if err := forEach(ctx, obsolete, parallelDeletes, u.store.Delete); err != nil {
		return err
	}
	return u.seal(ctx, formatSums(sums))
}

// seal writes sumsFile. The backup is kept unless the store has rejected that and lacks the file.
func (u *uploader) seal(ctx context.Context, sums []byte) error {
	u.written[sumsFile] = true
	err := u.store.Put(ctx, sumsFile, sums)
	rejected := err != nil && ctx.Err() == nil && !errors.Is(err, objstore.ErrUnavailable)
	if err != nil || ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = objstore.CleanupContext(ctx)
		defer cancel()
	}
	found, listErr := u.store.List(ctx, sumsFile, "", 1)
	listed := slices.Contains(found, objstore.Object{Key: sumsFile, Size: int64(len(sums))})
	switch u.sealed = listed || listErr != nil || !rejected; {
	case listed:
		return nil
	case !u.sealed:
		return err
	}
	return fmt.Errorf("%w; the backup may be complete: check it with --verify", cmp.Or(err, listErr, fmt.Errorf("%s %w", u.store, errNotListed)))
}

func (u *uploader) uploadFile(ctx context.Context, name string, meter *meter) error {
	f, err := os.Open(filepath.Join(u.staging, filepath.FromSlash(name)))
	if err != nil {
		return err
	}
	defer f.Close()
	object := u.create(ctx, name)
	defer object.Abort()
	for {
		n, err := io.CopyN(object, f, chunk)
		if meter.add(0, 0, n); err == io.EOF {
			return object.Commit()
		} else if err != nil {
			return err
		}
	}
}

// close removes the staged files and the claim. It also removes the objects of a backup that
// failed, so that the same command can be run again.
func (u *uploader) close(ctx context.Context) error {
	defer u.store.Close()
	_ = os.RemoveAll(u.staging) // the backup does not depend on it
	remove := func(ctx context.Context, name string) error {
		ctx, cancel := objstore.CleanupContext(ctx)
		defer cancel()
		return u.store.Delete(ctx, name)
	}
	if u.sealed {
		_ = remove(ctx, u.claim) // it is transient
		return nil
	}
	err := forEach(context.WithoutCancel(ctx), slices.Collect(maps.Keys(u.written)), parallelDeletes, remove)
	if err != nil || u.claimed && remove(ctx, u.claim) != nil {
		return fmt.Errorf("%s may have objects of the incomplete backup that could not be deleted: use another prefix for the next attempt", u.store)
	}
	return nil
}

// forEach calls fn for several names at a time, and stops at the first error.
func forEach(ctx context.Context, names []string, parallel int, fn func(context.Context, string) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallel)
	for _, name := range names {
		g.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return fn(ctx, name)
		})
	}
	return g.Wait()
}
