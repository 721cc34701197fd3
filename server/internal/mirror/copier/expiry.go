package copier

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// deletion is what is known about records that the source has deleted before they were copied.
type deletion struct {
	there, here topicconfig.Values
	maxAge      time.Duration // of the records
	remaining   int64         // the bytes that the source still has, or -1
	err         error         // why nothing is known
}

// unexpected returns "" if the source's retention explains the deletion, and every limit that does so also applies here.
// Otherwise it says why the records would have been kept. The margins allow for clocks, and for brokers that delete whole segments.
func (d *deletion) unexpected() string {
	there, here := &d.there, &d.here
	byTime := there.Delete && there.Retention >= 0 && d.maxAge >= there.Retention-there.Retention/10
	bySize := there.Delete && there.RetentionBytes >= 0 && (d.remaining < 0 || d.remaining >= there.RetentionBytes/2)
	switch {
	case !byTime && !bySize:
		return "its retention does not explain that"
	case !here.Delete,
		byTime && (here.Retention < 0 || here.Retention > there.Retention),
		bySize && (here.RetentionBytes < 0 || here.RetentionBytes > there.RetentionBytes):
		return "the mirror's configs keep records longer"
	}
	return ""
}

// examineDeletions describes the partitions whose next offset the source no longer has.
func (x *preparation) examineDeletions(broker int32, parts []*part, offsets map[source.Partition]source.Offsets) map[*part]*deletion {
	behind := map[source.Partition]*part{}
	for _, p := range parts {
		begun := len(p.progress.Epochs) > 0 || p.next > 0 || p.Added // A new copy starts wherever the source does.
		if there := offsets[p.Partition]; there.Err == nil && begun && !p.FollowsTrims() && there.Start > max(p.next, p.progress.Start) {
			behind[p.Partition] = p
		}
	}
	configs, failed := x.o.Client.Configs(x.ctx, slices.Collect(maps.Keys(source.ByTopic(behind))))
	deletions, sized := map[*part]*deletion{}, map[source.Partition]*deletion{}
	for name, p := range behind {
		d := &deletion{remaining: -1}
		deletions[p] = d
		if err := failed[p.Topic]; err != nil {
			d.err = fmt.Errorf("the source has deleted offset %d, and its retention is unreadable: %w", p.next, err)
			continue
		}
		d.there, d.here = x.o.ValuesOf(p.Topic, configs[p.Topic])
		d.maxAge, d.err = x.maxMissingAge(p)
		if d.there.RetentionBytes > 0 && !d.there.Compact && !tiered(configs[p.Topic]) { // Other logs can shrink below their limit.
			sized[name] = d
		}
	}
	for name, size := range x.o.Client.Sizes(x.ctx, broker, source.ByTopic(sized)) {
		if d := sized[name]; d != nil {
			d.remaining = size
		}
	}
	return deletions
}

func tiered(configs map[string]source.Config) bool {
	return slices.ContainsFunc([]string{topicconfig.RemoteStorage, "confluent.tier.enable", "redpanda.remote.write"},
		func(name string) bool { return configs[name].Value == "true" })
}

// maxMissingAge returns how old the records after the local log can be. Retention deletes in order, so they
// cannot expire before the last local ones.
func (x *preparation) maxMissingAge(p *part) (time.Duration, error) {
	last, err := readTail(p)
	if err != nil {
		return 0, fmt.Errorf("read the end of the local log: %w", err)
	}
	age := min(time.Since(time.UnixMilli(last.batch.last)), time.Since(p.stats.lastCaughtUp()), time.Since(p.progress.CompleteAt))
	if len(p.progress.Epochs) == 0 && !p.Added || max(p.next, p.progress.Start) < p.progress.End {
		return age, nil // The records are older than the copy.
	}
	return min(age, time.Since(x.topics[p.Topic].Since)), nil
}

// outdatesCompleteAt reports whether the next leader needs a newer time to tell a trim from expiry. The local retention
// sets the pace, because a gap is skipped only if the source's is at least as long.
func (p *part) outdatesCompleteAt(caughtUpAt time.Time) bool {
	return p.Retention >= 0 && !p.FollowsTrims() && caughtUpAt.Sub(p.progress.CompleteAt) > max(p.Retention/8, time.Minute)
}
