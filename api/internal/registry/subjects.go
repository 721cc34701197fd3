package registry

import (
	"encoding/json"
	"slices"

	"github.com/chroniklog/chronik/server/schema"
)

func listSubjects(c *call) error {
	names, err := c.matchingSubjects()
	if err != nil {
		return err
	}
	return respondList(c, names)
}

// matchingSubjects returns the readable subjects that the query selects.
func (c *call) matchingSubjects() (names []string, err error) {
	var excluded []string
	err = c.Schemas.View(func(catalog *schema.Catalog) error {
		if names = catalog.Subjects(c.query.subjectPrefix, c.query.deleted); c.query.deletedOnly {
			excluded = catalog.Subjects(c.query.subjectPrefix, false)
		}
		return nil
	})
	return slices.DeleteFunc(names, func(name string) bool {
		_, exclude := slices.BinarySearch(excluded, name)
		return exclude || !c.mayRead(name)
	}), err
}

// matchingVersions returns the versions of a subject that the query selects.
func (c *call) matchingVersions(catalog *schema.Catalog, subject string) (list []schema.Registered, err error) {
	versions, err := catalog.Versions(subject, c.query.deleted)
	if err != nil {
		return nil, err
	}
	if c.query.latestOnly {
		versions = versions[len(versions)-1:]
	}
	for _, v := range versions {
		s, err := catalog.Schema(v.ID)
		if err != nil {
			return nil, err
		}
		if v.Deleted || !c.query.deletedOnly {
			list = append(list, schema.Registered{Version: v, Schema: s})
		}
	}
	return list, nil
}

// pathVersions is matchingVersions for the subject in the path.
func (c *call) pathVersions() (versions []schema.Registered, err error) {
	err = c.find(func(catalog *schema.Catalog) (err error) {
		versions, err = c.matchingVersions(catalog, c.subject)
		return err
	})
	return versions, err
}

func listVersions(c *call) error {
	versions, err := c.pathVersions()
	if err != nil {
		return err
	}
	return streamList(c, slices.Values(versions), func(v schema.Registered) (int32, error) { return v.Version.Number, nil })
}

func getVersion(c *call) error {
	found, err := c.pathVersion(c.query.deleted)
	if err != nil {
		return err
	}
	return c.respondSchema(found)
}

func getVersionText(c *call) error {
	found, err := c.pathVersion(c.query.deleted)
	if err != nil {
		return err
	}
	return c.respondText(found)
}

// pathVersion returns the version in the path, if it is readable.
func (c *call) pathVersion(deleted bool) (found schema.Registered, err error) {
	if err := c.requireVersion(c.subject, c.version); err != nil {
		return found, err
	}
	if c.version == schema.Latest {
		c.Schemas.TrySync(c.r.Context())
	}
	err = c.find(func(catalog *schema.Catalog) (err error) {
		found.Version, found.Schema, err = catalog.Version(c.subject, c.version, deleted)
		return err
	})
	return found, err
}

// getVersionByMetadata serves the serializer setting use.latest.with.metadata.
func getVersionByMetadata(c *call) error {
	if len(c.query.keys) != len(c.query.values) {
		return badRequest("Each query parameter key needs a parameter value.")
	}
	versions, err := c.pathVersions()
	if err != nil {
		return err
	}
	for _, v := range slices.Backward(versions) {
		d, err := c.Schemas.Definition(v.Schema)
		if err != nil {
			return err
		}
		if hasProperties(d.Metadata, c.query.keys, c.query.values) {
			return c.respondSchema(v)
		}
	}
	return schema.SchemaNotFound.Errorf("No version of subject '%s' has these metadata properties.", c.subject)
}

func hasProperties(metadata json.RawMessage, keys, values []string) bool {
	var parsed struct{ Properties map[string]any }
	if json.Unmarshal(metadata, &parsed) != nil {
		return false
	}
	return slices.EqualFunc(keys, values, func(key, value string) bool { return parsed.Properties[key] == value })
}

func listReferrers(c *call) error {
	found, err := c.pathVersion(c.query.deleted || c.version != schema.Latest)
	if err != nil {
		return err
	}
	var ids []int32
	err = c.Schemas.View(func(catalog *schema.Catalog) error {
		ids = catalog.ReferencedBy(c.subject, found.Version.Number)
		ids = slices.DeleteFunc(ids, func(id int32) bool { // Catalog.Readable for each id would be quadratic
			return !slices.ContainsFunc(catalog.Uses(id), func(v schema.Version) bool { return c.mayRead(v.Subject) })
		})
		return nil
	})
	if err != nil {
		return err
	}
	return respondList(c, ids)
}

func deleteSubject(c *call) error {
	numbers, err := c.Schemas.DeleteSubject(c.r.Context(), c.subject, c.query.permanent)
	c.audit(err, "delete subject %q: permanent=%t", c.subject, c.query.permanent)
	if err != nil {
		return err
	}
	return c.respond(numbers)
}

func deleteVersion(c *call) error {
	number, err := c.Schemas.DeleteVersion(c.r.Context(), c.subject, c.version, c.query.permanent)
	c.audit(err, "delete version %d of subject %q: permanent=%t", number, c.subject, c.query.permanent)
	if err != nil {
		return err
	}
	return c.respond(number)
}
