package schema

import (
	"context"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// AllVersions tells Check to compare as Register does.
const AllVersions = 0

// comparisons are those that a request has passed, which a retry after a conflict skips.
type comparisons map[comparison]bool

type comparison struct {
	candidate *candidate
	earlier   *Schema
	level     Level
}

// Check returns why a schema is incompatible with a version, Latest or AllVersions, under the subject's level.
func (r *Registry) Check(ctx context.Context, q Request, version int32) (reasons []string, err error) {
	if err := q.clean(); err != nil {
		return nil, err
	}
	if err := r.awaitSync(ctx); err != nil {
		return nil, err
	}
	c, err := r.candidate(q, false)
	if err != nil {
		return nil, err
	}
	_, reasons, err = r.incompatibilities(ctx, q.Subject, c, version, comparisons{})
	return reasons, err
}

// incompatibilities returns the reasons for the newest version that has any.
func (r *Registry) incompatibilities(ctx context.Context, subject string, c *candidate, version int32, passed comparisons,
) (level Level, reasons []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	var earlier []Registered
	err = r.View(func(c *Catalog) (err error) {
		level = c.Settings(subject).Config.Level
		earlier, err = versionsToCompare(c, subject, version, level)
		return err
	})
	if err != nil {
		return level, nil, err
	}
	for _, old := range slices.Backward(earlier) {
		key := comparison{c, old.Schema, level}
		if passed[key] {
			continue
		}
		if ctx.Err() != nil {
			return level, nil, fmt.Errorf("%w: the comparison with %d versions timed out", server.ErrUnavailable, len(earlier))
		}
		if reasons, err = r.compare(c, old, level); err != nil || len(reasons) > 0 {
			return level, reasons[:min(len(reasons), codec.MaxIncompatibilities)], err
		}
		passed[key] = true
	}
	return level, nil, nil
}

func versionsToCompare(c *Catalog, subject string, number int32, level Level) (list []Registered, err error) {
	if number > 0 {
		v, s, err := c.Version(subject, number, false)
		return []Registered{{Version: v, Schema: s}}, err
	}
	versions, _ := c.Versions(subject, false) // a first version is always compatible
	if _, _, transitive := level.Checks(); len(versions) > 1 && (number == Latest || !transitive) {
		versions = versions[len(versions)-1:]
	}
	for _, v := range versions {
		s, err := c.Schema(v.ID)
		if err != nil {
			return nil, err
		}
		list = append(list, Registered{Version: v, Schema: s})
	}
	return list, nil
}

func (r *Registry) compare(c *candidate, old Registered, level Level) (reasons []string, err error) {
	const newName = "the new schema"
	oldName := fmt.Sprintf("version %d", old.Version.Number)
	backward, forward, _ := level.Checks()
	switch {
	case !backward && !forward:
		return nil, nil
	case c.Type != old.Schema.Type:
		return []string{fmt.Sprintf("%s has the type %s, but %s has the type %s", newName, c.Type, oldName, old.Schema.Type)}, nil
	}
	defer r.parser.candidateSlots.acquire()()
	parsed, err := r.codec(old.Schema)
	if err != nil {
		return nil, err
	}
	if backward {
		reasons = c.parsed.Incompatibilities(parsed, newName, oldName)
	}
	if forward {
		reasons = append(reasons, parsed.Incompatibilities(c.parsed, oldName, newName)...)
	}
	return reasons, nil
}
