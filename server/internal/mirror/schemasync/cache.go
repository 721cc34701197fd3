package schemasync

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/mirror/schemacopy"
	"github.com/chroniklog/chronik/server/schema"
)

const (
	// sweptPerRound is how many subjects a round reads again without a sign of a change.
	sweptPerRound = 10
	// These limit what a source can make the controller hold.
	maxSubjects   = 100_000
	maxCacheBytes = 256 << 20
	// versionBytes is the memory of a version without its texts.
	versionBytes = 200
)

// cache follows a source. The API has no change feed, so each round looks for new ids and subjects, which records
// depend on. Other changes are found by reading a few subjects per round, in turn.
type cache struct {
	conn *connection

	head     schemacopy.Snapshot // without subjects
	subjects map[string]schemacopy.Subject
	bytes    int
	// stale has the subjects to read. It outlasts a failed round, so that a large source is read over several.
	stale map[string]bool
	// unreadable has the subjects that the source lists, but does not serve.
	unreadable map[string]bool
	swept      string // the last subject that had its turn
	ids        idSearch
	// revision increases with each change.
	revision uint64
}

func newCache(conn *connection) *cache {
	return &cache{conn: conn, subjects: map[string]schemacopy.Subject{}, stale: map[string]bool{}, unreadable: map[string]bool{}}
}

// refresh brings the cache up to date. With sweep, it also reads the subjects whose turn it is.
func (c *cache) refresh(ctx context.Context, sweep bool) error {
	c.conn.received.Store(0)
	// Ids come first, so that the subjects of each one that is found are in the list.
	if err := c.findNewIDs(ctx); err != nil {
		return err
	}
	names, err := c.list(ctx)
	if err != nil {
		return err
	}
	if c.ids.started && sweep {
		c.sweep(names)
	}
	done := map[string]bool{}
	for range schema.MaxReferenceDepth + 1 {
		maps.DeleteFunc(c.stale, func(name string, _ bool) bool {
			_, listed := slices.BinarySearch(names, name)
			return done[name] || !listed
		})
		batch := slices.Sorted(maps.Keys(c.stale))
		if err := c.read(ctx, batch); err != nil {
			return err
		}
		for _, name := range batch {
			done[name] = true
			c.markMissingReferences(name)
		}
	}
	return c.settleIDs(ctx)
}

// list reads the global settings and the names of the subjects, and marks those that are new, deleted or revived.
func (c *cache) list(ctx context.Context) ([]string, error) {
	head, names, err := c.conn.List(ctx)
	if err != nil {
		return nil, err
	}
	live, err := c.conn.Registry.Subjects(ctx, "", false)
	if err != nil {
		return nil, fmt.Errorf("list subjects: %w", err)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == schemacopy.PlaceholderSubject || name == schema.Global })
	if len(names) > maxSubjects {
		return nil, fmt.Errorf("it has %d subjects; the limit is %d", len(names), maxSubjects)
	}
	if !reflect.DeepEqual(*head, c.head) {
		c.head = *head
		c.revision++
	}
	for _, name := range slices.Concat(slices.Collect(maps.Keys(c.subjects)), slices.Collect(maps.Keys(c.unreadable))) {
		if _, listed := slices.BinarySearch(names, name); !listed {
			c.forget(name)
		}
	}
	for _, name := range names {
		s, known := c.subjects[name]
		_, isLive := slices.BinarySearch(live, name)
		if !known || isLive != slices.ContainsFunc(s.Versions, func(v client.SchemaVersion) bool { return !v.Deleted }) {
			c.stale[name] = true
		}
	}
	return names, nil
}

func (c *cache) sweep(names []string) {
	next, found := slices.BinarySearch(names, c.swept)
	if found {
		next++
	}
	for i := range min(sweptPerRound, len(names)) {
		c.swept = names[(next+i)%len(names)]
		c.stale[c.swept] = true
	}
}

// markMissingReferences finds a referenced version that has an old id, and thus gave no other sign.
func (c *cache) markMissingReferences(name string) {
	for _, v := range c.subjects[name].Versions {
		for _, ref := range v.References {
			if subject := schemacopy.Unqualified(ref.Subject); ref.Version != client.LatestVersion && !c.has(subject, ref.Version) {
				c.stale[subject] = true
			}
		}
	}
}

func (c *cache) has(subject string, number int32) bool {
	_, found := slices.BinarySearchFunc(c.subjects[subject].Versions, number, func(v client.SchemaVersion, n int32) int {
		return int(v.Version) - int(n)
	})
	return found
}

func (c *cache) read(ctx context.Context, names []string) error {
	var mu sync.Mutex // guards c
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(schemacopy.SubjectsAtOnce)
	for _, name := range names {
		readers.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			mu.Lock()
			known := c.subjects[name].Versions
			mu.Unlock()
			s, err := c.conn.Subject(ctx, name, known)
			mu.Lock()
			defer mu.Unlock()
			if client.IsStatus(err, http.StatusNotFound) { // usually deleted just now; the next round tries again if it is listed
				c.forget(name)
				c.unreadable[name] = true
				return nil
			}
			if err != nil {
				return err
			}
			return c.put(s)
		})
	}
	return readers.Wait()
}

func (c *cache) put(s schemacopy.Subject) error {
	if old := c.subjects[s.Name]; !reflect.DeepEqual(old, s) {
		if c.bytes-sizeOf(old)+sizeOf(s) > maxCacheBytes {
			return fmt.Errorf("its schemas exceed %d MiB", maxCacheBytes>>20)
		}
		c.forget(s.Name)
		c.subjects[s.Name], c.bytes = s, c.bytes+sizeOf(s)
		c.revision++
	}
	delete(c.stale, s.Name)
	return nil
}

func (c *cache) forget(name string) {
	if s, ok := c.subjects[name]; ok {
		c.bytes -= sizeOf(s)
		c.revision++
	}
	delete(c.subjects, name)
	delete(c.unreadable, name)
}

func sizeOf(s schemacopy.Subject) (size int) {
	for name, value := range s.Config.Other {
		size += len(name) + len(value)
	}
	for _, v := range s.Versions {
		size += versionBytes + len(v.GUID) + len(v.Type) + len(v.Text) + len(v.Metadata) + len(v.RuleSet)
		for _, ref := range v.References {
			size += versionBytes + len(ref.Name) + len(ref.Subject)
		}
	}
	return size
}

// snapshot shares its versions with the cache.
func (c *cache) snapshot() *schemacopy.Snapshot {
	s := c.head
	for _, name := range slices.Sorted(maps.Keys(c.subjects)) {
		s.Subjects = append(s.Subjects, c.subjects[name])
	}
	if len(c.ids.unlisted) > 0 {
		s.Subjects = append(s.Subjects, schemacopy.Subject{
			Settings: schemacopy.Settings{Name: schemacopy.UnlistedSubject}, Versions: c.ids.unlisted,
		})
	}
	return &s
}
