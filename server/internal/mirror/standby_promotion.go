package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/mirror/catalog"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/mirrorspec"
	"github.com/chroniklog/chronik/server/internal/mirror/offsetsync"
	"github.com/chroniklog/chronik/server/internal/mirror/schemasync"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/schedule/timetable"
)

const (
	// defaultFenceLease is how long a source stays read-only if its standby is lost during a promotion.
	defaultFenceLease = 20 * time.Second
	// skippedEpochs keeps the local leader epochs above those that the source may have reached unseen. Receipts have one.
	skippedEpochs = 256
)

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
		current := s.waiting == nil
		res, err := s.round(ctx, fence)
		if obstacles := sourceObstacles(&s.cluster, s.id); len(obstacles) > 0 {
			return obstacles, nil
		}
		if err == nil && current && fence == nil {
			err = s.copyGroups(ctx) // so that a failure stops nothing, and the connections are open
		}
		switch {
		case err != nil:
		case len(res.Busy) > 0:
			err = errors.New("the source has stopped its deliveries, and waits for the locked jobs of " + listed(res.Busy))
		case current && fence != nil:
			return nil, nil
		case current:
			fence = s.fenceAt(readonly.Draining)
		}
		if err != nil && ctx.Err() == nil {
			_ = s.showBlockers(ctx, []string{err.Error()}) // the next round repeats it
		}
	}
	return nil, ctx.Err()
}

func sourceObstacles(there *feed.Cluster, mirror uuid.UUID) (list []string) {
	if there.Fence.Stage != 0 && there.Fence.Mirror != mirror {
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
		_, err = s.catchUp(ctx, readonly.Fenced)
	}
	if err == nil {
		err = s.copyGroups(ctx)
	}
	var o observation
	if err == nil {
		o.reports, err = s.catchUp(ctx, readonly.Sealed)
	}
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
		if len(res.Ends[t.ID]) != int(t.Partitions) || len(res.Epochs[t.ID]) != int(t.Partitions) {
			return all, errNewAtSource
		}
		for number, end := range res.Ends[t.ID] {
			p := source.Partition{Topic: name, Number: int32(number)}
			here := s.position(all, m.Topics[name], p)
			if here.LocalEnd != end || !here.Settled || here.CheckedIn == nil || *here.CheckedIn != res.Epochs[t.ID][number] {
				return all, fmt.Errorf("%s is being checked against the source: %s", p, cmp.Or(here.Error, "a leader has changed"))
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
	if err != nil || res.Cluster.Fence.Mirror != s.id {
		return err
	}
	// The fence was read first, so it is not that of a later promotion.
	if m, err := s.confirm(ctx); err != nil || m.Promoted || m.Promotion.Running() || res.Cluster.Fence.Cluster != s.o.Broker.Cluster().ClusterID {
		return err
	}
	res.Cluster.Fence.Stage = 0
	_, err = s.ask(ctx, feed.Request{Fence: &feed.FenceRequest{Fence: res.Cluster.Fence}})
	return err
}

// planTakeover chooses the id and the first leader epoch of a promotion that is being committed.
func (s *Service) planTakeover(m *catalog.Mirror) {
	epoch := highestEpoch(s.replicas.Cache().All()...)
	s.meta.View(func(img *meta.Image) {
		history := topicmeta.TakeoversIn(img)
		m.Standby.Takeover, epoch = max(s.now().UnixMilli(), history.Of(server.TopicID{}).Latest()+1), max(epoch, history.Epoch())
	})
	for _, t := range m.Topics {
		for number := range t.Partitions {
			progress, _ := s.catalog.Progress(catalog.ProgressKey{Link: t.Link, Partition: number})
			epoch = max(epoch, progress.Leader)
		}
	}
	m.Standby.Epoch = epoch + skippedEpochs
}

// takeOver prepares the copied state for this cluster's logs, and makes the cluster writable. It is safe to repeat.
func (s *standby) takeOver(ctx context.Context, m *catalog.Mirror) error {
	if m.Standby.Writable {
		return nil
	}
	ends, err := s.closeLogs(ctx, m.Standby.Epoch)
	if err != nil {
		return err
	}
	var history []meta.EntryChange
	s.meta.View(func(img *meta.Image) { history = topicmeta.AddTakeover(img, m.Standby.Takeover, m.Standby.Epoch, ends) })
	skip := int32(0)
	if m.Promotion.Force {
		skip = skippedSchemaIDs
	}
	steps := []func() error{
		func() error { return s.meta.SetEntries(ctx, spaces.Takeovers, history) },
		func() error { return s.rebaseQueues(ctx, ends, m.Standby.Epoch-1) },
		func() error { return s.o.Queues.FinishRestore(ctx) },
		func() error { return schemasync.Release(ctx, s.o.Schemas, skip) },
		func() error { // the logs may have runs that the state of their schedules lacks
			return s.meta.SetEntries(ctx, spaces.ScheduleState, []meta.EntryChange{{Key: timetable.RestoredKey, Value: strconv.AppendInt(nil, s.now().UnixMilli(), 10)}})
		},
	}
	if err := forEach(len(steps), func(i int) error { return steps[i]() }); err != nil {
		return err
	}
	for _, e := range feed.Logs(s.replicas.Cache()) { // their leaders load them again
		if err := s.raiseEpochs(ctx, e.Topic.ID, highestEpoch(e)+1); err != nil {
			return err
		}
	}
	if err := s.awaitNodes(ctx); err != nil {
		return err
	}
	return s.update(ctx, func(m *catalog.Mirror) error { m.Standby.Writable = true; return nil })
}

// closeLogs returns the final ends of the copies. No copier can append in the new epoch.
func (s *standby) closeLogs(ctx context.Context, epoch int32) (map[server.TopicID][]int64, error) {
	topics := feed.Topics(s.meta, s.replicas.Cache())
	if err := forEach(len(topics), func(i int) error { return s.raiseEpochs(ctx, topics[i].Topic.ID, epoch) }); err != nil {
		return nil, err
	}
	offsets, err := s.settledOffsets(ctx, topics, epoch)
	ends := map[server.TopicID][]int64{}
	for i, partitions := range offsets {
		for _, p := range partitions {
			ends[topics[i].Topic.ID] = append(ends[topics[i].Topic.ID], p.Offsets.LogEnd)
		}
	}
	return ends, err
}

// standbyWarnings names what will work differently here. active are the groups with members at the source.
func (s *Service) standbyWarnings(ctx context.Context, active []string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond) // a name that resolves later counts as allowed
	defer cancel()
	var denied []string
	for _, q := range s.o.Queues.List() {
		if q.Settings.Push != nil && s.o.CheckPush(ctx, q.Settings.Push.URL) != nil {
			denied = append(denied, q.Name)
		}
	}
	if len(denied) > 0 {
		warnings = append(warnings, "this cluster's --push-allow rejects the endpoints of these queues: "+listed(denied))
	}
	if len(active) > 0 {
		warnings = append(warnings, "groups have members at the source, and repeat here what those have not committed when they move: "+listed(active))
	}
	return warnings
}

// previewSwitch returns what would block a planned promotion now. It changes nothing at the source.
func (s *Service) previewSwitch(ctx context.Context, m *catalog.Mirror, topics []string) (blockers, active []string, err error) {
	if blockers = s.obstacles(m, topics); len(blockers) > 0 {
		return blockers, nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	client, err := source.Connect(&m.Settings, s.dialer.Dial)
	if err != nil {
		return nil, nil, err
	}
	defer client.Close()
	res, err := feed.Call(ctx, client, feed.Request{Cluster: m.SourceClusterID})
	if err == nil {
		active, err = offsetsync.Active(ctx, client.Client, m.Settings.MatchesGroup, topics)
	}
	if err != nil {
		return nil, nil, unavailable(&m.Settings, err)
	}
	return append(sourceObstacles(&res.Cluster, m.ID), syncFailures(m, topics, s.gather(ctx, s.catalog.Load(), m).sync)...), active, nil
}

// assessStandby returns the warnings that only a standby's promotion has.
func assessStandby(m *catalog.Mirror, force bool, report *syncReport) (warnings []string) {
	if !m.Settings.Standby {
		return nil
	}
	if m.Standby.Adopting {
		warnings = append(warnings, "the adoption had not finished, so nothing was copied, and partitions that were to be copied again may be empty")
	}
	if force {
		warnings = append(warnings,
			lastCopied("finished jobs, scheduled runs and transaction ids", report.last().State)+"; later jobs run again",
			lastCopied("topics, accounts, schemas and definitions", report.last().Metadata)+"; later changes and revocations are missing",
			"the source is not fenced: if it runs, it also sends webhooks and runs schedules until it becomes a standby")
	}
	if failure := report.Kinds[mirrorspec.SyncMetadata].Error; failure != "" {
		warnings = append(warnings, "the last copy of the metadata has failed: "+failure)
	}
	return append(warnings, report.Kinds[mirrorspec.SyncMetadata].Skipped...)
}
