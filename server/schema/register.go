package schema

import (
	"cmp"
	"context"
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
	result, err := r.match(q.Subject, c, false)
	sameID := !importing || err == nil && q.ID == result.Schema.ID && c.fingerprint == result.Schema.Fingerprint
	if err == nil && sameID && (q.Version == 0 || q.Version == result.Version.Number) {
		return result, nil, nil
	}
	s, err := r.newSchema(q, c)
	if err != nil {
		return Registered{}, nil, err
	}
	var changes []catalog.Change
	err = r.View(func(c *Catalog) (err error) {
		result.Version, result.Schema, changes, err = catalog.Register(c, q.Subject, s, q.Version)
		return err
	})
	if result.Created = len(changes) > 0; !result.Created || importing {
		return result, changes, err
	}
	level, reasons, err := r.incompatibilities(ctx, q.Subject, c, AllVersions, compared)
	if len(reasons) > 0 {
		err = Incompatible.Errorf("Schema being registered is incompatible with an earlier schema for subject '%s' (level %s): %s",
			q.Subject, level, strings.Join(reasons, "; "))
	}
	return result, changes, err
}

// newSchema returns what to store for a candidate. Without metadata or rules, it inherits those of
// the latest version, so that a serializer that registers a new version does not drop them.
func (r *Registry) newSchema(q Request, c *candidate) (s Schema, err error) {
	var latest *Schema
	_ = r.View(func(c *Catalog) (err error) { // a new subject has nothing to inherit
		_, latest, err = c.Version(q.Subject, Latest, false)
		return err
	})
	d := c.Definition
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
	s = Schema{ID: q.ID, GUID: q.GUID, Type: d.Type, References: d.References, Fingerprint: c.fingerprint}
	if s.Fingerprint.Extras = hashExtras(d); s.Fingerprint.Extras == (catalog.Hash{}) {
		d.Metadata, d.RuleSet = nil, nil
	}
	s.Body, err = r.bodies.compress(d)
	return s, err
}

// Lookup finds the version of a subject that has a schema. Deleted includes soft-deleted versions.
func (r *Registry) Lookup(ctx context.Context, q Request, deleted bool) (result Registered, err error) {
	if err := q.clean(); err != nil {
		return result, err
	}
	err = r.confirmRejection(ctx, func() error {
		err := r.View(func(c *Catalog) error { _, _, err := c.Version(q.Subject, Latest, deleted); return err })
		if err != nil {
			return err
		}
		c, err := r.candidate(q, true)
		if err == nil {
			result, err = r.match(q.Subject, c, deleted)
		}
		return err
	})
	return result, err
}

// match finds the newest version with a candidate's schema. It compares only the metadata and rules
// that the request has, because the version may have inherited the others.
func (r *Registry) match(subject string, want *candidate, deleted bool) (Registered, error) {
	var matches []Registered
	err := r.View(func(c *Catalog) error {
		for v, s := range catalog.Matches(c, subject, want.fingerprint, want.normalized, deleted) {
			matches = append(matches, Registered{Version: v, Schema: s})
		}
		return nil
	})
	if err != nil {
		return Registered{}, err
	}
	same := func(requested, stored []byte) bool {
		return requested == nil || string(requested) == cmp.Or(string(stored), "{}")
	}
	for _, m := range matches {
		if m.Schema.Fingerprint.Extras == want.fingerprint.Extras {
			return m, nil
		}
		if d, err := r.Definition(m.Schema); err != nil || same(want.Metadata, d.Metadata) && same(want.RuleSet, d.RuleSet) {
			return m, err
		}
	}
	return Registered{}, SchemaNotFound.Errorf("Schema not found in subject '%s'.", subject)
}
