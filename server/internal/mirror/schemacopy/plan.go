package schemacopy

import (
	"fmt"

	"github.com/chroniklog/chronik/server/client"
)

// Plan is what a target lacks. Its versions are the source's, in dependency order.
type Plan struct {
	Missing  []*client.SchemaVersion
	ToDelete []*client.SchemaVersion // soft-deleted only in the source, or missing
	ToRevive []*client.SchemaVersion // soft-deleted only in the target
	Existing int
	// Conflicts describe the ids and versions that stand for another schema in the target. A plan with any must not be applied.
	Conflicts []string
}

// NewPlan compares the versions of a source with those of a target. Same is called for two versions with one id,
// and reports whether their schemas are equal, which depends on the target's parsers.
func NewPlan(source *Snapshot, target []*client.SchemaVersion, same func(stored, v *client.SchemaVersion) (bool, error)) (p Plan, _ error) {
	byKey, byID := map[Key]*client.SchemaVersion{}, map[int32]*client.SchemaVersion{}
	for _, v := range target {
		byKey[KeyOf(v)], byID[v.ID] = v, v
	}
	for _, v := range source.InDependencyOrder() {
		present := byKey[KeyOf(v)]
		if present != nil && present.ID != v.ID {
			p.Conflicts = append(p.Conflicts, fmt.Sprintf("%s has id %d in the source, but id %d in Chronik", KeyOf(v), v.ID, present.ID))
		} else if holder := byID[v.ID]; holder != nil {
			equal, err := same(holder, v)
			if err != nil {
				return p, fmt.Errorf("compare %s: %w", KeyOf(v), err)
			}
			if !equal {
				p.Conflicts = append(p.Conflicts, fmt.Sprintf("%s has id %d, which is another schema in Chronik (%s)", KeyOf(v), v.ID, KeyOf(holder)))
			}
		}
		if present == nil {
			p.Missing = append(p.Missing, v)
		} else {
			p.Existing++
		}
		switch deleted := present != nil && present.Deleted; {
		case v.Deleted && !deleted:
			p.ToDelete = append(p.ToDelete, v)
		case !v.Deleted && deleted:
			p.ToRevive = append(p.ToRevive, v)
		}
	}
	return p, nil
}
