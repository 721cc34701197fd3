package schemasync

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/mirror/schemacopy"
	"github.com/chroniklog/chronik/server/schema"
)

// outcome is the result of applying a snapshot.
type outcome struct {
	versions  int
	conflicts []string
	lost      []string // rejected versions whose ids do not resolve
	skipped   []string // other rejected items
}

// equalities has the ids that were found equal on both sides, so that a change does not parse every schema again.
type equalities map[int32]equality

type equality struct {
	stored *schema.Schema
	source client.Schema
}

// apply changes nothing if the plan has a conflict.
func (i *Importer) apply(ctx context.Context, source *schemacopy.Snapshot) (*outcome, error) {
	stored, err := i.storedVersions()
	if err != nil {
		return nil, err
	}
	var moved []string
	err = i.local.View(func(c *schema.Catalog) error { moved = withoutLocalSubjects(c, source); return nil })
	if err != nil {
		return nil, err
	}
	plan, err := schemacopy.NewPlan(source, stored, func(_, v *client.SchemaVersion) (bool, error) {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		return i.resolves(v)
	})
	if err != nil {
		return nil, err
	}
	o := &outcome{versions: plan.Existing, conflicts: plan.Conflicts, skipped: moved}
	if len(o.conflicts) > 0 {
		return o, nil
	}
	if err := i.register(ctx, plan, o); err != nil || len(o.conflicts) > 0 {
		return o, err
	}
	// A version that the source has permanently deleted must not stay the subject's latest.
	gone := slices.DeleteFunc(stored, func(v *client.SchemaVersion) bool {
		return v.Deleted || !i.sourceLacks(v.Subject, v.Version) || i.isLocal(v.Subject)
	})
	for _, v := range slices.Backward(slices.Concat(plan.ToDelete, gone)) { // referrers first
		_, err := i.local.DeleteVersion(ctx, v.Subject, v.Version, false)
		if schema.IsNotFound(err) { // it was rejected
			continue
		}
		if err := skipRejected(&o.skipped, "soft deletion of "+schemacopy.KeyOf(v).String(), err); err != nil {
			return nil, err
		}
	}
	for _, s := range source.Settings() {
		if err := skipRejected(&o.skipped, "config of "+s.Scope(), i.copyConfig(ctx, s)); err != nil {
			return nil, err
		}
	}
	return o, nil
}

// storedVersions returns the local versions without their schemas.
func (i *Importer) storedVersions() (stored []*client.SchemaVersion, err error) {
	err = i.local.View(func(c *schema.Catalog) error {
		for _, name := range c.Subjects("", true) {
			versions, err := c.Versions(name, true)
			if err != nil {
				return err
			}
			for _, v := range versions {
				stored = append(stored, &client.SchemaVersion{Subject: name, Version: v.Number, ID: v.ID, Deleted: v.Deleted})
			}
		}
		return nil
	})
	return stored, err
}

// resolves reports whether the version's id stands for its schema here.
func (i *Importer) resolves(v *client.SchemaVersion) (bool, error) {
	var stored *schema.Schema
	err := i.local.View(func(c *schema.Catalog) (err error) { stored, err = c.Schema(v.ID); return err })
	if schema.IsNotFound(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if known := i.equal[v.ID]; known.stored == stored && reflect.DeepEqual(known.source, v.Schema) {
		return true, nil
	}
	q, invalid := requestOf(v)
	if invalid != nil {
		return false, nil
	}
	equal, err := i.local.Equal(stored, q.Definition)
	if equal {
		if i.equal == nil {
			i.equal = equalities{}
		}
		i.equal[v.ID] = equality{stored, v.Schema}
	}
	return equal, err
}

// register stops at a conflict that the plan could not see, such as two schemas for one id in the source.
func (i *Importer) register(ctx context.Context, plan schemacopy.Plan, o *outcome) error {
	for n, v := range slices.Concat(plan.Missing, plan.ToRevive) {
		if err := ctx.Err(); err != nil {
			return err
		}
		q, err := requestOf(v)
		if err == nil {
			_, err = i.local.RegisterMirrored(ctx, q)
		}
		if err == nil {
			if n < len(plan.Missing) {
				o.versions++
			}
			continue
		}
		resolves, failure := i.resolves(v)
		if failure != nil {
			return failure
		}
		list := &o.lost
		if rejected, ok := errors.AsType[*schema.Error](err); resolves {
			list = &o.skipped
		} else if ok && rejected.Code == schema.IDMismatch {
			list = &o.conflicts
		}
		if err := skipRejected(list, fmt.Sprintf("%s (id %d)", schemacopy.KeyOf(v), v.ID), err); err != nil || len(o.conflicts) > 0 {
			return err
		}
	}
	return nil
}

func requestOf(v *client.SchemaVersion) (q schema.Request, err error) {
	q = schema.Request{Subject: v.Subject, ID: v.ID, Version: v.Version}
	q.Text, q.Metadata, q.RuleSet = v.Text, v.Metadata, v.RuleSet
	q.GUID, _ = schema.ParseGUID(v.GUID) // without one, the registry derives it from the schema
	for _, ref := range v.References {
		q.References = append(q.References, schema.Reference{Name: ref.Name, Subject: schemacopy.Unqualified(ref.Subject), Version: ref.Version})
	}
	q.Type, err = schema.ParseType(v.Type)
	return q, err
}

// copyConfig also removes a subject's config, if the source has none.
func (i *Importer) copyConfig(ctx context.Context, s schemacopy.Settings) (err error) {
	config := schema.Config{Other: map[string]json.RawMessage{}}
	if s.Config.Compatibility != "" {
		if config.Level, err = schema.ParseLevel(s.Config.Compatibility); err != nil {
			return err
		}
	}
	for name, value := range s.Config.Other {
		switch text := string(value); {
		case text == "null":
		case name == "normalize":
			config.Normalize = new(text == "true" || text == `"true"`)
		case name != "compatibility":
			config.Other[name] = value
		}
	}
	switch {
	case s.Name == schema.Global && config.IsZero(): // the source does not have the route
		return nil
	case s.Name != schema.Global && !config.IsZero():
		if _, err := schema.ParseSubject(s.Name); err != nil {
			return err
		}
	}
	return i.local.ReplaceConfig(ctx, s.Name, config)
}

// skipRejected records an error that concerns only one item, so that the others are still copied. It returns any other error.
func skipRejected(list *[]string, item string, err error) error {
	if _, rejected := errors.AsType[*schema.Error](err); rejected {
		*list = append(*list, item+": "+err.Error())
	} else if err != nil {
		return fmt.Errorf("import %s: %w", shorten(item), err)
	}
	return nil
}
