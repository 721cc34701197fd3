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
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

// pointSource presents a restore point as the files of a full backup. A reader returns io.EOF
// only if everything matched its checksum.
type pointSource struct {
	ctx   context.Context
	store *objstore.Store
	point *restorepoint.Point
	view  *logstore.View    // needed only with dirs
	dirs  map[string]string // of the objects that precede a log's file; without it, only that file is read
	from  int64             // objects that end before this offset were read by an earlier attempt
	ahead *readAhead        // nil unless the files are read one at a time
}

func newPointSource(ctx context.Context, store *objstore.Store, p *restorepoint.Point) *pointSource {
	return &pointSource{ctx: ctx, store: store, point: p, dirs: map[string]string{}, view: logstore.NewView(store, logstore.NewIndexes(), logstore.Topics)}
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
