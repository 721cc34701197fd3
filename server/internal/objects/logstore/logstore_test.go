package logstore

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
)

type memory struct {
	objects            map[string][]byte
	keys               []string
	lists, gets, bytes atomic.Int64
}

func (*memory) String() string { return "memory" }

func (m *memory) List(_ context.Context, prefix, after string, limit int) (list []objstore.Object, _ error) {
	for _, key := range m.keys {
		if strings.HasPrefix(key, prefix) && key > after && len(list) < limit {
			list = append(list, objstore.Object{Key: key, Size: int64(len(m.objects[key]))})
		}
	}
	m.lists.Add(1)
	return list, nil
}

func (m *memory) GetRange(_ context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	m.gets.Add(1)
	m.bytes.Add(length)
	return io.NopCloser(bytes.NewReader(m.objects[key][offset : offset+length])), nil
}

func TestPartitionsShareRequests(t *testing.T) {
	const partitions, separate, packs, size = 600, 9, 3, 1000
	dir := func(p int) string {
		return logobject.Dir(fmt.Sprintf("%08d-0000-0000-0000-000000000000", p/300), int32(p%300))
	}
	key := func(i int) logobject.Key {
		return logobject.Key{First: int64(i), Link: logobject.Link{Next: int64(i + 1)}}
	}
	content := func(p, i int) []byte { return fmt.Appendf(nil, "%*d", size, 100*p+i) }
	objects := map[string][]byte{}
	for i := range packs + separate {
		var b pack.Builder
		for p := range partitions {
			if i < packs {
				b.Add(dir(p), key(i), content(p, i))
			} else {
				objects[dir(p)+key(i).String()] = nil
			}
		}
		if i < packs {
			name, parts := b.Finish(pack.Name{Random: fmt.Sprint(i)})
			objects[name.String()] = bytes.Join(parts, nil)
		}
	}
	for scope, want := range map[Scope]struct{ partitions, lists, gets int64 }{
		OnePartition: {1, 2, 2 * packs}, Topics: {300, 6, 2 * packs}, Everything: {600, 19, 2 * packs},
	} {
		m := &memory{objects: objects, keys: slices.Sorted(maps.Keys(objects))}
		view := NewView(m, NewIndexes(), scope)
		for p := range int(want.partitions) {
			log, err := view.List(t.Context(), dir(p), time.Time{})
			if err != nil || len(log.Keys) != packs+separate {
				t.Fatal(scope, p, log, err)
			}
			for i := range packs {
				if got, err := log.Read(t.Context(), key(i)); !bytes.Equal(got, content(p, i)) {
					t.Fatal(scope, p, i, err)
				}
			}
		}
		if m.lists.Load() > want.lists || m.gets.Load() > want.gets || m.bytes.Load() > (want.partitions+4)*packs*size {
			t.Errorf("scope %d: %d listings, and %d bytes in %d requests", scope, m.lists.Load(), m.bytes.Load(), m.gets.Load())
		}
	}
}

func TestCacheKeepsItsLimit(t *testing.T) {
	c, loads := newCache[int, int](3*entryBytes), ""
	for _, key := range []int{1, 2, 3, 1, 4, 1, 2} {
		if got, _ := c.get(t.Context(), key, time.Time{}, func() (int, int, error) { loads += fmt.Sprint(key); return key, 0, nil }); got != key {
			t.Error(key, got)
		}
	}
	if loads != "12342" || len(c.entries) != 3 {
		t.Error(loads, len(c.entries))
	}
}
