package schemasync

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/mirror/schemacopy"
)

const (
	// probedAbove is how many unused ids in a row end the search in a source that does not report its highest id.
	probedAbove = 5
	// maxNewIDs is how many ids a round looks up. With more, it reads all subjects.
	maxNewIDs = 1000
	// Of the last maxGaps unused ids, each round tries gapsPerRound again, because a source in IMPORT mode may fill them.
	maxGaps, gapsPerRound = 100, 10
)

// idSearch is what a cache knows about the source's ids.
type idSearch struct {
	started  bool  // every subject has been read once
	highest  int32 // that the source is known to have assigned
	searched int32 // the ids up to this one have been looked up
	listed   int32 // any id that a subject has, or 0
	gaps     []int32
	// found has the new ids until their subjects have been read.
	found        []client.SchemaVersion
	unlisted     []client.SchemaVersion // by id
	hidesDeleted bool
}

// findNewIDs marks the subjects of the ids that are new since the last round.
func (c *cache) findNewIDs(ctx context.Context) error {
	ids := &c.ids
	if !ids.started {
		return nil
	}
	reported, err := c.reportedID(ctx)
	if err != nil {
		return err
	}
	ids.highest = max(ids.highest, reported)
	if ids.highest-ids.searched > maxNewIDs {
		c.markAll()
		ids.searched = ids.highest - maxGaps
	}
	for range min(gapsPerRound, len(ids.gaps)) {
		id := ids.gaps[0]
		found, err := c.lookUp(ctx, id)
		if err != nil {
			return err
		}
		if ids.gaps = ids.gaps[1:]; !found {
			ids.gaps = append(ids.gaps, id)
		}
	}
	var above int64
	if reported == 0 {
		above = probedAbove
	}
	first := int64(ids.searched) + 1
	for id := first; id <= min(int64(ids.highest)+above, first+maxNewIDs, math.MaxInt32); id++ {
		found, err := c.lookUp(ctx, int32(id))
		switch {
		case err != nil:
			return err
		case found:
			for unused := ids.searched + 1; unused < int32(id); unused++ {
				ids.addGap(unused)
			}
			ids.searched, ids.highest = int32(id), max(ids.highest, int32(id))
		case id <= int64(ids.highest):
			ids.searched = int32(id)
			ids.addGap(int32(id))
		}
	}
	return nil
}

// reportedID returns the source's highest id, or 0 if it does not report it.
func (c *cache) reportedID(ctx context.Context) (int32, error) {
	if c.ids.listed == 0 {
		return 0, nil
	}
	id, err := c.conn.Registry.MaxID(ctx, c.ids.listed)
	if err != nil && !isHidden(err) {
		return 0, fmt.Errorf("read the highest id: %w", err)
	}
	return max(id, 0), nil
}

func (ids *idSearch) addGap(id int32) {
	ids.gaps = slices.Insert(ids.gaps[:min(len(ids.gaps), maxGaps-1)], 0, id)
}

// lookUp marks the subjects of an id, if it exists.
func (c *cache) lookUp(ctx context.Context, id int32) (found bool, _ error) {
	v, err := c.conn.Registry.SchemaByID(ctx, id)
	if isHidden(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read id %d: %w", id, err)
	}
	var uses []struct{ Subject string }
	if err := c.conn.get(ctx, fmt.Sprintf("/schemas/ids/%d/versions?deleted=true", id), &uses); err != nil && !isHidden(err) {
		return false, fmt.Errorf("read the subjects of id %d: %w", id, err)
	}
	if len(uses) == 0 { // not every product has the route
		c.markAll()
	}
	for _, use := range uses {
		if _, known := c.subjects[schemacopy.Unqualified(use.Subject)]; known { // list finds the others
			c.stale[schemacopy.Unqualified(use.Subject)] = true
		}
	}
	if c.ids.hidesDeleted && len(c.ids.found) < maxNewIDs {
		c.ids.found = append(c.ids.found, schemacopy.AsUnlisted(id, v))
	}
	return true, nil
}

// isHidden includes a denial, because some products deny the requests for an id that has no subject.
func isHidden(err error) bool {
	return schemacopy.IsAbsent(err) || client.IsStatus(err, http.StatusForbidden)
}

func (c *cache) markAll() {
	for name := range c.subjects {
		c.stale[name] = true
	}
}

// settleIDs runs when the subjects are up to date. It keeps the schemas that none of them lists.
func (c *cache) settleIDs(ctx context.Context) error {
	ids, listed := &c.ids, map[int32]bool{}
	ids.listed = 0
	for _, s := range c.subjects {
		for _, v := range s.Versions {
			listed[v.ID], ids.listed = true, max(ids.listed, v.ID)
		}
	}
	ids.highest = max(ids.highest, ids.listed)
	if !ids.started {
		return c.startIDs(ctx, listed)
	}
	for _, v := range ids.found {
		at, known := slices.BinarySearchFunc(ids.unlisted, v, func(a, b client.SchemaVersion) int { return cmp.Compare(a.ID, b.ID) })
		if known || listed[v.ID] {
			continue
		}
		if c.bytes += sizeOf(schemacopy.Subject{Versions: []client.SchemaVersion{v}}); c.bytes > maxCacheBytes {
			return fmt.Errorf("its schemas exceed %d MiB", maxCacheBytes>>20)
		}
		ids.unlisted = slices.Insert(ids.unlisted, at, v)
		c.revision++
	}
	ids.found = nil
	return nil
}

func (c *cache) startIDs(ctx context.Context, listed map[int32]bool) error {
	ids, s := &c.ids, c.snapshot()
	if err := c.conn.ReadUnlisted(ctx, s); err != nil {
		return err
	}
	if s.Unlisted > 0 {
		ids.unlisted = s.Subjects[len(s.Subjects)-1].Versions
		c.revision++
	}
	for _, v := range ids.unlisted {
		listed[v.ID] = true
	}
	ids.started, ids.hidesDeleted = true, s.HidesDeleted
	ids.highest, ids.searched = s.MaxID, s.MaxID
	// A schema that was registered while the subjects were read has one of the last ids.
	for below := int32(maxNewIDs); below >= 0; below-- {
		if id := s.MaxID - below; id > 0 && !listed[id] {
			ids.addGap(id)
		}
	}
	return nil
}
