package objstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/chroniklog/chronik/server/internal/objects/storeurl"
)

// directory is the backend of file URLs. Each object is a file that only its owner can read.
type directory string

// tempPrefix begins the name of a file that is still being written.
const tempPrefix = ".chronik-upload-"

// OpenLocation is Open for a URL or the path of a directory.
func OpenLocation(location string) (*Store, error) {
	if storeurl.IsURL(location) || strings.TrimSpace(location) == "" {
		return Open(location)
	}
	dir, err := filepath.Abs(location)
	if err != nil {
		return nil, err
	}
	return Open((&url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(dir), "/")}).String())
}

func (d directory) path(key string) (string, error) {
	local, err := filepath.Localize(key)
	return filepath.Join(string(d), local), err
}

func (d directory) put(r *request, key string, parts [][]byte) error {
	f, err := d.beginMultipart(r, key)
	if err != nil {
		return err
	}
	for ; err == nil && len(parts) > 0; parts = parts[1:] {
		err = f.addPart(r, parts[0])
	}
	if err == nil {
		err = f.complete(r)
	}
	if err != nil {
		_ = f.abort(r)
	}
	return err
}

func (d directory) get(_ *request, key string, offset, length int64) (io.ReadCloser, int64, error) {
	path, err := d.path(key)
	if err != nil {
		return nil, 0, err
	}
	info, err := os.Lstat(path)
	if err != nil {
		return nil, 0, err
	}
	if !info.Mode().IsRegular() { // opening a pipe would block
		return nil, 0, fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	if _, err := f.Seek(offset, io.SeekStart); err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	if rest := max(info.Size()-offset, 0); length < 0 || length > rest {
		length = rest
	}
	return f, length, nil
}

// list starts over if a file vanishes, because its replacement may be newer than the names that were read.
func (d directory) list(r *request, prefix, after string, limit int) (objects []Object, err error) {
	for attempt, vanished := 0, true; vanished && err == nil && attempt < 10; attempt++ {
		objects, vanished, err = d.listOnce(r, prefix, after, limit)
	}
	return objects, err
}

func (d directory) listOnce(r *request, prefix, after string, limit int) (objects []Object, vanished bool, err error) {
	var walk func(dir string) error
	walk = func(dir string) error {
		keys, err := d.children(dir)
		for _, key := range keys {
			if err != nil || len(objects) == limit {
				break
			}
			r.progress()
			switch isDir := strings.HasSuffix(key, "/"); {
			case r.Err() != nil:
				return r.Err()
			case isDir && strings.HasPrefix(key, prefix) && (key > after || strings.HasPrefix(after, key)):
				err = walk(key)
			case !isDir && strings.HasPrefix(key, prefix) && key > after:
				info, err := os.Lstat(filepath.Join(string(d), key))
				if err == nil {
					objects = append(objects, Object{Key: key, Size: info.Size()})
				} else if !errors.Is(err, fs.ErrNotExist) {
					return err
				}
				vanished = vanished || err != nil
			}
		}
		return err
	}
	err = walk(prefix[:strings.LastIndex(prefix, "/")+1])
	return objects, vanished, err
}

// children returns the keys in a directory. Subdirectories end with a slash, which gives them S3's order.
func (d directory) children(dir string) (keys []string, err error) {
	entries, err := os.ReadDir(filepath.Join(string(d), dir))
	if errors.Is(err, fs.ErrNotExist) || dir != "" && errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	for _, e := range entries {
		if e.Name() == "lost+found" { // at the root of a file system, and readable only by root
			continue
		}
		if e.IsDir() {
			keys = append(keys, dir+e.Name()+"/")
		} else if !strings.HasPrefix(e.Name(), tempPrefix) {
			keys = append(keys, dir+e.Name())
		}
	}
	slices.Sort(keys)
	return keys, err
}

func (d directory) delete(_ *request, key string) error {
	path, err := d.path(key)
	if err == nil {
		err = os.Remove(path)
	}
	if err != nil {
		return err
	}
	dir := filepath.Dir(path)
	for depth := strings.Count(key, "/"); depth > 0 && syscall.Rmdir(dir) == nil; depth-- { // only an empty one
		dir = filepath.Dir(dir)
	}
	return SyncDir(dir)
}

func (d directory) beginMultipart(_ *request, key string) (multipart, error) {
	path, err := d.path(key)
	if err != nil {
		return nil, err
	}
	for attempt := 1; ; attempt++ { // a concurrent delete may remove the directory while it is empty
		var f *os.File
		if err = createDir(filepath.Dir(path)); err == nil {
			f, err = os.CreateTemp(filepath.Dir(path), tempPrefix)
		}
		if err == nil {
			return tempFile{f, path}, nil
		} else if !errors.Is(err, fs.ErrNotExist) || attempt == 10 {
			return nil, err
		}
	}
}

func (directory) close() {}

// tempFile is renamed to path when it is complete. Its methods stop the idle timer, because
// a write cannot be interrupted, and one that failed must not be retried as a timeout.
type tempFile struct {
	file *os.File
	path string
}

func (t tempFile) addPart(r *request, data []byte) error {
	r.idle.Stop()
	if err := r.throttle(len(data)); err != nil {
		return err
	}
	_, err := t.file.Write(data)
	return err
}

func (t tempFile) complete(r *request) error {
	r.idle.Stop()
	if err := errors.Join(t.file.Sync(), t.file.Close()); err != nil {
		return err
	}
	if err := os.Rename(t.file.Name(), t.path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(t.path))
}

func (t tempFile) abort(*request) error {
	_ = t.file.Close() // complete may have closed it
	return os.Remove(t.file.Name())
}

// createDir is os.MkdirAll, but durable.
func createDir(dir string) error {
	parent := filepath.Dir(dir)
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return err
	}
	if err := createDir(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return SyncDir(parent)
}

// SyncDir makes the entries of a directory durable, except on Windows, which cannot sync directories.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
