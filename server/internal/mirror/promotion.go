package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

const (
	// skippedSchemaIDs keeps a forced promotion from reusing the ids of schemas that were not copied.
	skippedSchemaIDs = 10_000
	// skippedProducerIDs keeps a producer that was not restarted from sharing its id with a local one.
	skippedProducerIDs = 1 << 32
	// settleTimeout is how long a forced promotion waits for the local leaders and their followers.
	settleTimeout = 10 * time.Second
)

// promote takes one step of the running promotion. Each step is safe to repeat on the next controller.
func (r *runner) promote(ctx context.Context) {
	m, err := r.confirm(ctx) // a new controller may not yet have applied its predecessor's commit
	switch {
	case err != nil || !m.Promotion.Running():
	case m.Promotion.Committed:
		err = r.complete(ctx, m)
	case m.Promotion.Force:
		err = r.force(ctx, m)
	default:
		err = r.attempt(ctx, m)
	}
	if err != nil && ctx.Err() == nil {
		if !errors.Is(err, errSuperseded) {
			_ = r.showBlockers(ctx, []string{err.Error()}) // it is retried either way
		}
		retry.Sleep(ctx, r.pollInterval())
	}
}

func (r *runner) pollInterval() time.Duration { return max(r.o.Interval/20, 10*time.Millisecond) }

func (r *runner) showBlockers(ctx context.Context, blockers []string) error {
	if m, err := r.mirror(); err != nil || slices.Equal(m.Promotion.Blockers, shortened(blockers)) {
		return err
	}
	return r.update(ctx, func(m *mirrors.Mirror) error {
		if m.Promotion.Running() {
			m.Promotion.Blockers = shortened(blockers)
		}
		return nil
	})
}

func (r *runner) freeze(ctx context.Context, frozen bool) error {
	return r.update(ctx, func(m *mirrors.Mirror) error {
		if m.Promotion.Running() && !m.Promotion.Committed {
			m.Promotion.Frozen = frozen
		}
		return nil
	})
}

// promoting lists the topics that the running promotion has yet to promote.
func promoting(m *mirrors.Mirror) (topics []string) {
	for name, t := range m.Topics {
		if m.Promotes(t) && !t.Promoted {
			topics = append(topics, name)
		}
	}
	slices.Sort(topics)
	return topics
}

// attempt waits for a quiet source, and then tries to commit a planned promotion. After its deadline, it fails it.
func (r *runner) attempt(ctx context.Context, m *mirrors.Mirror) error {
	remaining := m.Promotion.Deadline.Sub(r.now())
	if remaining <= 0 {
		return r.giveUp(ctx, func(blockers []string) []string { return append([]string{"the timeout has expired"}, blockers...) })
	}
	if err := r.freeze(ctx, false); err != nil {
		return err
	} else if r.standby != nil {
		return r.standby.switchOver(ctx, remaining)
	}
	limited, cancel := context.WithTimeout(ctx, remaining)
	defer cancel()
	stop := r.startSyncs(ctx, m)
	quiet, obstacles, err := r.awaitQuiet(limited, m.Promotion.QuietFor)
	stop()
	if len(obstacles) > 0 {
		return r.giveUp(ctx, func([]string) []string { return obstacles })
	} else if err == nil {
		err = r.finish(limited, quiet)
	}
	if limited.Err() != nil { // the stored blockers say more than this error
		return nil
	}
	return err
}

func (r *runner) giveUp(ctx context.Context, why func(blockers []string) []string) error {
	return r.update(ctx, func(m *mirrors.Mirror) error {
		if p := &m.Promotion; p.Running() && !p.Committed {
			r.fail(p, why(p.Blockers))
			r.o.Logger.Warn("a planned promotion has failed; mirroring continues", "mirror", r.name, "blockers", p.Blockers)
		}
		return nil
	})
}

// awaitQuiet returns its last observation once the source has stood still for long enough, and the copy has reached its ends.
func (r *runner) awaitQuiet(ctx context.Context, quietFor time.Duration) (last *observation, obstacles []string, err error) {
	var since time.Time
	var activity []string
	last = &observation{}
	for ; r.unusable == nil; retry.Sleep(ctx, r.pollInterval()) {
		m, err := r.mirror()
		if err != nil {
			return nil, nil, err
		} else if m.Promotion.Committed { // by a proposal whose outcome was unknown
			return nil, nil, errSuperseded
		}
		topics := promoting(m)
		if obstacles := r.obstacles(m, topics); len(obstacles) > 0 {
			return nil, obstacles, nil
		}
		began := time.Now()
		o := r.observe(ctx, r.client, m, topics)
		if ctx.Err() != nil {
			return nil, nil, ctx.Err()
		}
		if active := o.activity(last); len(o.busy)+len(active) > 0 || last.ends == nil || !maps.Equal(o.ends, last.ends) {
			since, activity = time.Now(), active
		}
		last = &o
		blockers := slices.Concat(o.busy, o.behind, syncFailures(m, topics, o.reports.sync))
		if quietFor > 0 && began.Sub(since) < quietFor {
			if blockers = slices.Concat(activity, blockers); len(blockers) == 0 {
				blockers = []string{fmt.Sprintf("the source has not yet been quiet for %v", quietFor)}
			}
		}
		if len(blockers) == 0 {
			return last, nil, nil
		} else if err := r.showBlockers(ctx, blockers); err != nil {
			return nil, nil, err
		}
	}
	return nil, []string{r.unusable.Error()}, nil
}

// finish stops the copying, copies the metadata once more, and commits the promotion if the source is unchanged.
func (r *runner) finish(ctx context.Context, quiet *observation) error {
	if err := r.freeze(ctx, true); err != nil {
		return err
	}
	m, err := r.mirror()
	if err != nil {
		return err
	}
	topics := promoting(m)
	only := append([]string{}, topics...)
	if m.Promotion.All {
		only = nil
	}
	err = r.sync(ctx, mirrorspec.SyncTopics, func(ctx context.Context) (synced, error) { return r.syncTopics(ctx, only) })
	if err == nil && m.Settings.Schemas != "" {
		err = r.sync(ctx, mirrorspec.SyncSchemas, func(ctx context.Context) (synced, error) { return r.syncSchemas(ctx, true) })
	}
	if err == nil && m.Settings.ACLs {
		err = r.sync(ctx, mirrorspec.SyncACLs, r.syncACLs)
	}
	if err == nil && len(m.Settings.Groups) > 0 && len(topics) > 0 {
		err = r.sync(ctx, mirrorspec.SyncGroups, func(ctx context.Context) (synced, error) { return r.syncGroups(ctx, topics) })
	}
	if err == nil {
		m, err = r.mirror()
	}
	if err != nil {
		return err
	}
	warnings := slices.Concat(r.revocationWarnings(ctx, m, topics, &m.Promotion.Promotion), r.slowProducers(ctx, m, topics, m.Promotion.QuietFor, pauseSearchTimeout))
	o := r.observe(ctx, r.client, m, topics)
	o.warnings = warnings
	if blockers := slices.Concat(o.activity(quiet), o.busy, o.behind); len(blockers) > 0 {
		return errors.New(listed(blockers))
	} else if !maps.Equal(o.ends, quiet.ends) {
		return errNewAtSource
	} else if err := r.findDeletedGroups(ctx, &o, topics); err != nil {
		return err
	}
	for p, report := range o.reports.partitions {
		report.SourceEnd, report.SourceSeenAt = o.ends[p], r.now()
		o.reports.partitions[p] = report
	}
	return r.commit(ctx, m, topics, &o)
}

var errNewAtSource = errors.New("the source has new topics or partitions")

// force needs no source. It waits briefly for the copied records to be committed, so that its report is exact.
func (r *runner) force(ctx context.Context, m *mirrors.Mirror) error {
	topics := promoting(m)
	var all reports
	unsettled := func() bool {
		all = r.gather(ctx, r.catalog.Load(), m)
		return slices.ContainsFunc(topics, func(name string) bool {
			e := r.localTopic(m.Topics[name])
			for number := 0; e != nil && e.Values.Mirror != "" && number < len(e.Partitions); number++ {
				if !all.partitions[source.Partition{Topic: name, Number: int32(number)}].Settled {
					return true
				}
			}
			return false
		})
	}
	if unsettled() {
		retry.Loop(ctx, settleTimeout, func(ctx context.Context) bool { return retry.Sleep(ctx, 50*time.Millisecond) }, unsettled)
	}
	o := observation{reports: all, warnings: r.revocationWarnings(ctx, m, topics, &m.Promotion.Promotion)}
	if r.standby != nil {
		o.warnings = r.standbyWarnings(ctx, nil)
	}
	return r.commit(ctx, m, topics, &o)
}

// commit stores that the topics are promoted. From then on, the promotion cannot fail.
func (r *runner) commit(ctx context.Context, seen *mirrors.Mirror, topics []string, o *observation) error {
	highest := int64(0)
	if r.standby != nil {
		r.meta.View(func(img *meta.Image) { highest = img.NextProducer() })
	}
	for _, name := range topics {
		for t, number := seen.Topics[name], int32(0); number < t.Partitions; number++ {
			progress, _ := r.catalog.Progress(mirrors.ProgressKey{Link: t.Link, Partition: number})
			highest = max(highest, progress.Producer)
		}
	}
	if err := r.reserveProducerIDs(ctx, highest); err != nil {
		return err
	}
	return r.update(ctx, func(m *mirrors.Mirror) error {
		p := &m.Promotion
		if !p.Running() || p.Committed || !p.Frozen {
			return errSuperseded
		} else if !slices.Equal(promoting(m), topics) {
			return errNewAtSource
		} else if obstacles := r.obstacles(m, topics); !p.Force && len(obstacles) > 0 {
			return errors.New(listed(obstacles))
		}
		for _, at := range r.assess(&p.Promotion, m, topics, o) {
			name := source.Partition{Topic: at.Topic, Number: at.Partition}
			m.Partitions[name] = mirrors.Partition{Lost: m.Partitions[name].Lost, Promoted: &at.Position}
		}
		for _, name := range topics {
			if t := m.Topics[name]; r.localTopic(t) == nil {
				m.Forget(name)
			} else {
				t.Promoted, t.Promotion, t.Forced, t.Paused, t.Stop = true, p.ID, p.Force, false, mirrors.Stop{}
				m.Topics[name] = t
			}
		}
		if r.standby != nil {
			r.planTakeover(m)
		}
		p.Committed, p.Blockers = true, nil
		if rest, _ := unpromoted(m, nil); len(rest) == 0 {
			m.Promoted, m.Paused, m.Restored, m.LastSync = true, false, false, mirrors.LastSync{}
		}
		return nil
	})
}

// reserveProducerIDs makes the cluster issue only ids far above those of a source.
func (s *Service) reserveProducerIDs(ctx context.Context, highest int64) error {
	return s.meta.ProposeAndAwait(ctx, "reserve producer ids", &meta.RestoreProducers{Next: highest + skippedProducerIDs})
}

// complete opens the registry before the topics, because producers register their schemas first.
func (r *runner) complete(ctx context.Context, m *mirrors.Mirror) error {
	if r.standby != nil {
		if err := r.standby.takeOver(ctx, m); err != nil {
			return err
		}
	}
	if m.Promoted && m.Settings.Schemas != "" && r.catalog.Load().Importer() == "" {
		skip := int32(0)
		if m.Promotion.Force {
			skip = skippedSchemaIDs
		}
		if err := r.leaveSchemaIDs(ctx, &m.Settings); err != nil {
			return err
		}
		if err := r.releaseRegistry(ctx, skip); err != nil {
			return err
		}
	}
	if err := r.meta.AwaitApplied(ctx); err != nil {
		return err
	}
	if err := r.openSubjects(ctx); err != nil {
		return err
	}
	var g errgroup.Group
	g.SetLimit(4 * parallelTopics)
	for name, t := range m.Topics {
		if e := r.localTopic(t); t.Promoted && e != nil && e.Values.Mirror == r.name {
			g.Go(func() error { return r.makeWritable(ctx, name) })
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	r.gather(ctx, r.catalog.Load(), m) // the live nodes have then applied what an earlier controller has changed
	return r.update(ctx, func(m *mirrors.Mirror) error {
		if p := &m.Promotion; p.Running() {
			p.State, p.EndedAt, p.Frozen, p.Blockers = mirrorspec.PromotionComplete, r.now(), false, nil
			r.o.Logger.Info("a mirror has promoted topics", "mirror", r.name, "forced", p.Force, "last", m.Promoted)
		}
		return nil
	})
}
