// Package logstore finds and reads a partition's log objects, whether they are separate objects or members of packs.
//
// The controller moves members to other packs, and merges small objects. It writes the new object before it deletes the old
// ones, but a listing is not atomic. So a caller that finds an object missing must list again before it reports damage.
package logstore

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"sort"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
)

const (
	pageKeys = 1000
	// The memory of a View.
	pageBytes, blockBytes = 4 << 20, 16 << 20
	listedBytes           = 200 // of an object in a page
)

// Store is a cluster's directory in an object store.
type Store interface {
	objstore.Lister
	GetRange(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error)
}

// Scope says what the user of a View will read, in the order of the directories. One request then serves several partitions.
type Scope int

// Each scope includes those before it.
const (
	OnePartition Scope = iota
	Listings           // of many partitions
	Topics             // the objects of whole topics
	Everything
)

// View shares listings and downloads during one task. It sees what was written before its creation, and is safe for concurrent use.
type View struct {
	store   Store
	scope   Scope
	indexes *Indexes
	packs   *cache[struct{}, *packList]
	pages   *cache[string, []objstore.Object] // the first one of a prefix
	blocks  *cache[block, []byte]
}

// NewView makes no request.
func NewView(store Store, indexes *Indexes, scope Scope) *View {
	return &View{
		store: store, scope: scope, indexes: indexes, packs: newCache[struct{}, *packList](0),
		pages: newCache[string, []objstore.Object](pageBytes), blocks: newCache[block, []byte](blockBytes),
	}
}

// Object is a stored copy of a log object.
type Object struct {
	Key      logobject.Key
	Size     int64
	Archived bool
	// Pack, unless it is empty, is the key of the pack that has the object at Position.
	Pack     string
	Position int64
	from, to uint32 // the part of the pack that is downloaded with it
}

// Location names the object in errors.
func (o Object) Location(dir string) string {
	if o.Pack != "" {
		return fmt.Sprintf("%s, which other partitions share, at byte %d", o.Pack, o.Position)
	}
	return dir + o.Key.String()
}

// ParseObject returns false for an object whose name is not a logobject.Key.
func ParseObject(o objstore.Object) (dir string, _ Object, ok bool) {
	dir, name := path.Split(o.Key)
	k, ok := logobject.ParseKey(name)
	return dir, Object{Key: k, Size: o.Size, Archived: o.Archived}, ok
}

// Combine sorts a partition's objects by name. Of several copies, the separate one comes first, because a repair has written it.
func Combine(separate, packed []Object) []Object {
	all := slices.Concat(separate, packed)
	slices.SortStableFunc(all, func(a, b Object) int { return a.Key.Compare(b.Key) })
	return all
}

// listSeparate prefers a page that also serves the neighboring partitions.
func (v *View) listSeparate(ctx context.Context, dir string, since time.Time) (objects []Object, _ error) {
	add := func(listed objstore.Object) error {
		if parent, o, ok := ParseObject(listed); ok && parent == dir {
			objects = append(objects, o)
		}
		return nil
	}
	for _, prefix := range v.sharedPrefixes(dir) {
		page, err := v.pages.get(ctx, prefix, since, func() ([]objstore.Object, int, error) {
			page, err := objstore.ListSorted(ctx, v.store, prefix, "", pageKeys)
			return page, len(page) * listedBytes, err
		})
		if err != nil {
			return nil, err
		}
		after := func(key string) int { return sort.Search(len(page), func(i int) bool { return page[i].Key > key }) }
		if end := after(dir + "~"); end < pageKeys {
			for _, listed := range page[after(dir):end] {
				_ = add(listed)
			}
			return objects, nil
		}
	}
	err := objstore.Walk(ctx, v.store, dir, "", add)
	return objects, err
}

// sharedPrefixes select all topics, those whose ids share one digit and two, a hundred partitions, and ten.
func (v *View) sharedPrefixes(dir string) []string {
	prefixes := []string{logobject.Root, dir[:len(logobject.Root)+1], dir[:len(logobject.Root)+2], dir[:len(dir)-3], dir[:len(dir)-2]}
	if _, partition := logobject.SplitDir(dir); v.scope == OnePartition {
		return nil
	} else if partition < 10 { // the topic may have no others
		return prefixes[:3]
	}
	return prefixes
}

func (v *View) readRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	body, err := v.store.GetRange(ctx, key, offset, length)
	if err != nil {
		return nil, err
	}
	return objstore.ReadBody(body, length)
}
