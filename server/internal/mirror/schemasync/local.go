package schemasync

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/mirror/schemacopy"
	"github.com/chroniklog/chronik/server/schema"
)

// openMovedSubjects does nothing unless a promotion has left a range of ids to the source.
func (i *Importer) openMovedSubjects(ctx context.Context) error {
	var diverged map[string]bool
	err := i.local.View(func(c *schema.Catalog) error { diverged = c.Diverged(i.source.ids.highest, i.sourceLacks); return nil })
	if err != nil || diverged == nil || i.Moved == nil {
		return err
	}
	moved := i.Moved()
	if moved == nil {
		return nil
	}
	return i.local.OpenSubjects(ctx, func(subject string) bool { return diverged[subject] || moved(subject) })
}

// sourceLacks is false for a subject that is absent altogether: it may be this cluster's own, or hidden by the source's ACLs.
func (i *Importer) sourceLacks(subject string, version int32) bool {
	_, mirrored := i.source.subjects[subject]
	return mirrored && subject != schemacopy.UnlistedSubject && !i.source.has(subject, version)
}

// withoutLocalSubjects removes the subjects that this cluster's clients own from a snapshot. The versions that only
// the source has in them move to schemacopy.UnlistedSubject, because records and other schemas may use them.
func withoutLocalSubjects(c *schema.Catalog, s *schemacopy.Snapshot) (notes []string) {
	unlisted := schemacopy.Subject{Settings: schemacopy.Settings{Name: schemacopy.UnlistedSubject}}
	moved := map[schemacopy.Key]int32{}
	var rest []schemacopy.Subject
	for _, subject := range s.Subjects {
		switch {
		case subject.Name == unlisted.Name:
			unlisted.Versions = append(unlisted.Versions, subject.Versions...)
		case !c.Local(subject.Name):
			rest = append(rest, subject)
		default:
			for n, v := range subject.Versions {
				if here, _, err := c.Version(subject.Name, v.Version, true); err == nil && here.ID == v.ID {
					continue
				}
				moved[schemacopy.KeyOf(&v)] = v.ID
				if n == len(subject.Versions)-1 {
					moved[schemacopy.Key{Subject: subject.Name, Version: client.LatestVersion}] = v.ID
				}
				notes = append(notes, fmt.Sprintf("%s: the subject now belongs to this cluster, so id %d is in %s", schemacopy.KeyOf(&v), v.ID, unlisted.Name))
				v.Subject, v.Version, v.Deleted = unlisted.Name, v.ID, false
				unlisted.Versions = append(unlisted.Versions, v)
			}
		}
	}
	if len(unlisted.Versions) > 0 {
		slices.SortStableFunc(unlisted.Versions, func(a, b client.SchemaVersion) int { return cmp.Compare(a.Version, b.Version) })
		unlisted.Versions = slices.CompactFunc(unlisted.Versions, func(a, b client.SchemaVersion) bool { return a.Version == b.Version })
		rest = append(rest, unlisted)
	}
	for i := range rest {
		versions := slices.Clone(rest[i].Versions) // the cache shares them
		for j := range versions {
			versions[j].References = redirected(c, &versions[j], moved)
		}
		rest[i].Versions = versions
	}
	s.Subjects = rest
	return notes
}

// redirected returns a version's references as they are stored here, where a local subject may have other versions.
func redirected(c *schema.Catalog, v *client.SchemaVersion, moved map[schemacopy.Key]int32) []client.SchemaReference {
	refs := slices.Clone(v.References)
	for i, ref := range refs {
		id := moved[schemacopy.Key{Subject: schemacopy.Unqualified(ref.Subject), Version: ref.Version}]
		if stored, err := c.Schema(v.ID); err == nil { // it stays as it was imported
			id = 0
			for _, here := range stored.References {
				if here.Name == ref.Name && here.Subject == schemacopy.UnlistedSubject {
					id = here.Version
				}
			}
		}
		if id != 0 {
			refs[i].Subject, refs[i].Version = schemacopy.UnlistedSubject, id
		}
	}
	return refs
}

// isLocal reports whether a subject belongs to this cluster's clients.
func (i *Importer) isLocal(subject string) (local bool) {
	_ = i.local.View(func(c *schema.Catalog) error { local = c.Local(subject); return nil }) // a corrupt registry fails the round
	return local
}
