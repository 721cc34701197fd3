package catalog

import (
	"maps"
	"slices"
)

// DeleteSubject plans to delete a subject with its settings, and returns the numbers of the deleted versions.
func DeleteSubject(c *Catalog, name string, permanent bool) ([]int32, []Change, error) {
	s := c.subjects[name]
	switch _, live := s.latest(false); {
	case len(s.Versions) == 0:
		return nil, nil, subjectNotFound(name)
	case permanent && live:
		return nil, nil, SubjectNotSoftDeleted.Errorf("Subject '%s' must be soft-deleted before it is permanently deleted.", name)
	case !permanent && !live:
		return nil, nil, SubjectSoftDeleted.Errorf("Subject '%s' was soft deleted. Set permanent=true to delete it permanently.", name)
	}
	selected := map[int32]bool{}
	for _, v := range s.Versions {
		if v.Deleted == permanent {
			selected[v.Number] = true
		}
	}
	changes, err := c.deleteVersions(name, selected, permanent, Settings{})
	return slices.Sorted(maps.Keys(selected)), changes, err
}

// DeleteVersion plans to delete a version, or Latest, and returns its number.
func DeleteVersion(c *Catalog, name string, number int32, permanent bool) (int32, []Change, error) {
	v, _, err := c.Version(name, number, permanent || number != Latest)
	switch {
	case err != nil:
		return 0, nil, err
	case permanent && !v.Deleted:
		return 0, nil, VersionNotSoftDeleted.Errorf(
			"Version %d of subject '%s' must be soft-deleted before it is permanently deleted.", v.Number, name)
	case !permanent && v.Deleted:
		return 0, nil, VersionSoftDeleted.Errorf(
			"Version %d of subject '%s' was soft deleted. Set permanent=true to delete it permanently.", v.Number, name)
	}
	changes, err := c.deleteVersions(name, map[int32]bool{v.Number: true}, permanent, c.subjects[name].Settings)
	return v.Number, changes, err
}

func (c *Catalog) deleteVersions(name string, selected map[int32]bool, permanent bool, settings Settings) ([]Change, error) {
	if err := c.checkWritable(name); err != nil {
		return nil, err
	}
	// A soft-deleted schema still decodes records, so its references must outlast it.
	remains := func(id int32) bool {
		for subject, versions := range c.uses[id] {
			for _, v := range versions {
				if (permanent || !v.Deleted) && (subject != name || !selected[v.Number]) {
					return true
				}
			}
		}
		return false
	}
	changes, rest := []Change{c.state.change()}, subject{Settings: settings, Local: c.localMark(name)}
	for _, v := range c.subjects[name].Versions {
		switch {
		case !selected[v.Number]:
			rest.Versions = append(rest.Versions, v)
		case slices.ContainsFunc(c.referrers[versionKey{name, v.Number}], remains):
			return nil, stillReferenced(v, permanent)
		case !permanent:
			v.Deleted = true
			rest.Versions = append(rest.Versions, v)
		case !remains(v.ID):
			changes = append(changes, Change{Key: schemaKey(v.ID)})
		}
	}
	return append(changes, rest.change(name)), nil
}

func stillReferenced(v Version, permanent bool) error {
	remedy := "Delete them first."
	if permanent {
		remedy = "Delete them permanently first, even if they are soft-deleted."
	}
	return Referenced.Errorf("Other schemas reference version %d of subject '%s'. %s", v.Number, v.Subject, remedy)
}
