package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/storage/record"
)

// salvageSource replaces the file of each damaged log with its intact batches.
type salvageSource struct {
	source
	ctx context.Context
	// large is held while an object above smallObject is in memory.
	large sync.Mutex

	mu   sync.Mutex
	logs map[string]*damagedLog // by file name
}

// damagedLog is read by one goroutine at a time.
type damagedLog struct {
	log       Log       // as in the manifest
	cause     error     // of the first read
	state     producers // at the offset since
	since     int64
	compacted bool
	// ending has the transactions that an earlier read has found to end after a gap.
	ending map[transactionStart]bool
	// omitted has those for whose marker it has found no room. learned is set when either grows.
	omitted map[transactionStart]unmarked
	learned bool
	gaps    []Gap // of the last read
}

func (s *salvageSource) open(name string) (io.ReadCloser, error) {
	s.mu.Lock()
	d := s.logs[name]
	s.mu.Unlock()
	if d == nil {
		f, err := s.source.open(name)
		if errors.Is(err, fs.ErrNotExist) && strings.HasPrefix(name, logsDir) {
			err = fmt.Errorf("%w: %s is missing", ErrCorrupt, name)
		}
		return f, err
	}
	return pipeFrom(s.ctx, func(ctx context.Context, out io.Writer) (err error) {
		w := newGapWriter(out, d)
		if point, ok := s.source.(*pointSource); ok {
			err = s.copyPoint(ctx, w, point)
		} else {
			err = salvageFile(s.source, w)
		}
		if err != nil {
			return err
		}
		return w.finish()
	}), nil
}

// salvage follows a failed verification of a log's batches, and changes l to describe the intact ones.
func (b *reader) salvage(ctx context.Context, l *Log, state []byte, cause error) (_ []Gap, err error) {
	d := &damagedLog{
		log: *l, cause: cause, compacted: compacted(b.m.topicOf(l).Configs),
		ending: map[transactionStart]bool{}, omitted: map[transactionStart]unmarked{}, learned: true,
	}
	if l.TopicID == b.m.queueStateID() || l.TopicID == b.m.idsTopicID() { // their records depend on each other
		*l = Log{TopicID: l.TopicID, Partition: l.Partition}
		return []Gap{{Reason: reasonOf(cause) + ", so queues may deliver records again, or retried transactions may be applied twice; this needs --allow-gaps"}}, nil
	}
	d.state, d.since, _ = producersOf(state) // the restore reports a state that it cannot decode
	b.salvaged.mu.Lock()
	b.salvaged.logs[l.file()] = d
	b.salvaged.mu.Unlock()
	for d.learned {
		d.learned = false
		b.forget(l.file())
		err = b.measure(ctx, l, &meter{})
	}
	return d.gaps, err
}

func (s *salvageSource) copyPoint(ctx context.Context, w *gapWriter, point *pointSource) error {
	name := w.log.file()
	if dir := point.dirs[name]; dir != "" {
		objects := objectSalvage{log: point.point.Logs[dir], large: &s.large, w: w}
		if err := point.followMerges(ctx, dir, func(log *logstore.Log, final bool) error { return objects.copy(ctx, log, final) }); err != nil {
			return err
		}
	}
	if w.log.Bytes == 0 {
		return nil
	}
	// The file's checksum is known only at its end.
	files := &pointSource{ctx: ctx, store: point.store, point: point.point}
	err := eachBatch(files, name, io.Discard, func([]byte, record.Header) error { return nil })
	if lost(err) {
		w.lose(w.log.End, fmt.Errorf("%w, but an earlier point may be intact", err))
		return nil
	} else if err != nil {
		return err
	}
	return eachBatch(files, name, io.Discard, func(batch []byte, h record.Header) error { return w.add(batch, &h, nil) })
}

// objectSalvage copies the blocks of a log's objects whose checksums match.
type objectSalvage struct {
	log   restorepoint.Log
	large *sync.Mutex
	w     *gapWriter

	listing    *logobject.Listing
	stored     *logstore.Log
	final      bool  // an object that has vanished is lost, and not merged
	copied     int64 // the end of the last part
	linkedFrom int64 // the end of the last missing object
}

// salvagedObject has no damage if it is whole.
type salvagedObject struct {
	runs   []logobject.Run
	damage error
}

func (s *objectSalvage) copy(ctx context.Context, stored *logstore.Log, final bool) error {
	s.stored, s.final = stored, final
	s.listing = logobject.NewListing(stored.Keys) // the name of a truncated object still links its neighbors
	s.linkedFrom = s.listing.First(s.log.Head)
	for parts := range slices.Chunk(slices.DeleteFunc(partsOf(s.listing, s.log), func(p logobject.Part) bool { return p.Next <= s.copied }), prefetchObjects) {
		var g errgroup.Group
		objects := make([]*salvagedObject, len(parts))
		for i, part := range parts {
			if part.Missing {
				objects[i] = &salvagedObject{damage: errMissingIn(stored.Where(), part.Key)}
			} else if stored.Sizes[part.Key] <= smallObject {
				g.Go(func() (err error) {
					objects[i], err = s.read(ctx, part.Key)
					return err
				})
			}
		}
		err := g.Wait()
		for i := 0; err == nil && i < len(parts); i++ {
			err = s.copyPart(ctx, parts[i].Key, objects[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func errMissingIn(dir string, k logobject.Key) error {
	return fmt.Errorf("the object with offsets %d to %d is missing or truncated in %s", k.First, k.Next-1, dir)
}

func (s *objectSalvage) read(ctx context.Context, k logobject.Key) (o *salvagedObject, err error) {
	content, err := s.stored.Reread(ctx, k)
	if lost(err) && (s.final || !errors.Is(err, fs.ErrNotExist)) {
		return &salvagedObject{damage: err}, nil
	}
	runs, whole := logobject.Salvage(content, s.stored.Dir, k)
	if whole {
		return &salvagedObject{runs: runs}, nil
	}
	return &salvagedObject{runs, fmt.Errorf("the object with offsets %d to %d is damaged or truncated: %s", k.First, k.Next-1, s.stored.Location(k))}, err
}

// copyPart downloads the object if o is nil.
func (s *objectSalvage) copyPart(ctx context.Context, k logobject.Key, o *salvagedObject) (err error) {
	if o == nil {
		s.large.Lock()
		defer s.large.Unlock()
		if o, err = s.read(ctx, k); err != nil {
			return err
		}
	}
	if o.damage != nil {
		for _, other := range s.listing.Substitutes(k) {
			substitute, err := s.read(ctx, other)
			if err != nil {
				return err
			}
			o.runs = append(o.runs, substitute.runs...)
		}
		slices.SortStableFunc(o.runs, func(a, b logobject.Run) int { return cmp.Compare(a.First, b.First) })
	}
	unproven := k.Next < s.linkedFrom && (s.log.Identity == nil || k.Next > s.log.SumsTo)
	for _, run := range o.runs {
		s.w.lose(min(run.First, s.log.Boundary), o.damage)
		for rest := run.Batches; len(rest) > 0; {
			var batch []byte
			if batch, rest, err = record.Split(rest); err != nil {
				return err
			}
			h, err := record.ParseHeader(batch)
			if err == nil && h.BaseOffset < s.log.Boundary {
				if unproven && (s.w.compacted || h.CompactionGaps() || h.BaseOffset > s.w.next) {
					s.w.doubt(max(k.First, s.log.Start), min(k.Next, s.log.Boundary),
						"the objects before a missing one may be from another copy of the log, which lacks records or has outdated ones")
				}
				batch = logobject.ClipGap(batch, &h, s.w.next, s.log.Boundary)
				err = s.w.add(batch, &h, run.Footer)
			}
			if err != nil {
				return err
			}
		}
		s.w.skip(min(run.Next, s.log.Boundary))
	}
	s.w.lose(min(k.Next, s.log.Boundary), o.damage)
	s.copied = k.Next
	return nil
}
