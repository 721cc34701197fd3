package registry

import (
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/schema"
)

// onSubject requires a permission for the subject in the path.
func onSubject(op auth.Operation) func(*call) error {
	return func(c *call) error { return c.require(op, c.subject) }
}

func (c *call) require(op auth.Operation, subject string) error {
	return c.Authz.Require(c.who, op, authz.Topic(schema.TopicOf(subject)))
}

func (c *call) requireAdmin() error { return c.Authz.RequireAdmin(c.w, c.r) }

func (c *call) mayRead(subject string) bool {
	return c.Authz.MayDescribe(c.who, auth.Topic, schema.TopicOf(subject))
}

// requireVersion also allows a version that a readable schema references, because deserializers fetch it.
// Its denial is the same whether or not the version exists.
func (c *call) requireVersion(subject string, number int32) error {
	denial := c.require(auth.Describe, subject)
	if denial == nil || number == schema.Latest {
		return denial
	}
	return c.find(func(catalog *schema.Catalog) error {
		if catalog.VersionReadable(subject, number, c.mayRead) {
			return nil
		}
		return denial
	})
}

// readableSchema finds a schema by its id. Its denial does not name the schema's subjects.
func (c *call) readableSchema(catalog *schema.Catalog, id int32) (*schema.Schema, error) {
	s, err := catalog.Schema(id)
	if err == nil && !catalog.Readable(id, c.mayRead) {
		return nil, authz.ForbidSchema(c.who, id)
	}
	return s, err
}

// find is Registry.Find, and also confirms a denial: the subject or reference that makes a schema
// readable may not have reached this node yet.
func (c *call) find(read func(*schema.Catalog) error) error {
	if c.Schemas.View(read) == nil {
		return nil
	}
	if err := c.Schemas.Sync(c.r.Context()); err != nil {
		return err
	}
	return c.Schemas.View(read)
}

// audit records a change that ended with err, unless it has certainly not been applied.
func (c *call) audit(err error, format string, args ...any) {
	if !isRejection(err) {
		c.Authz.RecordChange(c.r.Context(), c.who, fmt.Sprintf(format, args...), err)
	}
}

func isRejection(err error) bool {
	_, ok := errors.AsType[*schema.Error](err)
	return ok
}
