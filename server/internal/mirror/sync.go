package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/mirror/offsetsync"
	"github.com/chroniklog/chronik/server/internal/mirror/schemasync"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

const (
	// syncTimeout limits one synchronization. What it has copied by then stays.
	syncTimeout = 5 * time.Minute
	// retryWindow is how long after a failed promotion the source's revocations of Write are still held back.
	retryWindow = time.Hour
	// maxListed limits the lists in a status or report, and maxText each of their items.
	maxListed = 20
	maxText   = 300
	// maxListBytes lets the five lists of a definition fit beside its settings.
	maxListBytes = 4 << 10
	// storedSyncBytes limits the stored warnings of one kind of synchronization.
	storedSyncBytes = 800
)

// syncState is the controller's memory of a mirror's synchronizations.
type syncState struct {
	since time.Time // when this node became its controller
	// importer outlasts the runners, which use it one after another, so that a request does not discard its cache.
	importer *schemasync.Importer
	copy     *sourceCopy // of a standby; likewise

	mu       sync.Mutex
	kinds    map[string]mirrorspec.SyncStatus
	groups   []string // the patterns of the last successful copy of the groups
	clamped  []string
	outdated map[string]string   // see offsetsync.Result
	warnings map[string][]string // by kind; replaced, not modified
	revision int64               // whose topics and groups were last synchronized
}

func newSyncState(m *mirrors.Mirror) *syncState {
	return &syncState{groups: m.Settings.Groups, clamped: m.LastSync.Clamped, warnings: m.LastSync.Warnings, kinds: map[string]mirrorspec.SyncStatus{
		mirrorspec.SyncGroups: {SyncedAt: m.LastSync.Groups}, mirrorspec.SyncSchemas: {SyncedAt: m.LastSync.Schemas},
		mirrorspec.SyncACLs:     {SyncedAt: m.LastSync.ACLs},
		mirrorspec.SyncMetadata: {SyncedAt: m.LastSync.Metadata}, mirrorspec.SyncState: {SyncedAt: m.LastSync.State},
	}}
}

// syncReport is a copy of a syncState.
type syncReport struct {
	Since    time.Time                        `json:"since"`
	Kinds    map[string]mirrorspec.SyncStatus `json:"kinds"`
	Clamped  []string                         `json:"clamped,omitempty"`
	Outdated map[string]string                `json:"outdated,omitempty"`
	Warnings map[string][]string              `json:"warnings,omitempty"`
	Revision int64                            `json:"revision"`

	// succeeded is Kinds with the time that report omits, so that the metric's age does not jump. Only the controller has it.
	succeeded map[string]mirrorspec.SyncStatus
}

// report omits the time of the last copy of the groups if m selects groups that it did not include.
func (s *syncState) report(m *mirrors.Mirror) syncReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	kinds := maps.Clone(s.kinds)
	if !mirrorspec.Covers(s.groups, m.Settings.Groups) {
		status := kinds[mirrorspec.SyncGroups]
		status.SyncedAt = time.Time{}
		kinds[mirrorspec.SyncGroups] = status
	}
	return syncReport{
		Since: s.since, Kinds: kinds, Clamped: s.clamped, Outdated: s.outdated, Warnings: s.warnings, Revision: s.revision,
		succeeded: maps.Clone(s.kinds),
	}
}

// reportSync returns nil unless this node is the controller.
func (s *Service) reportSync(mirror uuid.UUID) *syncReport {
	s.mu.Lock()
	state := s.syncs[mirror]
	s.mu.Unlock()
	for _, m := range s.catalog.Load().Mirrors {
		if m.ID == mirror && state != nil {
			return new(state.report(m))
		}
	}
	return nil
}

// of lists the kinds that a mirror synchronizes.
func (r *syncReport) of(m *mirrors.Mirror) (list []mirrorspec.SyncStatus) {
	for _, kind := range kindsOf(&m.Settings) {
		status := r.Kinds[kind]
		status.Kind = kind
		list = append(list, status)
	}
	return list
}

func (r *syncReport) last() mirrors.LastSync {
	warnings := map[string][]string{}
	for kind, list := range r.Warnings {
		if len(list) > 0 {
			warnings[kind] = fitted(list, storedSyncBytes)
		}
	}
	return mirrors.LastSync{
		Groups: r.Kinds[mirrorspec.SyncGroups].SyncedAt, Schemas: r.Kinds[mirrorspec.SyncSchemas].SyncedAt, ACLs: r.Kinds[mirrorspec.SyncACLs].SyncedAt,
		Metadata: r.Kinds[mirrorspec.SyncMetadata].SyncedAt, State: r.Kinds[mirrorspec.SyncState].SyncedAt,
		Clamped: r.Clamped, Warnings: warnings,
	}
}

func kindsOf(s *mirrorspec.Settings) []string {
	if s.Standby {
		return []string{mirrorspec.SyncMetadata, mirrorspec.SyncState, mirrorspec.SyncGroups}
	}
	kinds := []string{mirrorspec.SyncTopics}
	if len(s.Groups) > 0 {
		kinds = append(kinds, mirrorspec.SyncGroups)
	}
	if s.Schemas != "" {
		kinds = append(kinds, mirrorspec.SyncSchemas)
	}
	if s.ACLs {
		kinds = append(kinds, mirrorspec.SyncACLs)
	}
	return kinds
}

// shortened limits a list for a status or a metadata entry.
func shortened(list []string) (short []string) {
	size := 0
	for _, item := range list[:min(len(list), maxListed)] {
		item = fmt.Sprintf("%.*s", maxText, item)
		encoded, _ := json.Marshal(item) // a string cannot fail
		if size += len(encoded); size > maxListBytes {
			break
		}
		short = append(short, item)
	}
	if len(list) > len(short) {
		short = append(short, fmt.Sprintf("and %d more", len(list)-len(short)))
	}
	return short
}

// synced is the result of one synchronization.
type synced struct {
	at       time.Time // when the source was read, if that was earlier
	count    int
	skipped  []string
	warnings []string
	idle     bool // every topic is paused or stopped, so that nothing is newer than before
	partial  bool // a part is not newer than before, so the time of the last success stays
}

// startSyncs repeats each kind of synchronization on its own, so that a slow one delays no other.
func (r *runner) startSyncs(ctx context.Context, m *mirrors.Mirror) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	topicsKnown := make(chan struct{})
	repeat := func(kind string, interval time.Duration, once func(context.Context) (synced, error)) {
		if m.Paused || !slices.Contains(kindsOf(&m.Settings), kind) || m.Promoted && kind != mirrorspec.SyncTopics && kind != mirrorspec.SyncSchemas {
			return
		}
		wg.Go(func() {
			if kind == mirrorspec.SyncGroups || kind == mirrorspec.SyncACLs {
				wake.Wait(ctx, topicsKnown)
			}
			for first := true; ctx.Err() == nil; first = false {
				_ = r.sync(ctx, kind, once) // the status shows the error
				if first && kind == mirrorspec.SyncTopics {
					close(topicsKnown)
				}
				retry.Sleep(ctx, interval)
			}
		})
	}
	if r.standby != nil {
		wg.Go(func() { r.standby.follow(ctx, sync.OnceFunc(func() { close(topicsKnown) })) })
	}
	copyGroups := func(ctx context.Context) (synced, error) { return r.syncGroups(ctx, nil) }
	if r.standby != nil {
		copyGroups = (&groupCopier{runner: r}).copy
	}
	repeat(mirrorspec.SyncTopics, r.o.Interval, func(ctx context.Context) (synced, error) { return r.syncTopics(ctx, nil) })
	repeat(mirrorspec.SyncGroups, r.o.Interval/2, copyGroups)
	repeat(mirrorspec.SyncSchemas, r.o.Interval, func(ctx context.Context) (synced, error) { return r.syncSchemas(ctx, false) })
	repeat(mirrorspec.SyncACLs, r.o.Interval, r.syncACLs)
	if m.WideACLs && !m.Promoted {
		wg.Go(func() { r.confineACLs(ctx) })
	}
	return func() { cancel(); wg.Wait() }
}

// sync runs one synchronization and records its result.
func (r *runner) sync(ctx context.Context, kind string, once func(context.Context) (synced, error)) error {
	timeout := syncTimeout
	if r.standby != nil { // a comparison or a wait for records would have to start over
		timeout = maxPromotionTimeout
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began, result, err := r.now(), synced{}, r.unusable
	if err == nil {
		result, err = once(limited)
	}
	if ctx.Err() != nil || errors.Is(err, errSuperseded) {
		return errors.Join(err, ctx.Err())
	}
	r.state.mu.Lock()
	status := r.state.kinds[kind]
	failedBefore := status.Error != ""
	if status.Error = ""; err != nil {
		status.Error = fmt.Sprintf("%.600v", err)
	} else if !result.idle && !result.partial {
		status.SyncedAt = cmp.Or(result.at, began)
		if kind == mirrorspec.SyncGroups {
			r.state.groups = r.groups
		}
	}
	warnedBefore := r.state.warnings
	if err == nil && !result.idle || result.count > 0 {
		r.state.warnings = map[string][]string{}
		maps.Copy(r.state.warnings, warnedBefore)
		r.state.warnings[kind] = fitted(result.warnings, shownWarningBytes/2)
		status.Count, status.Skipped = result.count, shortened(result.skipped)
	}
	warnsAnew := !slices.Equal(warnedBefore[kind], r.state.warnings[kind])
	r.state.kinds[kind] = status
	if kind == r.awaitedKind() {
		r.state.revision = r.revision
	}
	r.state.mu.Unlock()
	if err != nil && !failedBefore {
		r.o.Logger.Warn("a mirror cannot synchronize; it keeps retrying", "mirror", r.name, "kind", kind, "error", status.Error)
	}
	if err != nil && !failedBefore || warnsAnew {
		_ = r.update(limited, r.storeLastSync) // without it, a forced promotion reports older times
	}
	return err
}

func (r *runner) storeLastSync(m *mirrors.Mirror) error {
	m.LastSync = new(r.state.report(m)).last()
	return nil
}

// awaitedKind is the synchronization after which the status has the topics, and the warnings about all patterns.
func (r *runner) awaitedKind() string {
	if r.standby != nil {
		return mirrorspec.SyncMetadata
	}
	if m, err := r.mirror(); err == nil && slices.ContainsFunc(m.Settings.Groups, func(pattern string) bool { return pattern != "*" }) {
		return mirrorspec.SyncGroups
	}
	return mirrorspec.SyncTopics
}

func (s *Service) follows(t mirrors.Topic) bool {
	return t.Linked() && !t.Promoted && !t.Paused && t.Stop.Reason == "" && s.localTopic(t) != nil
}

// followed lists the topics whose group offsets and ACLs follow the source.
func (r *runner) followed(m *mirrors.Mirror) (topics []string) {
	for name, t := range m.Topics {
		if r.follows(t) && m.Standby.Halted == "" {
			topics = append(topics, name)
		}
	}
	slices.Sort(topics)
	return topics
}

// hasListedTopics reports whether the source's list of topics has been copied. Until then, the mirror may lack any topic.
func (r *runner) hasListedTopics() bool {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return !cmp.Or(r.state.kinds[mirrorspec.SyncTopics].SyncedAt, r.state.kinds[mirrorspec.SyncMetadata].SyncedAt).IsZero()
}

// syncGroups copies committed offsets. final lists the topics of a promotion, for which nothing may be left out.
func (r *runner) syncGroups(ctx context.Context, final []string) (synced, error) {
	hasList := r.hasListedTopics()
	m, err := r.mirror()
	if err != nil {
		return synced{}, err
	}
	topics := final
	if final == nil {
		topics = r.followed(m)
	}
	if len(topics) == 0 && (len(m.Topics) > 0 || !hasList) {
		return synced{idle: true}, nil
	} else if err := r.checkSourceID(ctx, m); err != nil || len(topics) == 0 {
		return synced{}, err
	}
	// A standby's applications keep running, so their offsets may never be stable before the fence.
	stable := final != nil && (r.standby == nil || r.standby.cluster.Fence.Stage >= readonly.Fenced)
	var incomplete error
	var none bool // of the partitions could be copied
	result, err := offsetsync.Sync(ctx, offsetsync.Request{
		Source: r.client.Client, Local: r.o.Groups, Match: m.Settings.MatchesGroup, Topics: topics, Stable: stable, Overwrite: r.standby != nil,
		Logs: func(ctx context.Context) (logs map[offsetsync.Partition]offsetsync.Log) {
			logs, incomplete = r.localLogs(ctx, topics)
			none = logs == nil
			return logs
		},
	})
	if err == nil && (final != nil || none) {
		err = incomplete
	}
	if err == nil {
		r.state.mu.Lock()
		r.state.clamped, r.state.outdated = shortened(result.Clamped), result.Outdated
		r.state.mu.Unlock()
	}
	for _, topic := range final {
		if why := result.Outdated[topic]; why != "" && err == nil {
			err = errors.New(why)
		}
	}
	all := synced{count: result.Copied, skipped: slices.Concat(result.Skipped, result.Omitted), partial: len(result.Omitted) > 0}
	shares, shareErr := r.syncShareGroups(ctx, m, topics, final != nil, &all)
	all.warnings = append(all.warnings, unmatched("group", m.Settings.Groups, append(result.Matched, shares...))...)
	return all, cmp.Or(err, shareErr)
}

// localLogs returns an error if it omits a partition, because its offsets are unknown or may mean other records.
func (r *runner) localLogs(ctx context.Context, topics []string) (logs map[offsetsync.Partition]offsetsync.Log, omitted error) {
	if r.standby != nil {
		if err := r.standby.awaitCheckpoint(ctx); err != nil {
			return nil, err
		}
	}
	m, err := r.confirm(ctx)
	if err != nil {
		return nil, err
	}
	return r.logsOf(ctx, r.client, m, topics)
}

// logsOf is localLogs on any node.
func (s *Service) logsOf(ctx context.Context, client *source.Client, m *mirrors.Mirror, topics []string,
) (logs map[offsetsync.Partition]offsetsync.Log, omitted error) {
	there, err := client.Describe(ctx, topics) // after the offsets were read, so they are those of these topics
	if err != nil {
		return nil, err
	}
	var list []server.PartitionOffsets
	for _, name := range topics {
		if _, err := there.Find(name, m.Topics[name].Source); err != nil {
			omitted = err
			continue
		}
		for t, number := m.Topics[name], int32(0); number < t.Partitions && (!t.Promoted || s.switchedLately(m)); number++ {
			state := m.Partitions[source.Partition{Topic: name, Number: number}]
			if _, begun := s.catalog.Progress(mirrors.ProgressKey{Link: t.Link, Partition: number}); begun && !state.Recheck && state.Stop.Reason != mirrorspec.Diverged {
				list = append(list, server.PartitionOffsets{Topic: name, Partition: number})
			} else {
				omitted = fmt.Errorf("%s/%d is not being copied yet", name, number)
			}
		}
	}
	s.o.Broker.ListOffsets(ctx, list, false)
	logs = map[offsetsync.Partition]offsetsync.Log{}
	for _, p := range list {
		if !p.Known {
			omitted = fmt.Errorf("%s/%d has no local leader", p.Topic, p.Partition)
			continue
		}
		if at := m.Partitions[source.Partition{Topic: p.Topic, Number: p.Partition}].Promoted; at != nil {
			p.Offsets.HighWatermark = at.LocalEnd
		}
		logs[offsetsync.Partition{Topic: p.Topic, Partition: p.Partition}] = offsetsync.Log{
			Start: p.Offsets.LogStart, End: p.Offsets.HighWatermark, Since: m.Topics[p.Topic].Since,
		}
	}
	return logs, omitted
}

// checkSourceID keeps a cluster that has replaced the source, such as an empty one, from changing what was copied.
func (r *runner) checkSourceID(ctx context.Context, m *mirrors.Mirror) error {
	there, err := r.client.Describe(ctx, []string{})
	if err != nil {
		return err
	}
	return there.CheckCluster(m.SourceClusterID)
}

func (r *runner) syncSchemas(ctx context.Context, final bool) (synced, error) {
	m, err := r.confirm(ctx)
	if err == nil && !m.Promotion.Running() {
		err = r.state.importer.SyncDeferred(ctx)
	}
	if err != nil || m.Promoted {
		return synced{idle: true}, err
	} else if err := r.checkSourceID(ctx, m); err != nil {
		return synced{}, err
	}
	err = r.catalog.Update(ctx, func(c *mirrors.Catalog) error {
		c.Importing = true
		_, err := r.own(c)
		return err
	})
	if err != nil {
		return synced{}, err
	}
	var result schemasync.Result
	switch importer := r.state.importer; {
	case final:
		result, err = importer.SyncAll(ctx, r.finalSubjects(m))
	case m.Promotion.Running(): // the final copy finds the other changes
		result, err = importer.SyncNew(ctx)
	default:
		result, err = importer.Sync(ctx)
	}
	if err == nil { // the subject may be new, or an older release has promoted its topic
		err = r.openSubjects(ctx)
	}
	var warnings []string
	if result.Deferred > 0 {
		warnings = []string{fmt.Sprintf("the configs of %d subjects are read once more after the promotion, so keep the mirror and the source's registry "+
			"for a few minutes", result.Deferred)}
	}
	return synced{count: result.Versions, skipped: result.Skipped, warnings: warnings}, err
}

func (r *runner) syncACLs(ctx context.Context) (synced, error) {
	hasList := r.hasListedTopics()
	m, err := r.confirm(ctx)
	if err == nil {
		err = r.checkSourceID(ctx, m)
	}
	if err != nil {
		return synced{}, err
	}
	topics := r.followed(m)
	req := r.aclRequest(ctx, m, topics)
	req.Source = r.client.Client
	result, err := r.acls.Sync(ctx, req)
	if err == nil && slices.ContainsFunc(topics, func(name string) bool { return !m.Topics[name].HasACLs }) {
		err = r.update(ctx, func(latest *mirrors.Mirror) error {
			for _, name := range topics {
				if t := latest.Topics[name]; t.Link == m.Topics[name].Link {
					t.HasACLs = true
					latest.Topics[name] = t
				}
			}
			return nil
		})
	}
	idle := len(topics) == 0 && (len(m.Topics) > 0 || !hasList)
	return synced{count: result.Count, skipped: result.Skipped, warnings: aclWarnings(&result), idle: idle}, err
}
