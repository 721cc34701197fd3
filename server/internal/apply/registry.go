package apply

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
	"github.com/chroniklog/chronik/server/schema"
)

// Registry is the state of the schema registry.
type Registry struct {
	Mode string
	// Versions includes soft-deleted ones, whose numbers are not used again.
	Versions []client.SchemaVersion
	// Configs has the global config under "", and those that the subjects in question have of their own.
	Configs map[string]client.RegistryConfig
	// Found has the number of each version of the manifest that is registered.
	Found map[VersionID]int32
}

// VersionID is an index in the versions of a manifest's subject.
type VersionID struct {
	Subject string
	Index   int
}

func (c *Cluster) registry() *client.Registry {
	r := c.API.Registry()
	r.Retry = c.Retry
	return r
}

func (c *Cluster) listSchemas(ctx context.Context, r *Registry) (err error) {
	r.Configs, r.Found = map[string]client.RegistryConfig{}, map[VersionID]int32{}
	if r.Mode, err = c.registry().Mode(ctx, "", true); err != nil {
		return err
	}
	if err := c.readConfig(ctx, r, ""); err != nil {
		return err
	}
	return c.listVersions(ctx, r)
}

func (c *Cluster) listVersions(ctx context.Context, r *Registry) error {
	return c.registry().Schemas(ctx, client.SchemaFilter{Deleted: true}, func(v client.SchemaVersion) error {
		v.Type = cmp.Or(v.Type, string(schema.Avro))
		r.Versions = append(r.Versions, v)
		return nil
	})
}

func (c *Cluster) readConfig(ctx context.Context, r *Registry, subject string) error {
	config, err := c.registry().Config(ctx, subject, false)
	if err == nil {
		r.Configs[subject] = config
	}
	if err := unlessMissing(err); err != nil {
		return fmt.Errorf("read the config of subject %q: %w", subject, err)
	}
	return nil
}

// findVersions asks the registry, because it alone decides which texts are the same schema.
func (c *Cluster) findVersions(ctx context.Context, m *manifest.Manifest, s *State) error {
	r, declared := &s.Registry, declaredSubjects(m)
	for _, subject := range m.Subjects {
		if err := c.readConfig(ctx, r, subject.Name); err != nil {
			return err
		}
	}
	known := newCatalog(r)
	order, _ := declared.order(m) // the plan reports a cycle
	for _, id := range order {
		want := declared.version(id)
		references, missing := known.resolve(declared, want.References)
		if missing != nil || known.find(id.Subject, client.LatestVersion) == nil {
			continue
		}
		found, err := c.registry().Lookup(ctx, id.Subject, withReferences(want.Schema, references), false)
		switch {
		case err == nil:
			r.Found[id], known.declared[id] = found.Version, known.find(id.Subject, found.Version)
		case !client.IsStatus(err, http.StatusNotFound) && !client.IsStatus(err, http.StatusUnprocessableEntity): // the plan reports that
			return want.At.Errorf("look up the schema in subject %s: %w", id.Subject, err)
		}
	}
	return nil
}

// subjects are those of a manifest, by name.
type subjects map[string]manifest.Subject

func declaredSubjects(m *manifest.Manifest) subjects {
	byName := subjects{}
	for _, s := range m.Subjects {
		byName[s.Name] = s
	}
	return byName
}

func (s subjects) version(id VersionID) manifest.Version { return s[id.Subject].Versions[id.Index] }

// target returns the version in the files that a reference names by its label or as the latest.
// If there is none, it returns the subject's last version in the files, whose index may be -1.
func (s subjects) target(ref client.SchemaReference) (id VersionID, ok bool) {
	versions := s[ref.Subject].Versions
	if i := slices.IndexFunc(versions, func(v manifest.Version) bool { return v.Label == ref.Version }); i >= 0 {
		return VersionID{ref.Subject, i}, true
	}
	return VersionID{ref.Subject, len(versions) - 1}, ref.Version == client.LatestVersion && len(versions) > 0
}

// order puts each version after the previous one of its subject, and after those that it may reference.
func (s subjects) order(m *manifest.Manifest) (order []VersionID, err error) {
	finished := map[VersionID]bool{} // false while its dependencies are visited
	var visit func(VersionID)
	visit = func(id VersionID) {
		if done, started := finished[id]; started || id.Index < 0 {
			if started && !done {
				err = s.version(id).At.Errorf("the references of subject %s lead back to it: give each a version that comes earlier", id.Subject)
			}
			return
		}
		finished[id] = false
		visit(VersionID{id.Subject, id.Index - 1})
		for _, ref := range s.version(id).References {
			if target, ok := s.target(ref); ok || ref.Subject != id.Subject {
				visit(target)
			}
		}
		finished[id], order = true, append(order, id)
	}
	for _, subject := range m.Subjects {
		visit(VersionID{subject.Name, len(subject.Versions) - 1})
	}
	return order, err
}

// catalog is a registry with the versions that a plan adds.
type catalog struct {
	bySubject map[string][]*version // oldest first
	declared  map[VersionID]*version
}

// version is a registered or a planned one. The number of a planned one is a forecast until its step has run.
type version struct {
	client.SchemaVersion
	draft  *schema.Draft
	parsed bool
}

// reference is resolved to a version whose number may still change.
type reference struct {
	name string
	to   *version
}

func newCatalog(r *Registry) *catalog {
	c := &catalog{bySubject: map[string][]*version{}, declared: map[VersionID]*version{}}
	for _, v := range r.Versions {
		c.bySubject[v.Subject] = append(c.bySubject[v.Subject], &version{SchemaVersion: v})
	}
	for _, versions := range c.bySubject {
		slices.SortFunc(versions, func(a, b *version) int { return cmp.Compare(a.Version, b.Version) })
	}
	for id, number := range r.Found {
		c.declared[id] = c.find(id.Subject, number)
	}
	return c
}

// live returns the versions that are not deleted.
func (c *catalog) live(subject string) []*version {
	return slices.DeleteFunc(slices.Clone(c.bySubject[subject]), func(v *version) bool { return v.Deleted })
}

// find returns nil for a version that is missing or deleted.
func (c *catalog) find(subject string, number int32) *version {
	for _, v := range slices.Backward(c.bySubject[subject]) {
		if !v.Deleted && (v.Version == number || number == client.LatestVersion) {
			return v
		}
	}
	return nil
}

// resolve stops at the first reference whose version is missing.
func (c *catalog) resolve(declared subjects, refs []client.SchemaReference) (resolved []reference, missing *client.SchemaReference) {
	for _, ref := range refs {
		to := c.find(ref.Subject, ref.Version)
		if id, ok := declared.target(ref); ok {
			to = c.declared[id]
		}
		if to == nil {
			return nil, &ref
		}
		resolved = append(resolved, reference{ref.Name, to})
	}
	return resolved, nil
}

func withReferences(s client.Schema, references []reference) client.Schema {
	s.References = nil
	for _, ref := range references {
		s.References = append(s.References, client.SchemaReference{Name: ref.name, Subject: ref.to.Subject, Version: ref.to.Version})
	}
	return s
}

// parse sets v.draft, unless the caller may not see a reference or only a node can parse it. The
// registry then checks what the plan cannot.
func (c *catalog) parse(v *version) (err error) {
	if v.parsed {
		return nil
	}
	v.parsed = true
	var references []schema.DraftReference
	for _, ref := range v.References {
		to := c.find(ref.Subject, ref.Version)
		if to == nil || c.parse(to) != nil || to.draft == nil {
			return nil
		}
		references = append(references, schema.DraftReference{Name: ref.Name, Draft: to.draft})
	}
	v.draft, err = schema.ParseDraft(schema.Type(v.Type), v.Text, references)
	return err
}

// incompatibilities returns why v may not follow the earlier versions.
func (c *catalog) incompatibilities(v *version, earlier []*version, level string) []string {
	if len(earlier) == 0 || c.parse(v) != nil || v.draft == nil {
		return nil
	}
	drafts := make([]*schema.Draft, len(earlier))
	for i, old := range earlier {
		_ = c.parse(old) // a nil draft is skipped
		drafts[i] = old.draft
	}
	return v.draft.Incompatibilities(drafts, schema.Level(level))
}
