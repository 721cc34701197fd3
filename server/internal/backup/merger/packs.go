package merger

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"math"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
	"github.com/chroniklog/chronik/storage/record"
)

type member struct {
	pack    string
	dir     string
	key     logobject.Key
	content []byte
}

func (o member) damaged() bool {
	_, whole := logobject.Salvage(o.content, o.dir, o.key)
	return !whole
}

// Unused returns the objects of a directory that are not copied.
type Unused func(dir string) (map[logobject.Key]bool, error)

// Rewrite copies members into packs of a level. unused may be nil. It does not replace a pack that is unreadable or has a damaged
// member, so that an operator can still bring back an intact version.
func (m *Merger) Rewrite(ctx context.Context, packs []pack.Info, level uint8, unused Unused) (replaced, written []pack.Info, _ error) {
	read, failures := make([][]member, len(packs)), make([]error, len(packs))
	var g errgroup.Group
	g.SetLimit(parallelReads)
	for i, p := range packs {
		g.Go(func() error {
			read[i], failures[i] = m.readPack(ctx, p)
			return failures[i]
		})
	}
	if err := g.Wait(); errors.Is(err, objstore.ErrUnavailable) && !slices.Contains(failures, nil) || ctx.Err() != nil {
		return nil, nil, cmp.Or(err, ctx.Err())
	}
	members, damaged, err := m.selectMembers(ctx, slices.Concat(read...), unused)
	if err != nil {
		return nil, nil, err
	}
	name := pack.Name{Level: level, Time: math.MaxInt64}
	for i, p := range packs {
		if len(read[i]) > 0 && !damaged[p.Key] {
			replaced, name.Generation, name.Time = append(replaced, p), max(name.Generation, p.Generation+1), min(name.Time, p.Time)
		}
	}
	written, err = m.writePacks(ctx, name, members)
	if err == nil {
		return replaced, written, nil
	}
	ctx, cancel := objstore.CleanupContext(ctx)
	defer cancel()
	for _, p := range written {
		_ = m.Store.Delete(ctx, p.Key) // otherwise a later merge removes the duplicates
	}
	return nil, nil, err
}

// writePacks also returns the pack whose write has failed.
func (m *Merger) writePacks(ctx context.Context, name pack.Name, members []member) (written []pack.Info, err error) {
	for len(members) > 0 && err == nil {
		var b pack.Builder
		for len(members) > 0 && (b.Len() == 0 || b.Len() < pack.MaxMembers && b.Size()+int64(len(members[0].content)) <= int64(m.Limit)) {
			b.Add(members[0].dir, members[0].key, members[0].content)
			members = members[1:]
		}
		name.Random = rand.Text()
		finished, parts := b.Finish(name)
		content := bytes.Join(parts, nil)
		written = append(written, pack.Info{Name: finished, Key: finished.String(), Size: int64(len(content))})
		err = m.put(ctx, finished.String(), content)
	}
	return written, err
}

// selectMembers returns one copy of each used object, in order, except from the packs in which one is damaged.
func (m *Merger) selectMembers(ctx context.Context, all []member, unused Unused) (selected []member, damaged map[string]bool, err error) {
	compare := func(a, b member) int { return cmp.Or(strings.Compare(a.dir, b.dir), a.key.Compare(b.key)) }
	slices.SortFunc(all, compare)
	var omitted map[logobject.Key]bool
	damaged = map[string]bool{}
	for i, o := range all {
		if unused != nil && (i == 0 || all[i-1].dir != o.dir) {
			omitted, err = unused(o.dir)
			if err != nil {
				return nil, nil, err
			}
		}
		switch {
		case omitted[o.key] || damaged[o.pack]:
		case !o.damaged():
			selected = append(selected, o)
		case !m.repaired(ctx, o):
			m.Suspect(o.dir, o.key)
			damaged[o.pack] = true
		}
	}
	selected = slices.DeleteFunc(selected, func(o member) bool { return damaged[o.pack] })
	return slices.CompactFunc(selected, func(a, b member) bool { return compare(a, b) == 0 }), damaged, nil
}

// Intact reports whether all members of some packs can be read.
func (m *Merger) Intact(ctx context.Context, packs []pack.Info) bool {
	return !slices.ContainsFunc(packs, func(p pack.Info) bool {
		members, _ := m.readPack(ctx, p)
		return len(members) == 0 || slices.ContainsFunc(members, member.damaged)
	})
}

// repaired reports whether a member also exists as an intact separate object.
func (m *Merger) repaired(ctx context.Context, o member) bool {
	body, err := m.Store.Get(ctx, o.dir+o.key.String())
	if err != nil {
		return false
	}
	defer body.Close()
	return logobject.Scan(body, o.key, func([]byte, *record.Header) error { return nil }) == nil
}

// readPack returns nothing for a pack that is missing or archived, or has no intact index.
func (m *Merger) readPack(ctx context.Context, p pack.Info) (members []member, _ error) {
	if p.Size < int64(p.IndexBytes) {
		return nil, nil
	}
	data, err := m.Store.ReadRange(ctx, p.Key, 0, p.Size)
	if objstore.Lost(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	index, err := pack.ParseIndex(p.Name, data[:p.IndexBytes])
	if err != nil {
		index, _ = pack.ParseIndex(p.Name, data[p.Size-int64(p.IndexBytes):])
	}
	for _, section := range index {
		for _, at := range section.Members {
			members = append(members, member{p.Key, section.Dir, at.Key, data[min(int64(at.Position), p.Size):min(int64(at.End()), p.Size)]})
		}
	}
	return members, nil
}
