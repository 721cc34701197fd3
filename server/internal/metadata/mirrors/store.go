package mirrors

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// stateKey is written by every change, so its version orders them.
const stateKey = "/state"

// Store reads and changes the catalog on any node. It is safe for concurrent use.
type Store struct {
	meta *metalog.Log
	turn chan struct{} // held during an update, so that this node's updates do not overtake each other

	mu      sync.Mutex
	current *Catalog
	decoded map[string]decoded // by key
}

type decoded struct {
	version uint64
	value   any
}

// NewStore returns a Store.
func NewStore(log *metalog.Log) *Store {
	return &Store{meta: log, turn: make(chan struct{}, 1), current: &Catalog{}}
}

// Load returns the catalog as this node knows it. That is empty during a restore, which adds its entries one by one.
func (s *Store) Load() *Catalog {
	s.mu.Lock()
	defer s.mu.Unlock()
	var version uint64
	var entries []meta.Entry
	s.meta.View(func(img *meta.Image) {
		if _, restoring := img.Entry(spaces.Restore, spaces.RestoreKey); restoring {
			return
		}
		state, _ := img.Entry(spaces.Mirrors, stateKey)
		if version = state.Version; version != s.current.Version {
			entries = img.Entries(spaces.Mirrors)
		}
	})
	if version != s.current.Version {
		s.current = s.decodeAll(version, entries)
	}
	return s.current
}

func (s *Store) decodeAll(version uint64, entries []meta.Entry) *Catalog {
	c := &Catalog{Version: version, Mirrors: map[string]*Mirror{}}
	cache := make(map[string]decoded, len(entries))
	for _, e := range entries { // sorted, so a mirror precedes its topics
		cache[e.Key] = s.decoded[e.Key]
		path := strings.Split(e.Key, "/")
		switch m := c.Mirrors[path[0]]; {
		case e.Key == stateKey:
			c.State = decode[State](cache, e)
		case len(path) == 1:
			c.Mirrors[e.Key] = NewMirror(e.Key, decode[Definition](cache, e))
		case m == nil:
		case len(path) == 2:
			m.Topics[path[1]] = decode[Topic](cache, e)
		default:
			number, _ := strconv.ParseInt(path[2], 10, 32)
			m.Partitions[mirrorspec.SourcePartition{Topic: path[1], Number: int32(number)}] = decode[Partition](cache, e)
		}
	}
	s.decoded = cache
	return c
}

func decode[T any](cache map[string]decoded, e meta.Entry) T {
	if cache[e.Key].version != e.Version {
		cache[e.Key] = decoded{e.Version, mustDecode[T](e)}
	}
	return cache[e.Key].value.(T)
}

// Readable reports whether an entry of either space can be decoded.
func Readable(space, key string, value []byte) bool {
	var into any
	switch slashes := strings.Count(key, "/"); {
	case space == spaces.MirrorProgress && strings.HasSuffix(key, sourceEndSuffix):
		into = new(SourceEnd)
	case space == spaces.MirrorProgress:
		into = new(Progress)
	case key == stateKey:
		into = new(State)
	case key == readonly.StandbyKey:
		into = new(readonly.Standby)
	case slashes == 0:
		into = new(Definition)
	case slashes == 1:
		into = new(Topic)
	default:
		into = new(Partition)
	}
	return json.Unmarshal(value, into) == nil
}

func mustDecode[T any](e meta.Entry) (value T) {
	if json.Unmarshal(e.Value, &value) != nil { // the error is not shown, because it may quote a secret
		panic(fmt.Sprintf("the metadata entry %s %q is corrupt", e.Space, e.Key))
	}
	return value
}

// Update applies change to the latest catalog, and calls it again if another node was faster. An error of change
// leaves the catalog as it is. A very large change is not atomic: partitions are stored first, and definitions last.
func (s *Store) Update(ctx context.Context, change func(*Catalog) error) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return s.meta.Update(ctx, func() error {
		old := s.Load()
		next := &Catalog{State: old.State, Mirrors: map[string]*Mirror{}, edited: map[string]bool{}}
		maps.Copy(next.Mirrors, old.Mirrors)
		if err := change(next); err != nil {
			return err
		}
		changes := diff(old, next)
		if len(changes) == 0 && old.State == next.State {
			return nil
		}
		return s.commit(ctx, old.Version, next.State, changes)
	})
}

func (s *Store) commit(ctx context.Context, version uint64, state State, changes []meta.EntryChange) (err error) {
	for first := true; err == nil && (first || len(changes) > 0); first = false {
		var part []meta.EntryChange
		part, changes = metalog.SplitCommand(changes)
		version, err = s.meta.Commit(ctx, &meta.SetEntries{
			Space: spaces.Mirrors, Changes: append(part, entry(stateKey, state)),
			While: []meta.EntryAt{{Space: spaces.Mirrors, Key: stateKey, Version: version}},
		})
	}
	return err
}

func entry(key string, value any) meta.EntryChange {
	text, _ := json.Marshal(value) // none of the stored types can fail
	return meta.EntryChange{Key: key, Value: text}
}

func diff(old, next *Catalog) (changes []meta.EntryChange) {
	var definitions []meta.EntryChange
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(old.Mirrors)), maps.Keys(next.Mirrors))))) {
		was, is := old.Mirrors[name], next.Mirrors[name]
		switch {
		case was == is:
			continue
		case is == nil:
			is, definitions = &Mirror{}, append(definitions, meta.EntryChange{Key: name})
		case was == nil || !reflect.DeepEqual(was.Definition, is.Definition):
			definitions = append(definitions, entry(name, is.Definition))
		}
		if was == nil {
			was = &Mirror{}
		}
		changes = diffMap(changes, was.Partitions, is.Partitions, func(p mirrorspec.SourcePartition) string { return name + "/" + p.String() })
		changes = diffMap(changes, was.Topics, is.Topics, func(topic string) string { return name + "/" + topic })
	}
	if is := next.standby(); is.Mirror == "" && is != old.standby() {
		definitions = append(definitions, meta.EntryChange{Key: readonly.StandbyKey})
	} else if is != old.standby() {
		definitions = append(definitions, entry(readonly.StandbyKey, is))
	}
	return append(changes, definitions...)
}

// diffMap treats a zero value as a missing one.
func diffMap[K comparable, V any](changes []meta.EntryChange, was, is map[K]V, key func(K) string) []meta.EntryChange {
	for k, v := range is {
		if !reflect.DeepEqual(v, was[k]) && !reflect.ValueOf(v).IsZero() {
			changes = append(changes, entry(key(k), v))
		}
	}
	for k := range was {
		if reflect.ValueOf(is[k]).IsZero() {
			changes = append(changes, meta.EntryChange{Key: key(k)})
		}
	}
	return changes
}

// Size returns the bytes of a definition's entry.
func (d *Definition) Size() int { return len(entry("", d).Value) }
