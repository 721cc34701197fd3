// Package offsetsync copies the committed offsets of consumer groups from a mirror's source, and finds the groups
// that still consume there. It keeps no state: the group coordinator decides which offsets have changed, and which
// groups are in use in this cluster.
package offsetsync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

// Groups stores offsets in this cluster.
type Groups interface {
	Mirror(ctx context.Context, since map[string]int64, groups []coordinator.MirroredGroup) []coordinator.MirrorResult
	Describe(ctx context.Context, id string) (coordinator.Description, error)
	List(ctx context.Context) ([]*group.Metadata, error)
}

var _ Groups = (*coordinator.Front)(nil)

// Partition identifies a partition on both sides.
type Partition struct {
	Topic     string
	Partition int32
}

// Log describes a local partition.
type Log struct {
	Start, End int64     // the log start offset and the high watermark
	Since      time.Time // when the mirror took over the topic
}

// Request describes one copy.
type Request struct {
	Source *kgo.Client
	Local  Groups
	Match  func(group string) bool
	Topics []string
	// Logs is called after the source's offsets are read, so that few are clamped. A partition that
	// it omits is not copied.
	Logs func(ctx context.Context) map[Partition]Log
	// Stable makes a group fail if an open transaction at the source has committed offsets for it.
	Stable bool
	// Overwrite replaces the offsets of groups that are in use here too, and deletes those that a group lacks at the source.
	Overwrite bool
}

// Result describes the groups that have offsets on the topics at the source.
type Result struct {
	Matched []string // all matching groups, even those without such offsets
	Copied  int      // groups that now have the source's offsets, whether or not they changed
	Skipped []string // "GROUP: reason", sorted
	Omitted []string // "GROUP: reason" for those with an offset on a partition that Logs omits, sorted
	Clamped []string // copied groups with an offset beyond the local end, sorted
	// Outdated describes, by topic, a skipped group that would continue from an older copy of its offsets, or from none.
	Outdated map[string]string
}

// Sync copies the offsets of the matching groups. If some groups fail, it copies the others, and returns both
// their result and an error.
func Sync(ctx context.Context, r Request) (Result, error) {
	var res Result
	if len(r.Topics) == 0 {
		return res, nil
	}
	topics := setOf(r.Topics)
	listing, cancel := partOf(ctx, 3)
	defer cancel()
	listed, listErr := listGroups(listing, r.Source, r.Match)
	fetching, cancel := partOf(ctx, 2)
	defer cancel()
	res.Matched = slices.Sorted(maps.Keys(listed))
	offsets, failed := fetchOffsets(fetching, r.Source, res.Matched, topics, r.Stable)
	if len(offsets) == 0 {
		return res, errors.Join(listErr, failed.err())
	}

	logs, since := r.Logs(ctx), map[string]int64{}
	for p, l := range logs {
		if topics[p.Topic] && r.Overwrite {
			since[p.Topic] = math.MaxInt64
		} else if topics[p.Topic] {
			since[p.Topic] = l.Since.UnixMilli()
		}
	}
	var groups []coordinator.MirroredGroup
	clamped := map[string]bool{}
	for _, id := range slices.Sorted(maps.Keys(offsets)) {
		g := coordinator.MirroredGroup{Group: id, DespiteMembers: r.Overwrite}
		g.Offsets, clamped[id] = Clamp(offsets[id], logs)
		omitted := slices.IndexFunc(offsets[id], func(o coordinator.Committed) bool {
			_, ok := logs[Partition(o.TopicPartition)]
			return !ok
		})
		if omitted >= 0 {
			o := offsets[id][omitted]
			res.Omitted = append(res.Omitted, fmt.Sprintf("%s: %s/%d is not being copied", id, o.Topic, o.Partition))
		}
		g.Complete = r.Overwrite && omitted < 0
		if len(g.Offsets) > 0 {
			groups = append(groups, g)
		}
	}
	for i, stored := range r.Local.Mirror(ctx, since, groups) {
		switch id := groups[i].Group; {
		case stored.Failed != "":
			failed[id] = fmt.Errorf("store its offsets: %s", stored.Failed)
		case stored.Skipped != "":
			res.Skipped = append(res.Skipped, id+": "+stored.Skipped)
			stale, err := outdated(ctx, r.Local, groups[i], logs)
			if err != nil {
				failed[id] = fmt.Errorf("read its local offsets: %w", err)
			}
			for _, topic := range stale {
				if res.Outdated == nil {
					res.Outdated = map[string]string{}
				}
				res.Outdated[topic] = fmt.Sprintf("the offsets of group %.100q on %s are outdated here, because %s", id, topic, stored.Skipped)
			}
		default:
			if res.Copied++; clamped[id] {
				res.Clamped = append(res.Clamped, id)
			}
		}
	}
	slices.Sort(res.Skipped)
	return res, errors.Join(listErr, failed.err())
}

// Latest returns one group's offsets on the topics at the source. It fails while a transaction may change them.
func Latest(ctx context.Context, source *kgo.Client, id string, topics []string) ([]coordinator.Committed, error) {
	offsets, failed := fetchOffsets(ctx, source, []string{id}, setOf(topics), true)
	if errors.Is(failed[id], kerr.GroupAuthorizationFailed) { // Sync does not see such a group either
		return nil, nil
	}
	return offsets[id], failed[id]
}

// Clamp limits offsets to the local logs, and omits those without one. It reports whether any was beyond its log's end.
func Clamp(offsets []coordinator.Committed, logs map[Partition]Log) (local []coordinator.Committed, beyond bool) {
	for _, o := range offsets {
		if l, ok := logs[Partition(o.TopicPartition)]; ok {
			beyond = beyond || o.Offset > l.End
			o.Offset = min(max(o.Offset, l.Start), l.End)
			local = append(local, o)
		}
	}
	return local, beyond
}

// outdated returns the topics on which a local group has neither the source's offsets nor commits of its own.
func outdated(ctx context.Context, local Groups, g coordinator.MirroredGroup, logs map[Partition]Log) (topics []string, _ error) {
	described, err := local.Describe(ctx, g.Group)
	if errors.Is(err, group.ErrUnknownGroup) || errors.Is(err, group.ErrInvalidGroup) {
		if !slices.ContainsFunc(g.Offsets, func(o coordinator.Committed) bool { return len(o.Metadata) > group.MaxOffsetMetadata }) {
			return nil, nil // its name cannot be used here at all
		}
	} else if err != nil {
		return nil, err
	}
	here, copied := map[group.TopicPartition]group.Commit{}, map[group.TopicPartition]bool{}
	for _, o := range described.Offsets {
		here[o.TopicPartition] = o.Commit
	}
	for _, tp := range described.Copied {
		copied[tp] = true
	}
	for _, o := range g.Offsets {
		c, found := here[o.TopicPartition]
		l := logs[Partition(o.TopicPartition)]
		if own := !copied[o.TopicPartition] && c.At >= l.Since.UnixMilli(); !found || !own && max(c.Offset, l.Start) != o.Offset {
			topics = append(topics, o.Topic)
		}
	}
	return topics, nil
}

// Deleted returns the groups that have copied offsets on the topics, and none in a result of Commits.
func Deleted(ctx context.Context, local Groups, topics []string, commits map[string]string) (deleted []string, err error) {
	groups, err := local.List(ctx)
	wanted := setOf(topics)
	for _, g := range groups {
		if _, exists := commits[g.Group]; exists || err != nil {
			continue
		}
		var described coordinator.Description
		if described, err = local.Describe(ctx, g.Group); errors.Is(err, group.ErrUnknownGroup) {
			err = nil
		} else if slices.ContainsFunc(described.Copied, func(tp group.TopicPartition) bool { return wanted[tp.Topic] }) {
			deleted = append(deleted, g.Group)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read the local groups: %w", err)
	}
	return deleted, nil
}

// partOf limits a step to 1/n of the remaining time, so that a broker that does not respond leaves time for
// the groups of the others.
func partOf(ctx context.Context, n time.Duration) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(deadline)/n)
	}
	return context.WithCancel(ctx)
}

// failures are errors by group.
type failures map[string]error

// err returns the error of the first group, and counts the others.
func (f failures) err() error {
	if len(f) == 0 {
		return nil
	}
	first := slices.Min(slices.Collect(maps.Keys(f)))
	if len(f) == 1 {
		return fmt.Errorf("group %.300q: %w", first, f[first])
	}
	return fmt.Errorf("%d groups failed, including %.300q: %w", len(f), first, f[first])
}

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}
