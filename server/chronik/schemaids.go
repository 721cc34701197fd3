package main

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/client"
)

// Records may contain ids that no subject of the source lists. An import copies those that still have a schema, and
// keeps the others from being assigned to new schemas, which would decode the records wrongly.

const (
	// unlistedSubject holds the schemas that the source serves only by id. Their version numbers are their ids.
	unlistedSubject = "imported-without-subject"
	// placeholderSubject exists only while an id is reserved.
	placeholderSubject = "chronik-import-placeholder"

	// The ids within these distances of the highest known one are searched for unlisted schemas.
	probedBelow, probedAbove = 10_000, 100
)

// readUnlisted sets maxID, and adds the soft-deleted schemas that old releases of Confluent's registry cannot list.
func (s *registrySnapshot) readUnlisted(ctx context.Context, registry *client.Registry) error {
	listed, listsDeleted := map[int32]bool{}, s.hasContextsRoute // which is the newer feature
	for _, v := range s.inDependencyOrder() {
		listed[v.ID], listsDeleted, s.maxID = true, listsDeleted || v.Deleted, max(s.maxID, v.ID)
	}
	if len(listed) > 0 {
		reported, err := registry.MaxID(ctx, s.maxID)
		if err != nil && !isAbsent(err) {
			return fmt.Errorf("read the highest id: %w", err)
		}
		s.maxID = max(s.maxID, reported)
	}
	if listsDeleted {
		return nil
	}
	unlisted, first := subjectSnapshot{registrySettings: registrySettings{subject: unlistedSubject}}, s.maxID-probedBelow+1
	for i := range int32(probedBelow + probedAbove) {
		id := first + i
		if id < 1 || listed[id] {
			continue
		}
		v, err := registry.SchemaByID(ctx, id)
		if isAbsent(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("read id %d: %w", id, err)
		}
		v.Subject, v.Version, v.Deleted = unlistedSubject, id, true
		unlisted.versions, s.maxID = append(unlisted.versions, v), max(s.maxID, id)
	}
	if s.unlisted = len(unlisted.versions); s.unlisted > 0 {
		s.subjects = append(s.subjects, unlisted)
	}
	return nil
}

// reserveIDs makes the target continue after the source's highest id, even if that was deleted or rejected.
// The API has no route for this, but it never assigns an id at or below one that was imported.
func (im *schemaImport) reserveIDs(ctx context.Context) error {
	if im.maxID >= im.source.maxID {
		return nil
	}
	placeholder := client.SchemaVersion{Subject: placeholderSubject, ID: im.source.maxID, Schema: client.Schema{Text: `"null"`}}
	if _, err := im.target.Register(ctx, placeholder, false); err != nil {
		return fmt.Errorf("reserve the ids up to %d: %w", placeholder.ID, err)
	}
	return im.deletePlaceholder(ctx)
}

func (im *schemaImport) deletePlaceholder(ctx context.Context) error {
	for _, permanent := range []bool{false, true} {
		_, err := im.target.DeleteSubject(ctx, placeholderSubject, permanent)
		if err != nil && !client.IsRegistryCode(err, subjectNotFound, subjectSoftDeleted) {
			return fmt.Errorf("delete subject %s: %w", placeholderSubject, err)
		}
	}
	return nil
}
