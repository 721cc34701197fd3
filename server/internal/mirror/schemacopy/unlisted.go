package schemacopy

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/client"
)

// Records may contain ids that no subject of the source lists. An import copies those that still have a schema, and
// keeps the others from being assigned to new schemas, which would decode the records wrongly.

const (
	// UnlistedSubject holds the schemas that the source serves only by id. Their version numbers are their ids.
	UnlistedSubject = "imported-without-subject"
	// PlaceholderSubject exists only while "chronik schema import" reserves an id.
	PlaceholderSubject = "chronik-import-placeholder"

	// The ids within these distances of the highest known one are searched for unlisted schemas.
	probedBelow, probedAbove = 10_000, 100
)

// ReadUnlisted sets s.MaxID, and adds the soft-deleted schemas that old releases of Confluent's registry cannot list.
func (r Reader) ReadUnlisted(ctx context.Context, s *Snapshot) error {
	listed := map[int32]bool{}
	for _, v := range s.InDependencyOrder() {
		listed[v.ID], s.HidesDeleted, s.MaxID = true, s.HidesDeleted && !v.Deleted, max(s.MaxID, v.ID)
	}
	if len(listed) > 0 {
		reported, err := r.Registry.MaxID(ctx, s.MaxID)
		if err != nil && !IsAbsent(err) {
			return fmt.Errorf("read the highest id: %w", err)
		}
		s.MaxID = max(s.MaxID, reported)
	}
	if !s.HidesDeleted {
		return nil
	}
	unlisted, first := Subject{Settings: Settings{Name: UnlistedSubject}}, s.MaxID-probedBelow+1
	for i := range int32(probedBelow + probedAbove) {
		id := first + i
		if id < 1 || listed[id] {
			continue
		}
		v, err := r.Registry.SchemaByID(ctx, id)
		if IsAbsent(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("read id %d: %w", id, err)
		}
		unlisted.Versions, s.MaxID = append(unlisted.Versions, AsUnlisted(id, v)), max(s.MaxID, id)
	}
	if s.Unlisted = len(unlisted.Versions); s.Unlisted > 0 {
		s.Subjects = append(s.Subjects, unlisted)
	}
	return nil
}

// AsUnlisted returns the schema of an id as a version of UnlistedSubject.
func AsUnlisted(id int32, v client.SchemaVersion) client.SchemaVersion {
	v.Subject, v.Version, v.ID, v.Deleted = UnlistedSubject, id, id, true
	return v
}
