package schema

import (
	"context"
	"errors"
	"strings"

	"github.com/chroniklog/chronik/server/schema/internal/catalog"
)

// Registered is a version of a subject with its schema.
type Registered struct {
	Version Version
	Schema  *Schema
	// Created is set if the request has added the version.
	Created bool
}

// Register adds a schema to a subject, unless the subject has it.
func (r *Registry) Register(ctx context.Context, q Request) (result Registered, err error) {
	if q.Subject, err = ParseSubject(q.Subject); err != nil {
		return result, err
	}
	if err := q.clean(); err != nil {
		return result, err
	}
	if q.onlyExtras() {
		err = r.change(ctx, func() (changes []catalog.Change, err error) {
			result, changes, err = r.planExtras(q)
			return changes, err
		})
		return result, err
	}
	compared := comparisons{}
	var changes []catalog.Change
	plan := func() (err error) {
		result, changes, err = r.planRegistration(ctx, q, compared)
		return err
	}
	// The first plan answers repeated requests from memory, and does the slow work outside the node's turn.
	if err := r.confirmRejection(ctx, plan); err != nil || len(changes) == 0 {
		return result, err
	}
	err = r.change(ctx, func() ([]catalog.Change, error) {
		err := plan()
		return changes, err
	})
	return result, err
}

// confirmRejection runs attempt again if it has failed on an outdated catalog.
func (r *Registry) confirmRejection(ctx context.Context, attempt func() error) error {
	revision := r.Revision()
	rejection := attempt()
	if rejection == nil {
		return nil
	}
	if err := r.awaitSync(ctx); err != nil {
		return err
	}
	if r.Revision() == revision {
		return rejection
	}
	return attempt()
}

func (r *Registry) planRegistration(ctx context.Context, q Request, compared comparisons) (Registered, []catalog.Change, error) {
	importing := q.ID != 0
	c, err := r.candidate(q, importing)
	if err != nil {
		return Registered{}, nil, err
	}
	result, err := r.match(ctx, q.Subject, c, false)
	if err != nil && !IsNotFound(err) {
		return Registered{}, nil, err
	}
	sameID := !importing || err == nil && q.ID == result.Schema.ID && c.fingerprint == result.Schema.Fingerprint
	if err == nil && sameID && (q.Version == 0 || q.Version == result.Version.Number) {
		return result, nil, nil
	}
	if c.Type == Protobuf && !importing && q.Version == 0 {
		if existing, err := r.newest(q.Subject, c, false, c.sameSchema, nil); err == nil {
			return r.planSpelling(q, c, existing)
		} else if !IsNotFound(err) {
			return Registered{}, nil, err
		}
	}
	return r.planVersion(ctx, q, c, compared)
}

// planSpelling plans a Protobuf schema that an existing version has with other message indexes. The subject gains
// no new schema, so there is no compatibility check, and an outdated producer must not make its schema the latest.
func (r *Registry) planSpelling(q Request, c *candidate, existing Registered) (result Registered, changes []catalog.Change, _ error) {
	if holdsImportedFile(q.Subject) { // another version would change the references of the schemas that import it
		return existing, nil, nil
	}
	d, err := r.Definition(existing.Schema) // the rules of a later version may name fields that this one lacks
	if err != nil {
		return Registered{}, nil, err
	}
	d.Text, d.References = c.Text, c.References
	s := Schema{Type: d.Type, References: d.References, Fingerprint: c.fingerprint}
	s.Fingerprint.Extras = existing.Schema.Fingerprint.Extras
	if s.Body, err = r.bodies.compress(d); err != nil {
		return Registered{}, nil, err
	}
	err = r.View(func(c *Catalog) error {
		latest, _, err := c.Version(q.Subject, Latest, false)
		switch {
		case err != nil:
		case latest.ID == existing.Version.ID:
			result.Version, result.Schema, changes, err = catalog.Register(c, q.Subject, s, 0)
		default:
			result.Version, result.Schema, changes, err = catalog.RegisterBeforeLatest(c, q.Subject, s)
		}
		return err
	})
	result.Created = len(changes) > 0
	if _, rejected := errors.AsType[*Error](err); rejected { // the subject may be read-only or full
		if other, err := r.matchOtherSpelling(q, c, false); err == nil {
			return other, nil, nil
		}
	}
	return result, changes, err
}

func (r *Registry) planVersion(ctx context.Context, q Request, c *candidate, compared comparisons) (result Registered, _ []catalog.Change, _ error) {
	s, err := r.newSchema(q, c.Definition, c.fingerprint)
	if err != nil {
		return Registered{}, nil, err
	}
	var changes []catalog.Change
	err = r.View(func(c *Catalog) (err error) {
		if q.ID != 0 && c.Mirrored() != q.fromMirror {
			return wrongImporterError(c, q)
		}
		result.Version, result.Schema, changes, err = catalog.Register(c, q.Subject, s, q.Version)
		return err
	})
	if result.Created = len(changes) > 0; !result.Created || q.ID != 0 {
		return result, changes, err
	}
	level, reasons, err := r.incompatibilities(ctx, q.Subject, c, AllVersions, compared)
	if len(reasons) > 0 {
		err = Incompatible.Errorf("Schema being registered is incompatible with an earlier schema for subject '%s' (level %s): %s",
			q.Subject, level, strings.Join(reasons, "; "))
	}
	return result, changes, err
}

// planExtras plans a version with the latest one's schema. That is unchanged, so it needs no compatibility check.
func (r *Registry) planExtras(q Request) (result Registered, changes []catalog.Change, err error) {
	err = r.View(func(c *Catalog) (err error) {
		result.Version, result.Schema, err = c.Version(q.Subject, Latest, false)
		return err
	})
	if IsNotFound(err) {
		err = InvalidSchema.Errorf(`Empty schema, and subject '%s' has no version to take it from. Send the field "schema".`, q.Subject)
	}
	if err != nil {
		return Registered{}, nil, err
	}
	d, err := r.Definition(result.Schema)
	if err != nil {
		return Registered{}, nil, err
	}
	d.Metadata, d.RuleSet = q.Metadata, q.RuleSet
	s, err := r.newSchema(q, d, result.Schema.Fingerprint)
	if err != nil || s.Fingerprint == result.Schema.Fingerprint && (q.Version == 0 || q.Version == result.Version.Number) {
		return result, nil, err
	}
	err = r.View(func(c *Catalog) (err error) {
		result.Version, result.Schema, changes, err = catalog.Register(c, q.Subject, s, q.Version)
		return err
	})
	result.Created = len(changes) > 0
	return result, changes, err
}

// newSchema returns what to store for a definition. Without metadata or rules, it inherits those of
// the latest version, so that a serializer that registers a new version does not drop them.
func (r *Registry) newSchema(q Request, d Definition, f catalog.Fingerprint) (s Schema, err error) {
	var latest *Schema
	_ = r.View(func(c *Catalog) (err error) { // a new subject has nothing to inherit
		_, latest, err = c.Version(q.Subject, Latest, false)
		return err
	})
	if latest != nil && latest.Fingerprint.Extras != (catalog.Hash{}) && q.ID == 0 {
		previous, err := r.Definition(latest)
		if err != nil {
			return s, err
		}
		if d.Metadata == nil {
			d.Metadata = previous.Metadata
		}
		if d.RuleSet == nil {
			d.RuleSet = previous.RuleSet
		}
	}
	s = Schema{ID: q.ID, GUID: q.GUID, Type: d.Type, References: d.References, Fingerprint: f}
	if s.Fingerprint.Extras = hashExtras(d); s.Fingerprint.Extras == (catalog.Hash{}) {
		d.Metadata, d.RuleSet = nil, nil
	}
	s.Body, err = r.bodies.compress(d)
	return s, err
}
