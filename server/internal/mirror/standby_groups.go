package mirror

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/mirror/catalog"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/mirrorspec"
	"github.com/chroniklog/chronik/server/internal/mirror/offsetsync"
)

// switchedLately reports whether consumers may still move here from a source that a planned promotion has fenced.
func (s *Service) switchedLately(m *catalog.Mirror) bool {
	const moveWindow = time.Hour
	return m.Standby.Takeover != 0 && !m.Promotion.Force && s.now().Sub(time.UnixMilli(m.Standby.Takeover)) < moveWindow &&
		(!m.Standby.Writable || s.meta.ReadOnly().Reason() == "")
}

// DetachGroup implements coordinator.Options.DetachGroup.
func (s *Service) DetachGroup(ctx context.Context, group string) error {
	for name, m := range s.catalog.Load().Mirrors {
		if !s.switchedLately(m) || m.Standby.HasDetached(group) {
			continue
		}
		err := s.catalog.Update(ctx, func(c *catalog.Catalog) error {
			if m := c.Edit(name); m != nil {
				m.Standby.Detach(group)
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("%w: detach group %.100q from mirror %s: %v", coordinator.ErrLoading, group, name, err)
		}
		s.o.Logger.Info("a group no longer gets its commits from the former source, because offsets are deleted", "mirror", name, "group", group)
	}
	return nil
}

// deleteGroups deletes the copied groups that have no offsets at the source.
func (r *runner) deleteGroups(ctx context.Context) error {
	m, err := r.mirror()
	if err != nil {
		return err
	}
	topics := r.followed(m)
	commits, err := offsetsync.Commits(ctx, r.client.Client, m.Settings.MatchesGroup, topics)
	if err != nil {
		return err
	}
	deleted, err := offsetsync.Deleted(ctx, r.o.Groups, topics, commits)
	if err != nil || len(deleted) == 0 {
		return err
	}
	if _, err := r.ask(ctx, feed.Request{}); err != nil { // the offsets may have been another cluster's
		return err
	}
	if m, err := r.confirm(ctx); err != nil || m.Promoted {
		return err
	}
	return forEach(len(deleted), func(i int) error {
		if err := r.o.DeleteGroup(ctx, deleted[i]); !errors.Is(err, group.ErrNotEmpty) && !errors.Is(err, group.ErrUnknownGroup) {
			return err
		}
		return nil
	})
}

// rewindGroups limits the local offsets to the records that stay, and marks them as copies. With
// onlyAhead, it leaves the groups alone whose offsets are within those records.
func (s *standby) rewindGroups(ctx context.Context, forks map[server.TopicID][]int64, onlyAhead bool) error {
	if err := s.forgetSync(ctx, mirrorspec.SyncGroups); err != nil {
		return err
	}
	groups, err := s.o.Groups.List(ctx)
	if err != nil {
		return err
	}
	return forEach(len(groups), func(i int) error {
		d, err := s.o.Groups.Describe(ctx, groups[i].Group)
		if err != nil {
			return err
		}
		g, since, lowered := coordinator.MirroredGroup{Group: groups[i].Group, DespiteMembers: true}, map[string]int64{}, false
		for _, o := range d.Offsets {
			if e, _ := s.replicas.Cache().Topic(o.Topic); e != nil && forks[e.Topic.ID] != nil && o.Offset >= 0 {
				end := domain.Takeover{Ends: forks[e.Topic.ID]}.End(o.Partition)
				lowered, o.Offset = lowered || o.Offset > end, min(o.Offset, end)
				g.Offsets, since[o.Topic] = append(g.Offsets, o), math.MaxInt64
			}
		}
		if len(g.Offsets) == 0 || onlyAhead && !lowered {
			return nil
		}
		if r := s.o.Groups.Mirror(ctx, since, []coordinator.MirroredGroup{g})[0]; r.Failed != "" {
			return fmt.Errorf("lower the offsets of group %.100q: %s", g.Group, r.Failed)
		}
		return nil
	})
}
