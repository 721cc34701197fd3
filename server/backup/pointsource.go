package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/storage/record"
)

// A slow partition has many small objects, so several are downloaded at a time.
const (
	prefetchObjects = 16
	smallObject     = 512 << 10
)

// pointSource presents a restore point as the files of a full backup. A reader returns io.EOF
// only if everything matched its checksum.
type pointSource struct {
	ctx   context.Context
	store *objstore.Store
	point *restorepoint.Point
	dirs  map[string]string // of the objects that precede a log's file; without it, only that file is read
	from  int64             // objects that end before this offset were read by an earlier attempt
	ahead *readAhead        // nil unless the files are read one at a time
}

// readAhead is a range of the data object. It never extends beyond end.
type readAhead struct {
	position, end int64
	data          []byte
}

// include makes a log's file begin with its objects.
func (s *pointSource) include(l *Log) error {
	objects, ok := s.point.Logs[l.objectDir()]
	if !ok || objects.Start != l.Start || objects.Boundary > l.End {
		return badManifest("it does not match the restore point")
	}
	if objects.Boundary > objects.Start && s.dirs != nil {
		s.dirs[l.file()] = l.objectDir()
	}
	return nil
}

func (s *pointSource) String() string {
	return fmt.Sprintf("%s, restore point %s", s.store, s.point.Time.Format(restorepoint.TimeLayout))
}

func (s *pointSource) close() { s.store.Close() }

func (s *pointSource) list(int) ([]string, error) {
	return slices.Collect(maps.Keys(s.point.Files)), nil
}

func (s *pointSource) open(name string) (io.ReadCloser, error) {
	_, stored := s.point.Files[name]
	if !stored && s.dirs[name] == "" {
		return nil, fmt.Errorf("%w: the restore point lacks %s", ErrCorrupt, name)
	}
	return pipeFrom(s.ctx, func(ctx context.Context, w io.Writer) (err error) {
		if dir := s.dirs[name]; dir != "" {
			err = s.copyObjects(ctx, w, dir)
		}
		if err == nil && stored {
			err = s.copyFile(ctx, w, name)
		}
		return err
	}), nil
}

// pipeFrom returns a file with what write produces.
func pipeFrom(ctx context.Context, write func(context.Context, io.Writer) error) io.ReadCloser {
	ctx, cancel := context.WithCancel(ctx)
	r, pipe := io.Pipe()
	f := &pipedFile{PipeReader: r, cancel: cancel}
	f.writer.Go(func() error {
		w := bufio.NewWriterSize(pipe, 64<<10)
		err := write(ctx, w)
		if err == nil {
			err = w.Flush()
		}
		return pipe.CloseWithError(err)
	})
	return f
}

type pipedFile struct {
	*io.PipeReader
	cancel context.CancelFunc
	writer errgroup.Group
}

func (f *pipedFile) Close() error {
	f.cancel()
	return errors.Join(f.PipeReader.Close(), f.writer.Wait())
}

// storeReader keeps the error of a download, which says nothing about the object's content.
type storeReader struct {
	io.Reader
	err error
}

func (r *storeReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

func (s *pointSource) download(ctx context.Context, file restorepoint.File) (io.ReadCloser, error) {
	a, end := s.ahead, file.Position+file.Size
	if a == nil || file.Size > readAheadBytes || end > a.end {
		return s.store.GetRange(ctx, s.point.DataKey(), file.Position, file.Size)
	}
	if file.Position < a.position || end > a.position+int64(len(a.data)) {
		data, err := s.store.ReadRange(ctx, s.point.DataKey(), file.Position, min(readAheadBytes, a.end-file.Position))
		if err != nil {
			return nil, err
		}
		a.position, a.data = file.Position, data
	}
	return io.NopCloser(bytes.NewReader(a.data[file.Position-a.position : end-a.position])), nil
}

func (s *pointSource) copyFile(ctx context.Context, w io.Writer, name string) error {
	file, key := s.point.Files[name], s.point.DataKey()
	body, err := s.download(ctx, file)
	if err != nil {
		if listed, listErr := s.store.List(ctx, key, "", 1); listErr == nil && (len(listed) == 0 || listed[0].Size < file.Position+file.Size) {
			return fmt.Errorf("%w: %s is missing or truncated", ErrCorrupt, key)
		}
		return err
	}
	defer body.Close()
	download, sum := &storeReader{Reader: body}, sha256.New()
	content, err := gzip.NewReader(download)
	if err == nil {
		_, err = io.Copy(io.MultiWriter(w, sum), content)
	}
	if err != nil || fmt.Sprintf("%x", sum.Sum(nil)) != file.SHA256 {
		return cmp.Or(download.err, fmt.Errorf("%w: %s in %s does not match its checksum", ErrCorrupt, name, key))
	}
	return nil
}

// resolve lists the objects that the point needs from a directory.
func (s *pointSource) resolve(ctx context.Context, dir string) (chain []logobject.Key, sizes map[logobject.Key]int64, err error) {
	log := s.point.Logs[dir]
	if log.Empty() {
		return nil, nil, nil
	}
	keys, sizes, err := restorepoint.ListLog(ctx, s.store, dir)
	if err != nil {
		return nil, nil, err
	}
	if chain, err = logobject.NewListing(keys).Resolve(log.Ref); err != nil {
		return nil, nil, fmt.Errorf("%w: %w in %s", ErrCorrupt, err, dir)
	}
	return slices.DeleteFunc(chain, func(k logobject.Key) bool { return k.First >= log.Boundary || k.Next < min(s.from, log.Boundary) }), sizes, nil
}

// partsOf is resolve for a log that may have gaps.
func partsOf(listing *logobject.Listing, log restorepoint.Log) []logobject.Part {
	parts := slices.Collect(listing.PartsIn(log.Ref, *cmp.Or(log.Identity, &logobject.Identity{})))
	slices.Reverse(parts)
	return slices.DeleteFunc(parts, func(p logobject.Part) bool { return p.First >= log.Boundary })
}

func (s *pointSource) copyObjects(ctx context.Context, w io.Writer, dir string) error {
	chain, sizes, err := s.resolve(ctx, dir)
	if err != nil {
		return err
	}
	for keys := range slices.Chunk(chain, prefetchObjects) {
		var g errgroup.Group
		content := make([][]byte, len(keys))
		for i, k := range keys {
			if sizes[k] <= smallObject {
				g.Go(func() (err error) {
					content[i], err = s.store.ReadRange(ctx, dir+k.String(), 0, sizes[k])
					return objectError(k, err)
				})
			}
		}
		err := g.Wait()
		for i := 0; err == nil && i < len(keys); i++ {
			err = objectError(keys[i], s.copyObject(ctx, w, dir, keys[i], content[i]))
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
func (s *pointSource) copyObject(ctx context.Context, w io.Writer, dir string, k logobject.Key, content []byte) error {
	download, log := &storeReader{Reader: bytes.NewReader(content)}, s.point.Logs[dir]
	if content == nil {
		body, err := s.store.Get(ctx, dir+k.String())
		if err != nil {
			return err
		}
		defer body.Close()
		download.Reader = body
	}
	err := logobject.Scan(download, k, func(batch []byte, h *record.Header) (err error) {
		if h.NextOffset() > log.Start && h.BaseOffset < log.Boundary {
			_, err = w.Write(batch)
		}
		return err
	})
	if err != nil {
		return cmp.Or(download.err, fmt.Errorf("%w: the object with offsets %d to %d is damaged: %s%s: %v", ErrCorrupt, k.First, k.Next-1, dir, k, err))
	}
	return nil
}
