package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/offsetsync"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// defaultFenceLease is how long a source stays read-only if its standby is lost during a promotion.
const defaultFenceLease = 20 * time.Second

// switchOver runs a planned promotion. The source stops its deliveries, and then its writes. That happens only
// once: after a failure, the promotion ends and the source continues.
func (s *standby) switchOver(ctx context.Context, timeout time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	obstacles, err := s.drainSource(limited)
	if err == nil && len(obstacles) == 0 {
		fenced, cancel := context.WithTimeout(ctx, s.o.FenceLease*3/4)
		defer cancel()
		if err := s.fenceSource(fenced); err != nil && ctx.Err() == nil {
			obstacles = []string{err.Error()}
		}
	}
	if len(obstacles) > 0 {
		return s.giveUp(ctx, func([]string) []string { return obstacles })
	} else if limited.Err() != nil { // the stored blockers say more than this error
		return nil
	}
	return err
}

func (s *standby) fenceAt(stage readonly.Stage) *feed.FenceRequest {
	return &feed.FenceRequest{Fence: readonly.Fence{Stage: stage, Cluster: s.o.Broker.Cluster().ClusterID, Mirror: s.id, Version: s.cluster.Fence.Version}}
}

// drainSource waits until the standby keeps up, and then until the source's workers have finished their jobs.
func (s *standby) drainSource(ctx context.Context) (obstacles []string, _ error) {
	var renewed time.Time
	var fence *feed.FenceRequest
	for ; ctx.Err() == nil; retry.Sleep(ctx, s.roundInterval()/10) {
		m, err := s.mirror()
		if err != nil {
			return nil, err
		} else if obstacles := s.obstacles(m, promoting(m)); len(obstacles) > 0 {
			return obstacles, nil
		}
		if fence != nil {
			fence.Renew = time.Since(renewed) > s.o.FenceLease/4
			if fence.Renew {
				renewed = time.Now()
			}
		}
		res, err := s.round(ctx, fence)
		if lag := s.now().Sub(s.storedAt); err == nil && lag > s.o.FenceLease/4 { // writes would stop for about that long
			err = fmt.Errorf("the standby is more than %v behind its source", s.o.FenceLease/4)
		}
		if obstacles := s.sourceObstacles(&s.cluster, s.id); len(obstacles) > 0 {
			return obstacles, nil
		}
		if err == nil && fence == nil {
			// These would stop writes for nothing if they failed later.
			_, err = s.settledOffsets(ctx, slices.DeleteFunc(feed.Topics(s.meta, s.replicas.Cache()), func(e *hosted.TopicEntry) bool {
				return m.Topics[e.Topic.Name].LocalID == uuid.UUID(e.Topic.ID)
			}), 0)
			err = cmp.Or(err, s.checkStateLogs(), s.copyGroups(ctx), s.checkCopiers(ctx, m))
		}
		switch {
		case err != nil:
		case len(res.Busy) > 0:
			err = errors.New("the source has stopped its deliveries, and waits for the locked jobs of " + listed(res.Busy))
		case fence != nil:
			return nil, nil
		default:
			fence = s.fenceAt(readonly.Draining)
		}
		if err != nil && ctx.Err() == nil {
			_ = s.showBlockers(ctx, []string{err.Error()}) // the next round repeats it
		}
	}
	return nil, ctx.Err()
}

func (s *Service) sourceObstacles(there *feed.Cluster, mirror uuid.UUID) (list []string) {
	if there.Fence.Stage != 0 && !there.Fence.IsOf(readonly.Fence{Mirror: mirror, Cluster: s.o.Broker.Cluster().ClusterID}) {
		list = append(list, "another standby, "+there.Fence.Cluster+", has fenced the source; if that is not in use, run chronik cluster unfence at the source")
	}
	for _, name := range slices.Sorted(maps.Keys(there.Mirrors)) {
		if there.Mirrors[name] {
			list = append(list, "the source's mirror "+name+" still writes there: pause or promote it")
		}
	}
	return list
}

func (s *standby) copyGroups(ctx context.Context) error {
	m, err := s.mirror()
	if err != nil {
		return err
	}
	return s.sync(ctx, mirrorspec.SyncGroups, func(ctx context.Context) (synced, error) { return s.syncGroups(ctx, promoting(m)) })
}

// fenceSource copies the rest while the source is read-only, and commits the promotion once it will stay so.
func (s *standby) fenceSource(ctx context.Context) error {
	m, err := s.mirror()
	if err != nil {
		return err
	}
	active, err := offsetsync.Active(ctx, s.client.Client, m.Settings.MatchesGroup, promoting(m))
	if err == nil {
		err = s.deleteGroups(ctx)
	}
	if err == nil {
		err = s.closeTransactions(ctx)
	}
	if err == nil {
		_, err = s.catchUp(ctx, readonly.Fenced)
	}
	if err == nil { // the marker of the last transaction may not have reached its group yet
		err = await(ctx, func() error { return s.copyGroups(ctx) })
	}
	if err != nil {
		return err
	}
	if err := s.sealSource(ctx, active); err != nil {
		return fmt.Errorf("the source may stay read-only until this cluster reaches it, or you run chronik cluster unfence there: %w", err)
	}
	return nil
}

// checkStateLogs fails if takeOver could not store the state of queues.
func (s *standby) checkStateLogs() error {
	for _, e := range feed.Logs(s.replicas.Cache()) {
		for _, p := range e.Partitions {
			if state := p.State(); state.Leader == 0 || len(state.ISR) < s.replicas.MinISR(e, state) {
				return fmt.Errorf("%s/%d has too few in-sync replicas", e.Topic.Name, p.Number)
			}
		}
	}
	return nil
}

// checkCopiers fails while a copier has not reached the current leader of its partition, as when it still waits for a
// node that has become silent. That can take longer than the source may stay read-only.
func (s *standby) checkCopiers(ctx context.Context, m *mirrors.Mirror) error {
	topics := promoting(m)
	there, err := s.client.Describe(ctx, append([]string{}, topics...))
	if err != nil {
		return err
	}
	all := s.gather(ctx, s.catalog.Load(), m)
	for _, name := range topics {
		for number, leader := range there.Topics[name].Leaders {
			p := source.Partition{Topic: name, Number: int32(number)}
			if here := s.position(all, m.Topics[name], p); !here.isCheckedIn(leader.Epoch) {
				return here.notChecked(p)
			}
		}
	}
	return nil
}

// closeTransactions waits for the source's open Kafka transactions, while its other writes continue.
func (s *standby) closeTransactions(ctx context.Context) error {
	for deadline := time.Now().Add(s.o.FenceLease / 4); ; retry.Sleep(ctx, 10*time.Millisecond) {
		res, err := s.ask(ctx, feed.Request{Fence: s.fenceAt(readonly.Closing)})
		if err != nil {
			return err
		}
		s.cluster.Fence = res.Cluster.Fence
		if len(res.Busy) == 0 {
			return nil
		} else if time.Now().After(deadline) {
			return errors.New("the source has Kafka transactions that stay open; stop their producers: " + listed(res.Busy))
		}
	}
}

// undoPartialCommit continues the copying after a commit that was too large to be atomic, and was interrupted.
func (s *standby) undoPartialCommit(ctx context.Context) error {
	m, err := s.mirror()
	if err != nil || !slices.ContainsFunc(slices.Collect(maps.Values(m.Partitions)), func(p mirrors.Partition) bool { return p.Promoted != nil }) &&
		!slices.ContainsFunc(slices.Collect(maps.Values(m.Topics)), func(t mirrors.Topic) bool { return t.Promoted }) {
		return err
	}
	return s.update(ctx, func(m *mirrors.Mirror) error {
		if m.Promoted {
			return errSuperseded
		}
		for name, p := range m.Partitions {
			p.Promoted = nil
			m.Partitions[name] = p
		}
		for name, t := range m.Topics {
			t.Promoted = false
			m.Topics[name] = t
		}
		return nil
	})
}

func (s *standby) sealSource(ctx context.Context, active []string) (err error) {
	var o observation
	var m *mirrors.Mirror
	o.reports, err = s.catchUp(ctx, readonly.Sealed)
	if err == nil {
		err = s.freeze(ctx, true)
	}
	if err == nil {
		m, err = s.mirror()
	}
	if err != nil {
		return err
	}
	o.warnings = s.standbyWarnings(ctx, active)
	return s.commit(ctx, m, promoting(m), &o)
}

// catchUp repeats rounds until this cluster has all that the source has at a stage of the fence.
func (s *standby) catchUp(ctx context.Context, stage readonly.Stage) (all reports, last error) {
	for ; ctx.Err() == nil; retry.Sleep(ctx, 10*time.Millisecond) {
		s.waiting = nil
		res, err := s.round(ctx, s.fenceAt(stage))
		if err == nil {
			all, err = s.compareEnds(ctx, &res, stage)
		}
		if err == nil || res.Cluster.ID == "" && ctx.Err() == nil {
			return all, err
		} else if ctx.Err() == nil {
			last = err
		}
	}
	return all, fmt.Errorf("the source was read-only for too long: %w", cmp.Or(last, ctx.Err()))
}

func (s *standby) compareEnds(ctx context.Context, res *feed.Response, stage readonly.Stage) (all reports, err error) {
	m, err := s.mirror()
	switch {
	case err != nil:
		return all, err
	case res.Cluster.Fence.Stage < stage || res.Cluster.Fence.Mirror != s.id:
		return all, errors.New("the source's fence was removed")
	case len(res.Unsettled) > 0:
		return all, errors.New("the source has open transactions or unreplicated records in " + listed(res.Unsettled))
	}
	all = s.gather(ctx, s.catalog.Load(), m)
	for name, t := range s.sourceTopics {
		if len(res.Ends[t.ID]) != int(t.Partitions) || len(res.Final[t.ID]) != int(t.Partitions) {
			return all, errNewAtSource
		}
		for number, end := range res.Ends[t.ID] {
			p := source.Partition{Topic: name, Number: int32(number)}
			here := s.position(all, m.Topics[name], p)
			if here.LocalEnd != end || !here.Settled || !here.isCheckedIn(res.Final[t.ID][number].Epoch) {
				return all, here.notChecked(p)
			}
			if start := res.Final[t.ID][number].Start; here.Start < start { // the copier may not have seen the trim yet
				if _, err := s.callLeader(ctx, logRequest{Partition: p, Op: opTrim, Offset: start}); err != nil {
					return all, fmt.Errorf("trim %s like its source: %w", p, err)
				}
			}
			here.SourceEnd, here.SourceSeenAt = end, s.now()
			all.partitions[p] = here
		}
	}
	return all, nil
}

// releaseSource removes the fence of a promotion that has failed.
func (s *standby) releaseSource(ctx context.Context) error {
	res, err := s.ask(ctx, feed.Request{})
	if err != nil || !res.Cluster.Fence.IsOf(s.fenceAt(0).Fence) {
		return err
	}
	// The fence was read first, so it is not that of a later promotion.
	if m, err := s.confirm(ctx); err != nil || m.Promoted || m.Promotion.Running() {
		return err
	}
	res.Cluster.Fence.Stage = 0
	_, err = s.ask(ctx, feed.Request{Fence: &feed.FenceRequest{Fence: res.Cluster.Fence}})
	return err
}
