package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/offsetsync"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// switchedLately reports whether consumers may still move here from a source that a planned promotion has fenced.
func (s *Service) switchedLately(m *mirrors.Mirror) bool {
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
		err := s.catalog.Update(ctx, func(c *mirrors.Catalog) error {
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

// groupCopier repeats a standby's copy of the groups. It looks for deleted ones less often, because that reads all local groups.
type groupCopier struct {
	*runner
	deletedAt time.Time
}

// copy is partial until the deletions have covered all topics once, because the offsets of a drill would skip records.
func (c *groupCopier) copy(ctx context.Context) (synced, error) {
	var failed error
	if c.hasListedTopics() && time.Since(c.deletedAt) > 6*c.o.Interval {
		failed = c.deleteGroups(ctx)
		if failed == nil {
			c.deletedAt = time.Now()
		}
	}
	result, err := c.syncGroups(ctx, nil)
	result.partial = result.partial || c.deletedAt.IsZero()
	return result, cmp.Or(err, failed)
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
	since := make(map[string]int64, len(topics))
	for _, name := range topics {
		since[name] = m.Topics[name].Since.UnixMilli()
	}
	return forEach(len(deleted), func(i int) error {
		switch err := r.o.DeleteGroup(ctx, deleted[i]); {
		case errors.Is(err, group.ErrNotEmpty): // members keep the offsets only if they have committed since the copy began
			return r.replaceOffsets(ctx, since, coordinator.MirroredGroup{Group: deleted[i], Complete: true})
		case errors.Is(err, group.ErrUnknownGroup):
			return nil
		default:
			return err
		}
	})
}

func (r *runner) replaceOffsets(ctx context.Context, since map[string]int64, g coordinator.MirroredGroup) error {
	g.DespiteMembers = true
	if result := r.o.Groups.Mirror(ctx, since, []coordinator.MirroredGroup{g})[0]; result.Failed != "" {
		return fmt.Errorf("replace the offsets of group %.100q: %s", g.Group, result.Failed)
	}
	return nil
}

// rewindGroups limits the local offsets to the records that stay, and marks them as copies. It deletes the start markers,
// because a log may begin earlier when it is copied again. With onlyAhead, it keeps the markers, and leaves the groups
// alone whose offsets are within those records.
func (s *standby) rewindGroups(ctx context.Context, forks map[server.TopicID][]int64, onlyAhead bool) error {
	if err := s.forgetSync(ctx, mirrorspec.SyncGroups); err != nil {
		return err
	}
	groups, err := s.o.Groups.List(ctx)
	if err != nil {
		return err
	}
	ends, since := map[string]domain.Takeover{}, map[string]int64{}
	for id, offsets := range forks {
		if e := s.replicas.Cache().TopicByID(id); e != nil {
			ends[e.Topic.Name], since[e.Topic.Name] = domain.Takeover{Ends: offsets}, math.MaxInt64
		}
	}
	return forEach(len(groups), func(i int) error {
		d, err := s.o.Groups.Describe(ctx, groups[i].Group)
		if err != nil {
			return err
		}
		g, lowered := coordinator.MirroredGroup{Group: groups[i].Group, Complete: !onlyAhead, WithoutStarts: true}, false
		for _, o := range d.Offsets {
			if fork, forked := ends[o.Topic]; forked && o.Offset >= 0 {
				end := fork.End(o.Partition)
				lowered, o.Offset = lowered || o.Offset > end, min(o.Offset, end)
				g.Offsets = append(g.Offsets, o)
			}
		}
		if onlyAhead && !lowered {
			return nil
		}
		return s.replaceOffsets(ctx, since, g)
	})
}
