package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/offsetsync"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

const (
	maxPromotionTimeout = 24 * time.Hour
	noTopics            = "the mirror has no topics: check its patterns and its login's permissions, or delete it"
)

// Promote starts a promotion, which the controller runs. A dry run reports what it would wait for or lose now.
func (s *Service) Promote(ctx context.Context, name string, req mirrorspec.PromoteRequest) (mirrorspec.Promotion, error) {
	req.Timeout = cmp.Or(req.Timeout, mirrorspec.DefaultTimeout)
	if !req.Force && (req.QuietFor < 0 || req.Timeout <= req.QuietFor || req.Timeout > maxPromotionTimeout) {
		return mirrorspec.Promotion{}, mirrorspec.Invalidf("the timeout must be longer than the quiet period (%v), and at most 24h", req.QuietFor)
	}
	c, m, err := s.latest(ctx, name)
	if err != nil {
		return mirrorspec.Promotion{}, err
	}
	topics, err := unpromoted(m, req.Topics)
	if err := cmp.Or(checkWhole(m, req.Topics), err); err != nil {
		return mirrorspec.Promotion{}, err
	} else if m.Standby.Writable && !m.Promotion.Running() { // the other cluster may have taken over since
		return mirrorspec.Promotion{}, errorf(mirrorspec.ErrPromotionBlocked, "the promotion of standby %s succeeded at %s, and it has copied nothing since; "+
			"if the other cluster has taken over again, delete it and create it again with adopt", name, m.Promotion.EndedAt.Format(time.RFC3339))
	} else if req.DryRun {
		return s.dryRun(ctx, c, m, topics, req)
	}
	if !req.Force && len(topics) > 0 && !m.Promotion.Running() && len(s.obstacles(m, topics)) == 0 {
		if silent, err := s.checkReachable(ctx, m); err != nil {
			return mirrorspec.Promotion{}, adviseForce(err, silent)
		}
	}
	err = s.catalog.Update(ctx, func(c *mirrors.Catalog) error {
		if _, err := find(c, name); err != nil {
			return err
		}
		m = c.Edit(name)
		return s.begin(m, req)
	})
	if err != nil {
		return mirrorspec.Promotion{}, err
	}
	return *promotionOf(m), nil
}

func unpromoted(m *mirrors.Mirror, patterns []string) ([]string, error) {
	topics, err := selectTopics(m, patterns)
	return slices.DeleteFunc(topics, func(name string) bool { return m.Topics[name].Promoted }), err
}

// begin changes nothing for a repeated request.
func (s *Service) begin(m *mirrors.Mirror, req mirrorspec.PromoteRequest) error {
	topics, err := unpromoted(m, req.Topics)
	running, all := &m.Promotion, len(req.Topics) == 0
	included := (running.All || !all) && !slices.ContainsFunc(topics, func(name string) bool { return !m.Promotes(m.Topics[name]) })
	switch {
	case err != nil:
		return err
	case m.Promoted || running.Running() && included && (running.Force || running.Committed || !req.Force):
		return nil
	case running.Running() && (running.Force || running.Committed || !req.Force):
		return errorf(mirrorspec.ErrPromotionBlocked, "a promotion of other topics is running; wait for it, or cancel it with a pause")
	case len(topics) == 0 && !all && running.State == mirrorspec.PromotionComplete:
		return nil
	case len(m.Topics) == 0 && !req.Force && !m.Settings.Standby:
		return errorf(mirrorspec.ErrPromotionBlocked, noTopics)
	}
	if obstacles := s.obstacles(m, topics); len(obstacles) > 0 && !req.Force {
		return errorf(mirrorspec.ErrPromotionBlocked, "%s", strings.Join(shortened(obstacles), "; "))
	}
	now := s.now()
	m.Promotion = mirrors.Promotion{
		Promotion: mirrorspec.Promotion{ID: running.ID + 1, State: mirrorspec.PromotionRunning, Force: req.Force, StartedAt: now},
		All:       all, QuietFor: req.QuietFor, Deadline: now.Add(req.Timeout), Frozen: req.Force, Earlier: carriedWarnings(running),
	}
	for _, name := range topics {
		t := m.Topics[name]
		t.Promotion = m.Promotion.ID
		m.Topics[name] = t
	}
	m.Revision++
	return nil
}

func (s *Service) fail(p *mirrors.Promotion, blockers []string) {
	p.State, p.EndedAt, p.Frozen, p.Blockers = mirrorspec.PromotionFailed, s.now(), false, shortened(blockers)
}

// obstacles are the blockers of a planned promotion that need an operator.
func (s *Service) obstacles(m *mirrors.Mirror, topics []string) (list []string) {
	if m.Paused {
		return []string{"the mirror is paused: resume it"}
	} else if m.Standby.Halted != "" {
		return []string{m.Standby.Halted}
	}
	for _, name := range topics {
		t := m.Topics[name]
		switch {
		case t.Linked() && s.localTopic(t) == nil: // the next synchronization drops it or starts a new copy
		case t.Stop.Reason != "":
			list = append(list, fmt.Sprintf("%s has stopped (%s)", name, t.Stop.Reason))
		case t.Paused:
			list = append(list, name+" is paused: resume it")
		default:
			for number := range t.Partitions {
				p := source.Partition{Topic: name, Number: number}
				if state := m.Partitions[p]; state.Stop.Reason != "" {
					list = append(list, fmt.Sprintf("%s has stopped (%s)", p, state.Stop.Reason))
				} else if state.UnverifiedTo > 0 {
					list = append(list, fmt.Sprintf("%s may lack tombstones that the source has removed: run chronik mirror verify %s", p, m.Name))
				}
			}
		}
	}
	return list
}

// observation is one look at both sides of a planned promotion.
type observation struct {
	ends    map[source.Partition]int64 // the source's high watermarks
	commits map[string]string          // by group
	// trimmed are the partitions whose oldest records only the source has. deletedGroups have offsets only here.
	trimmed, deletedGroups []string
	reports                reports
	// retained are the ranges of records that the source has deleted and the copy has not.
	retained []string
	// warnings are about the source's producers.
	warnings []string
	// busy says why the source is not quiet, and behind why the copy is incomplete.
	busy, behind []string
}

// observe reads the source first, so equal ends mean that the copy has all that the source had.
func (s *Service) observe(ctx context.Context, client *source.Client, m *mirrors.Mirror, topics []string) (o observation) {
	o.ends = map[source.Partition]int64{}
	metadata, err := client.Describe(ctx, append([]string{}, topics...))
	if err != nil {
		o.busy = []string{err.Error()}
		return o
	}
	leaders := map[source.Partition]source.Leader{}
	for _, name := range topics {
		t, err := metadata.Find(name, m.Topics[name].Source)
		for number := 0; err == nil && number < max(len(t.Leaders), int(m.Topics[name].Partitions)); number++ {
			p := source.Partition{Topic: name, Number: int32(number)}
			leaders[p], err = t.Leader(p)
		}
		if err != nil {
			o.busy = append(o.busy, err.Error())
		}
	}
	if len(o.busy) > 0 {
		return o
	}
	offsets := client.Offsets(ctx, leaders)
	if len(m.Settings.Groups) > 0 && len(topics) > 0 {
		if groups, err := offsetsync.Active(ctx, client.Client, m.Settings.MatchesGroup, topics); err != nil {
			o.busy = append(o.busy, err.Error())
		} else if len(groups) > 0 {
			o.busy = append(o.busy, "groups have members at the source: "+listed(groups))
		} else if o.commits, err = offsetsync.Commits(ctx, client.Client, m.Settings.MatchesGroup, topics); err != nil {
			o.busy, o.commits = append(o.busy, err.Error()), nil
		}
		if groups, err := offsetsync.ActiveShareGroups(ctx, client.Client, m.Settings.MatchesGroup, topics); err != nil {
			o.busy = append(o.busy, err.Error())
		} else if len(groups) > 0 {
			o.busy = append(o.busy, "share groups have members at the source: "+listed(groups))
		}
	}
	o.reports = s.gather(ctx, s.catalog.Load(), m)
	for _, p := range sortedPartitions(offsets) {
		there, here := offsets[p], s.position(o.reports, m.Topics[p.Topic], p)
		if there.Err == nil && here.Start > there.Start {
			o.trimmed = append(o.trimmed, p.String())
		} else if to := min(there.Start, here.LocalEnd); there.Err == nil && here.Start < to {
			o.retained = append(o.retained, fmt.Sprintf("%s before offset %d", p, to))
		}
		switch o.ends[p] = there.End; {
		case there.Err != nil:
			o.busy = append(o.busy, fmt.Sprintf("%s at the source: %v", p, there.Err))
		case there.Stable < there.End:
			o.busy = append(o.busy, fmt.Sprintf("%s has an open transaction at the source, from offset %d", p, there.Stable))
		case here.LocalEnd < 0:
			o.behind = append(o.behind, fmt.Sprintf("%s has no local leader", p))
		case s.o.Mutation.PromotesEarly:
		case here.LocalEnd != there.End:
			o.behind = append(o.behind, strings.TrimSuffix(fmt.Sprintf("%s ends at offset %d, and its source at %d: %s", p, here.LocalEnd, there.End, here.Error), ": "))
		case !here.Settled || !here.isCheckedIn(leaders[p].Epoch): // equal ends do not prove equal records
			o.behind = append(o.behind, here.notChecked(p).Error())
		}
	}
	return o
}

func (r *partitionReport) isCheckedIn(epoch int32) bool {
	return r.CheckedIn != nil && *r.CheckedIn == epoch
}

func (r *partitionReport) notChecked(p source.Partition) error {
	return fmt.Errorf("%s is being checked against the source: %s", p, cmp.Or(r.Error, "a leader has changed"))
}

func sortedPartitions[V any](m map[source.Partition]V) []source.Partition {
	return slices.SortedFunc(maps.Keys(m), func(a, b source.Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
	})
}

// activity describes the writes and commits since an earlier observation.
func (o *observation) activity(earlier *observation) (list []string) {
	topics, groups := map[string]bool{}, map[string]bool{}
	for p, end := range o.ends {
		if was, known := earlier.ends[p]; known && was != end {
			topics[p.Topic] = true
		}
	}
	for group, offsets := range o.commits {
		if earlier.commits != nil && earlier.commits[group] != offsets {
			groups[group] = true
		}
	}
	if len(topics) > 0 {
		list = append(list, "producers write at the source: "+listed(slices.Sorted(maps.Keys(topics))))
	}
	if len(groups) > 0 {
		list = append(list, "groups commit offsets at the source: "+listed(slices.Sorted(maps.Keys(groups))))
	}
	return list
}

// findDeletedGroups completes the last observation of a promotion.
func (s *Service) findDeletedGroups(ctx context.Context, o *observation, topics []string) (err error) {
	if o.commits != nil {
		o.deletedGroups, err = offsetsync.Deleted(ctx, s.o.Groups, topics, o.commits)
	}
	return err
}

// syncFailures lists the metadata that cannot be copied now. It omits the errors of topics, which may concern others.
func syncFailures(m *mirrors.Mirror, topics []string, report *syncReport) (list []string) {
	report = cmp.Or(report, &syncReport{})
	for _, topic := range topics {
		if why := report.Outdated[topic]; why != "" && len(m.Settings.Groups) > 0 {
			list = append(list, why)
		}
	}
	for _, sync := range report.of(m) {
		if sync.Error != "" && sync.Kind != mirrorspec.SyncTopics {
			list = append(list, fmt.Sprintf("%s cannot be copied: %s", sync.Kind, sync.Error))
		}
	}
	return list
}

func (s *Service) dryRun(ctx context.Context, c *mirrors.Catalog, m *mirrors.Mirror, topics []string, req mirrorspec.PromoteRequest) (mirrorspec.Promotion, error) {
	p := mirrorspec.Promotion{State: mirrorspec.PromotionDryRun, Force: req.Force, Topics: append([]string{}, topics...), StartedAt: s.now()}
	var o observation
	if m.Settings.Standby {
		var active []string
		if !req.Force && !m.Promoted {
			var err error
			if p.Blockers, active, err = s.previewSwitch(ctx, m, topics); err != nil {
				return p, err
			}
		}
		p.Blockers, o.warnings = shortened(p.Blockers), s.standbyWarnings(ctx, active)
		if req.Force {
			o.warnings = append(s.previewRewrites(ctx, m), o.warnings...)
		}
	} else if !req.Force && len(m.Topics) == 0 {
		p.Blockers = []string{noTopics}
	} else if !req.Force && len(topics) > 0 {
		if p.Blockers = shortened(s.obstacles(m, topics)); len(p.Blockers) == 0 {
			if _, err := s.checkReachable(ctx, m); err != nil {
				return p, err
			}
			client, err := source.Connect(&m.Settings, knownSource(m), s.dialer.Dial)
			if err != nil {
				return p, err
			}
			defer client.Close()
			first := s.observe(ctx, client, m, topics)
			retry.Sleep(ctx, min(req.QuietFor, time.Second))
			o = s.observe(ctx, client, m, topics)
			p.Blockers = shortened(slices.Concat(o.activity(&first), o.busy, o.behind, syncFailures(m, topics, o.reports.sync)))
			if err := s.findDeletedGroups(ctx, &o, topics); err != nil {
				return p, err
			}
		}
	}
	o.warnings = append(o.warnings, s.revocationWarnings(ctx, m, topics, &p)...)
	if !req.Force && !m.Settings.Standby {
		o.warnings = append(o.warnings, s.slowProducers(ctx, m, topics, req.QuietFor, choreTimeout)...)
	}
	o.reports = s.gather(ctx, c, m)
	p.Partitions = s.assess(&p, m, topics, &o)
	return p, nil
}
