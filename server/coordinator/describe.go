package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/internal/route"
)

// Describe is a group as it is now: group.ErrUnknownGroup if there is none.
func (c *Coordinator) Describe(ctx context.Context, id string) (*group.Metadata, error) {
	s, err := c.currentShardOf(ctx, id)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e, err := s.entry(id, false)
	if err != nil {
		return nil, err
	}
	return e.g.Describe(), nil
}

// Listing is which groups are listed: those that begin with Prefix, behind After,
// the first Limit of them by name. The zero value is all.
type Listing struct {
	Prefix string `json:",omitempty"`
	After  string `json:",omitempty"`
	Limit  int    `json:",omitempty"`
}

func (l *Listing) has(id string) bool { return id > l.After && strings.HasPrefix(id, l.Prefix) }

// Cut sorts groups and leaves those of the listing.
func (l *Listing) Cut(list []*group.Metadata) []*group.Metadata {
	list = slices.DeleteFunc(list, func(md *group.Metadata) bool { return !l.has(md.Group) })
	slices.SortFunc(list, func(a, b *group.Metadata) int { return strings.Compare(a.Group, b.Group) })
	list = slices.CompactFunc(list, func(a, b *group.Metadata) bool { return a.Group == b.Group }) // an older release also lists a group that has just moved to it
	if l.Limit > 0 && len(list) > l.Limit {
		list = list[:l.Limit]
	}
	return list
}

// names are the groups of a shard that the listing may have, when it has list
// already: only these need to be described.
func (l *Listing) names(groups map[string]*entry, list []*group.Metadata) (names []string) {
	full := l.Limit > 0 && len(list) >= l.Limit
	for id := range groups {
		if l.has(id) && (!full || id < list[l.Limit-1].Group) {
			names = append(names, id)
		}
	}
	if l.Limit > 0 && len(names) > l.Limit {
		slices.Sort(names)
		names = names[:l.Limit]
	}
	return names
}

// List are the groups that this node coordinates, by name, without their
// members.
func (c *Coordinator) List(ctx context.Context) ([]*group.Metadata, error) {
	return c.Page(ctx, Listing{})
}

// Page returns the part of List that l selects. It describes few other groups.
func (c *Coordinator) Page(ctx context.Context, l Listing) ([]*group.Metadata, error) {
	return c.page(ctx, l, nil)
}

func (c *Coordinator) page(ctx context.Context, l Listing, partitions []int32) ([]*group.Metadata, error) {
	var list []*group.Metadata
	err := route.Visit(ctx, c.shards, c.router.Topic, partitions, func(s *shard) error {
		s.mu.Lock()
		for _, id := range l.names(s.groups, list) {
			md := s.groups[id].g.Describe()
			md.Members = nil
			list = append(list, md)
		}
		s.mu.Unlock()
		if l.Limit > 0 {
			list = l.Cut(list)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list groups: %w", err)
	}
	return l.Cut(list), nil
}
