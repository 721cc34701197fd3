package registry

import (
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/server/schema"
)

func getSchema(c *call) error {
	s, err := c.pathSchema()
	if err != nil {
		return err
	}
	return c.respondSchema(schema.Registered{Schema: s})
}

func getSchemaText(c *call) error {
	s, err := c.pathSchema()
	if err != nil {
		return err
	}
	return c.respondText(schema.Registered{Schema: s})
}

// pathSchema returns the schema with the id in the path.
func (c *call) pathSchema() (s *schema.Schema, err error) {
	text := c.r.PathValue("id")
	id, err := strconv.ParseInt(text, 10, 32)
	if err != nil || id < 1 {
		return nil, schema.SchemaNotFound.Errorf("Schema %.40q not found. An id is a number from 1 to 2147483647.", text)
	}
	err = c.find(func(catalog *schema.Catalog) (err error) {
		s, err = c.readableSchema(catalog, int32(id))
		return err
	})
	return s, err
}

func listSubjectsOfSchema(c *call) error {
	uses, err := c.pathSchemaUses()
	if err != nil {
		return err
	}
	names := make([]string, len(uses))
	for i, v := range uses {
		names[i] = v.Subject
	}
	return respondList(c, slices.Compact(names))
}

func listVersionsOfSchema(c *call) error {
	uses, err := c.pathSchemaUses()
	if err != nil {
		return err
	}
	return streamList(c, slices.Values(uses), func(v schema.Version) (map[string]any, error) {
		return map[string]any{"subject": v.Subject, "version": v.Number}, nil
	})
}

// pathSchemaUses returns the versions with the id in the path that are readable, and that the query selects.
func (c *call) pathSchemaUses() (uses []schema.Version, err error) {
	s, err := c.pathSchema()
	if err != nil {
		return nil, err
	}
	err = c.Schemas.View(func(catalog *schema.Catalog) error { uses = catalog.Uses(s.ID); return nil })
	return slices.DeleteFunc(uses, func(v schema.Version) bool {
		return v.Deleted && !c.query.deleted || c.query.subject != "" && v.Subject != c.query.subject || !c.mayRead(v.Subject)
	}), err
}

func getSchemaByGUID(c *call) error {
	found, err := c.pathGUIDSchemas()
	if err != nil {
		return err
	}
	return c.respondSchema(schema.Registered{Schema: found[0]})
}

func listIDsOfGUID(c *call) error {
	found, err := c.pathGUIDSchemas()
	if err != nil {
		return err
	}
	return streamList(c, slices.Values(found), func(s *schema.Schema) (map[string]any, error) {
		return map[string]any{"context": defaultContext, "id": s.ID}, nil
	})
}

// pathGUIDSchemas returns at least one readable schema with the GUID in the path. An import can bring several.
func (c *call) pathGUIDSchemas() (found []*schema.Schema, err error) {
	text := c.r.PathValue("guid")
	guid, ok := schema.ParseGUID(text)
	if !ok {
		return nil, schema.SchemaNotFound.Errorf("Schema %.60q not found. A GUID has 32 hexadecimal digits.", text)
	}
	err = c.find(func(catalog *schema.Catalog) error {
		_, err := catalog.SchemaByGUID(guid)
		for _, id := range catalog.IDsOfGUID(guid) {
			var s *schema.Schema
			if s, err = c.readableSchema(catalog, id); err == nil {
				found = append(found, s)
			}
		}
		if len(found) > 0 {
			return nil
		}
		return err
	})
	return found, err
}

// listSchemas holds one subject at a time, and no lock while it writes.
func listSchemas(c *call) error {
	names, err := c.matchingSubjects()
	if err != nil {
		return err
	}
	all := func(yield func(schema.Registered) bool) {
		for _, name := range names {
			var versions []schema.Registered
			_ = c.Schemas.View(func(catalog *schema.Catalog) (err error) { // a subject that was deleted meanwhile is skipped
				versions, err = c.matchingVersions(catalog, name)
				return err
			})
			for _, v := range versions {
				if !yield(v) {
					return
				}
			}
		}
	}
	return streamList(c, all, c.render)
}
