package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/storeurl"
)

// source has the files of a backup. Its String has no URL parameters.
type source interface {
	fmt.Stringer
	// open returns an error that matches fs.ErrNotExist for a missing file.
	open(name string) (io.ReadCloser, error)
	// list returns the names of the files. It may stop after limit names.
	list(limit int) ([]string, error)
	close()
}

// openSource opens a directory or the URL of an object store. ctx applies to all reads.
func openSource(ctx context.Context, location string) (source, error) {
	if storeurl.IsURL(location) {
		store, err := objstore.Open(location)
		return storeSource{ctx, store}, err
	}
	root, err := os.OpenRoot(location)
	return dirSource{root}, err
}

type dirSource struct{ root *os.Root }

func (d dirSource) String() string { return d.root.Name() }

func (d dirSource) close() { d.root.Close() }

// open accepts only regular files: a pipe would block, and a device may never end.
func (d dirSource) open(name string) (io.ReadCloser, error) {
	info, err := d.root.Lstat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%w: %s is not a regular file", ErrCorrupt, name)
	}
	return d.root.Open(name)
}

// list includes logsDir itself. A backup without records lacks it if it was downloaded from a bucket.
func (d dirSource) list(int) (names []string, err error) {
	for _, dir := range []string{".", logsDir} {
		entries, err := fs.ReadDir(d.root.FS(), dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, e := range entries {
			name := path.Join(dir, e.Name())
			if ext := path.Ext(name); !e.IsDir() || name == logsDir || ext == ".log" || ext == ".state" { // other directories may be other backups
				names = append(names, name)
			}
		}
	}
	return names, nil
}

type storeSource struct {
	ctx   context.Context
	store *objstore.Store
}

func (s storeSource) String() string { return s.store.String() }

func (s storeSource) close() { s.store.Close() }

func (s storeSource) open(name string) (io.ReadCloser, error) { return s.store.Get(s.ctx, name) }

// list omits what else is below the prefix, which may be other backups.
func (s storeSource) list(limit int) (names []string, err error) {
	for _, prefix := range []string{logsDir + "/", manifestFile, claimPrefix} {
		for after := ""; len(names) < limit; {
			objects, err := s.store.List(s.ctx, prefix, after, limit)
			if err != nil {
				return nil, err
			}
			for _, o := range objects {
				if !strings.Contains(strings.TrimPrefix(o.Key, prefix), "/") {
					names = append(names, o.Key)
				}
			}
			if len(objects) < limit || objects[limit-1].Key <= after { // the store may ignore start-after
				break
			}
			after = objects[limit-1].Key
		}
	}
	return names, nil
}

// readSmall reads a whole file of at most maxManifest bytes.
func readSmall(src source, name string) ([]byte, error) {
	f, err := src.open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxManifest+1))
	if err == nil && len(text) > maxManifest {
		err = fmt.Errorf("%w: %s has more than %d bytes", ErrCorrupt, name, maxManifest)
	}
	return text, err
}
