package merger

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
)

const (
	// A merge is worth its requests if it replaces minWeight packed objects, or fewer separate ones.
	minWeight, separateWeight = 64, 16
	// growth keeps an object from being copied for every few bytes that follow it.
	growth = 3
	// maxSources limits the requests of one merge.
	maxSources = 1024
)

// Needs says which parts of a partition's objects must remain.
type Needs struct {
	Refs []logobject.Ref
	// Objects must still end at the offsets in Cuts. Those that end above Limit are left alone.
	Cuts  map[int64]bool
	Limit int64
	// OnlyTrims removes deleted records, but merges nothing.
	OnlyTrims bool
}

// logMerge is the merge of one partition.
type logMerge struct {
	*Merger
	log       *logstore.Log
	listing   *logobject.Listing
	onlyTrims bool
	needed    map[logobject.Key]bool
	replaced  func(keys []logobject.Key, writtenBytes int64) error
}

// MergeLog merges a partition's small objects. It calls replaced with the objects that each merge has made unnecessary, and stops if that fails.
func (m *Merger) MergeLog(ctx context.Context, log *logstore.Log, n Needs, replaced func(keys []logobject.Key, writtenBytes int64) error) error {
	l := &logMerge{Merger: m, log: log, listing: log.Whole(), needed: map[logobject.Key]bool{}, onlyTrims: n.OnlyTrims, replaced: replaced}
	stretches := l.listing.Stretches(n.Refs, n.Cuts)
	for _, s := range stretches {
		for _, k := range s.Keys {
			l.needed[k] = true
		}
	}
	for _, s := range stretches {
		s.Keys = slices.DeleteFunc(s.Keys, func(k logobject.Key) bool { return k.Next > n.Limit })
		if err := l.mergeStretch(ctx, s.Keys, s.Start); err != nil {
			return err
		}
	}
	return nil
}

func (l *logMerge) mergeStretch(ctx context.Context, keys []logobject.Key, start int64) error {
	for len(keys) > 0 {
		sources := keys[:l.countSources(keys)]
		keys = keys[len(sources):]
		first := sources[0]
		// An object by itself may have deleted records, or be the result of an interrupted merge.
		if len(sources) > 1 || l.log.Sizes[first] <= pack.MaxLimit && (first.First < start || len(l.unnecessary(sources, first)) > 0) {
			if err := l.merge(ctx, sources, start); err != nil {
				return err
			}
		}
	}
	return nil
}

// countSources returns how many of the first objects should become one.
func (l *logMerge) countSources(keys []logobject.Key) (n int) {
	var size, weight int64
	for _, k := range keys[:min(len(keys), maxSources)] {
		o := l.log.Object(k)
		if o.Size > int64(l.Limit)/(growth+1) || size+o.Size > int64(l.Limit) || o.Archived || l.onlyTrims {
			break
		}
		n, size, weight = n+1, size+o.Size, weight+1
		if o.Pack == "" {
			weight += separateWeight - 1
		}
	}
	first := l.log.Object(keys[0])
	if weight < minWeight && size < int64(l.Limit)/8 || first.Pack == "" && size < (growth+1)*first.Size {
		return 1
	}
	return max(n, 1)
}

// unnecessary spares the objects in which another chain ends or from which it continues.
func (l *logMerge) unnecessary(sources []logobject.Key, merged logobject.Key) []logobject.Key {
	return slices.DeleteFunc(l.listing.Within(sources), func(k logobject.Key) bool {
		return k == merged || l.needed[k] && !slices.Contains(sources, k)
	})
}

func (l *logMerge) merge(ctx context.Context, sources []logobject.Key, start int64) error {
	contents := make([][]byte, len(sources))
	g, reading := errgroup.WithContext(ctx)
	g.SetLimit(parallelReads)
	for i, k := range sources {
		g.Go(func() (err error) {
			contents[i], err = l.log.Read(reading, k)
			if objstore.Lost(err) {
				return nil
			} else if err != nil && reading.Err() == nil {
				l.Suspect(l.log.Dir, k)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return l.write(ctx, sources, contents, start)
}

// write merges the objects before and after an unmergeable one separately.
func (l *logMerge) write(ctx context.Context, sources []logobject.Key, contents [][]byte, start int64) error {
	if len(sources) == 0 {
		return nil
	}
	merged, content, err := logobject.Merge(l.log.Dir, sources, contents, start)
	if l.SkipsSource && len(sources) > 1 {
		merged, content, err = logobject.Merge(l.log.Dir, sources[1:], contents[1:], start)
	}
	if err != nil && len(sources) == 1 {
		l.Suspect(l.log.Dir, merged)
		return nil
	} else if err != nil {
		i := max(slices.Index(sources, merged), 1)
		if err := l.write(ctx, sources[:i], contents[:i], start); err != nil {
			return err
		}
		return l.write(ctx, sources[i:], contents[i:], start)
	}
	if merged == sources[0] {
		content = nil
	} else if err := l.put(ctx, l.log.Dir+merged.String(), content); err != nil {
		return err
	}
	return l.replaced(l.unnecessary(sources, merged), int64(len(content)))
}
