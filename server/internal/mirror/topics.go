package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/topicconfig"
)

const (
	// maxTopics limits the topics of one mirror, including those that it cannot copy.
	maxTopics = 20_000
	// A round changes topicsPerRound topics before it stores their links, so that the copying starts early.
	topicsPerRound = 100
	parallelTopics = 8
)

var errUnconfirmed = errors.New("a broker reports it as deleted, replaced or smaller, but not every other one confirms that")

// topicSync is one pass over the topics of a mirror.
type topicSync struct {
	*runner
	m       *mirrors.Mirror
	source  source.Metadata
	configs map[string]map[string]source.Config
	failed  map[string]error // the topics without configs
}

// syncTopics creates, links, grows, configures and stops topics. Only the errors of the topics in only count, unless that is nil.
func (r *runner) syncTopics(ctx context.Context, only []string) (synced, error) {
	x := topicSync{runner: r}
	names, err := x.load(ctx)
	if err != nil {
		return synced{}, err
	}
	var failures []string
	for round := range slices.Chunk(names, topicsPerRound) {
		results, errs := make([]mirrors.Topic, len(round)), make([]error, len(round))
		var g errgroup.Group
		g.SetLimit(parallelTopics)
		for i, name := range round {
			g.Go(func() error { results[i], errs[i] = x.syncTopic(ctx, name); return nil })
		}
		_ = g.Wait()
		if err := x.store(ctx, round, results); err != nil {
			return synced{}, err
		}
		for i, name := range round {
			if err := cmp.Or(errs[i], x.lock(ctx, name, results[i])); errors.Is(err, errSuperseded) {
				return synced{}, err
			} else if err != nil && (only == nil || slices.Contains(only, name)) {
				failures = append(failures, err.Error())
			}
		}
	}
	err = x.watchPromoted(ctx, only)
	if err == nil && !x.m.Promotion.Running() { // a planned promotion compares the starts itself
		err = x.watchTrims(ctx)
	}
	if len(failures) > 0 {
		err = errors.New(listed(failures))
	}
	return synced{count: len(names), warnings: append(x.settingsWarnings(), x.leftBehind(ctx)...)}, err
}

// load reads the source, and returns the topics that the mirror copies or should copy.
func (x *topicSync) load(ctx context.Context) (names []string, err error) {
	if x.source, err = x.client.Describe(ctx, nil); err != nil {
		return nil, err
	}
	if x.m, err = x.confirm(ctx); err != nil {
		return nil, err
	}
	wanted := map[string]bool{}
	for name, t := range x.source.Topics {
		if !t.Internal && !x.topics.Reserves(name) && server.CheckTopicName(name) == nil && x.m.Settings.MatchesTopic(name) {
			wanted[name] = x.source.ClusterID == x.m.SourceClusterID
		}
	}
	denied, err := x.deniedTopics(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range denied {
		wanted[name] = x.source.ClusterID == x.m.SourceClusterID
	}
	for _, e := range x.replicas.Cache().All() {
		wanted[e.Topic.Name] = wanted[e.Topic.Name] || e.Values.Mirror == x.name
	}
	for name, t := range x.m.Topics {
		wanted[name] = !t.Promoted && !t.Paused
	}
	var missing, present []string
	for name, want := range wanted {
		if !want || x.m.Promoted {
			continue
		}
		if names = append(names, name); x.source.Topics[name].Leaders == nil {
			missing = append(missing, name)
		} else {
			present = append(present, name)
		}
	}
	if slices.Sort(names); len(names) > maxTopics {
		return nil, fmt.Errorf("%d topics match, and the limit is %d; narrow the patterns", len(names), maxTopics)
	}
	if len(missing) > 0 { // the full list also omits the topics that the login may not describe
		named, err := x.client.Describe(ctx, missing)
		if err != nil {
			return nil, err
		}
		maps.Copy(x.source.Topics, named.Topics)
	}
	x.doubtSetbacks(ctx, names)
	x.configs, x.failed = x.client.Configs(ctx, present)
	x.m, err = x.confirm(ctx)
	return names, err
}

// doubtSetbacks asks every broker about the topics that seem deleted, replaced or smaller, because one broker's
// metadata may be older than the copy. Unless all agree, the topic gets an error instead of a stop.
func (x *topicSync) doubtSetbacks(ctx context.Context, names []string) {
	setBack := func(view *source.Metadata, name string) bool {
		t := x.m.Topics[name]
		there, err := view.Find(name, t.Source)
		return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, source.ErrReplaced) || err == nil && len(there.Leaders) < int(t.Partitions)
	}
	doubted := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		t := x.m.Topics[name]
		return !t.Linked() || t.Stop.Reason != "" || x.localTopic(t) == nil || x.source.ClusterID != t.Source.ClusterID || !setBack(&x.source, name)
	})
	if len(doubted) == 0 {
		return
	}
	views, err := x.client.DescribeAtEach(ctx, x.source.BrokerIDs, doubted)
	for _, name := range doubted {
		// A broker that has just started lists no brokers and no topics.
		if err != nil || len(views) == 0 || slices.ContainsFunc(views, func(view source.Metadata) bool { return !setBack(&view, name) }) {
			x.source.Topics[name] = source.Topic{Err: errUnconfirmed}
		}
	}
}

// deniedTopics returns the topics that the settings name without a wildcard, and that the source's full list
// omits because the login may not describe them.
func (x *topicSync) deniedTopics(ctx context.Context) ([]string, error) {
	names := slices.DeleteFunc(slices.Clone(x.m.Settings.Topics), func(name string) bool {
		_, listed := x.source.Topics[name]
		return listed || x.topics.Reserves(name) || server.CheckTopicName(name) != nil || !x.m.Settings.MatchesTopic(name)
	})
	if len(names) == 0 {
		return nil, nil
	}
	named, err := x.client.Describe(ctx, names)
	return slices.DeleteFunc(names, func(name string) bool { return !errors.Is(named.Topics[name].Err, kerr.TopicAuthorizationFailed) }), err
}

// syncTopic returns the new entry of a topic, which is zero if the mirror no longer has it.
func (x *topicSync) syncTopic(ctx context.Context, name string) (mirrors.Topic, error) {
	t := x.m.Topics[name]
	local, _ := x.replicas.Cache().Topic(name)
	if t.Promoted {
		return t, nil
	} else if t.Linked() && (local == nil || uuid.UUID(local.Topic.ID) != t.LocalID) { // deleting it here starts a new copy
		t = mirrors.Topic{}
	}
	owned := local != nil && local.Values.Mirror == x.name
	if !t.Linked() {
		t = mirrors.Topic{Source: mirrorspec.Identity{ClusterID: x.m.SourceClusterID, TopicID: x.source.Topics[name].ID}, Promotion: t.Promotion}
		if owned { // the previous controller has failed before it stored the link, or a resume has asked for a new one
			t.Since = x.m.Topics[name].Since
			x.link(&t, local, local.Topic.Partitions)
		}
	}
	there, err := x.source.Find(name, t.Source)
	switch deleted := errors.Is(err, kerr.UnknownTopicOrPartition); {
	case !t.Linked() && (deleted || errors.Is(err, source.ErrReplaced) || there.Internal || !x.m.Settings.MatchesTopic(name)):
		return mirrors.Topic{}, nil
	case deleted:
		t.Stop = mirrors.Stop{Reason: mirrorspec.SourceDeleted, Detail: "the source no longer has the topic; delete the local copy, or promote it by force"}
		return t, nil
	case errors.Is(err, source.ErrReplaced):
		t.Stop = mirrors.Stop{Reason: mirrorspec.SourceReplaced, Detail: err.Error() + "; promote the local copy by force, or delete it to copy the new topic"}
		return t, nil
	case err == nil && x.configs[name] == nil:
		err = fmt.Errorf("read the configs of %q at the source, which needs DescribeConfigs: %w", name, cmp.Or[error](x.failed[name], kerr.UnknownTopicOrPartition))
	}
	if err != nil {
		if was := x.m.Topics[name]; was.Stop.Reason == mirrorspec.TopicExists && local != nil {
			return was, err // see adopt
		} else if !t.Linked() {
			t.Partitions, t.Stop = int32(len(there.Leaders)), createFailed(err)
		}
		return t, err
	}
	if t.Stop.Reason == mirrorspec.SourceDeleted && (t.Source.TopicID == uuid.Nil || there.ID == uuid.Nil) { // it may be another topic
		x.link(&t, local, local.Topic.Partitions)
	}
	plan := planConfigs(name, x.configs[name], x.m.Settings.Configs, x.o.HasObjectStore)
	plan.noteBatchLimit(x.configs[name], x.replicas.MaxBatchBytes())
	if t.Compacted && !plan.traits.Compacted {
		plan.traits.Compacted, plan.traits.DeleteRetention = true, t.DeleteRetention
	}
	t.Source.TopicID = cmp.Or(there.ID, t.Source.TopicID)
	t.Stop, t.Traits, t.SkippedConfigs, t.Partitions = mirrors.Stop{}, plan.traits, plan.skipped, max(t.Partitions, int32(len(there.Leaders)))
	switch {
	case t.Linked():
		return x.maintain(ctx, t, local, len(there.Leaders), &plan)
	case local == nil:
		return x.create(ctx, name, t, &plan)
	}
	return x.adopt(t, local), nil
}

func createFailed(err error) mirrors.Stop {
	return mirrors.Stop{Reason: mirrorspec.CreateFailed, Detail: fmt.Sprintf("%.*v", maxText, err)}
}

func (x *topicSync) link(t *mirrors.Topic, local *hosted.TopicEntry, adopted int32) {
	t.Link, t.LocalID, t.Adopted = uuid.New(), uuid.UUID(local.Topic.ID), adopted
	if t.Since.IsZero() { // otherwise the groups that have moved keep their commits
		t.Since = x.now()
	}
	t.Partitions = max(t.Partitions, local.Topic.Partitions)
	t.Initial = max(t.Partitions, int32(len(x.source.Topics[local.Topic.Name].Leaders)))
}

func (x *topicSync) create(ctx context.Context, name string, t mirrors.Topic, plan *plannedConfigs) (mirrors.Topic, error) {
	plan.values[topicconfig.Mirror] = x.name
	created, err := x.topics.CreateTopic(ctx, server.TopicSpec{
		Name: name, Partitions: t.Partitions, ReplicationFactor: x.m.Settings.ReplicationFactor, Configs: plan.values,
	})
	if err != nil {
		t.Stop = createFailed(err)
		return t, err
	}
	t.Link, t.LocalID, t.Since, t.Initial = uuid.New(), uuid.UUID(created.ID), created.CreatedAt, t.Partitions
	return t, nil
}

// adopt links an existing topic, if the settings allow that. Its leaders then verify it.
func (x *topicSync) adopt(t mirrors.Topic, local *hosted.TopicEntry) mirrors.Topic {
	name := local.Topic.Name
	switch was := x.m.Topics[name].Stop; {
	case local.Topic.Internal:
		t.Stop = mirrors.Stop{Reason: mirrorspec.TopicExists, Detail: "an internal topic of this cluster has this name; exclude it"}
	case local.Values.Mirror != "":
		t.Stop = mirrors.Stop{Reason: mirrorspec.TopicExists, Detail: "mirror " + local.Values.Mirror + " already copies a topic of this name"}
	case !x.m.Settings.Adopt || x.meta.RestoreState(local.Topic.ID).Incomplete():
		t.Stop = mirrors.Stop{Reason: mirrorspec.TopicExists, Detail: "a local topic has this name; delete it, exclude it, or set adopt if it has the source's records"}
	case x.configs[name][topicconfig.Mirror].Value != "": // it may copy this topic, and then neither would accept writes
		t.Stop = mirrors.Stop{Reason: mirrorspec.TopicExists, Detail: "the source's topic is itself a read-only mirror; promote it there, then resume this topic by name"}
	case was.Reason == mirrorspec.TopicExists: // a topic that clients use must not become read-only unexpectedly
		t.Stop = mirrors.Stop{Reason: mirrorspec.TopicExists, Detail: "a local topic has this name; delete it, exclude it, or resume it by name to adopt it"}
	case local.Topic.Partitions > t.Partitions:
		t.Stop = tooManyPartitions(local, int(t.Partitions))
	default:
		x.link(&t, local, local.Topic.Partitions)
	}
	return t
}

func tooManyPartitions(local *hosted.TopicEntry, there int) mirrors.Stop {
	return mirrors.Diverged("the local topic has %d partitions, and the source %d", local.Topic.Partitions, there)
}

// lock makes an adopted topic read-only. Its link is stored first, so that a crash cannot leave it locked without one.
func (x *topicSync) lock(ctx context.Context, name string, t mirrors.Topic) error {
	if local := x.localTopic(t); local == nil || t.Promoted || local.Values.Mirror != "" {
		return nil
	}
	if m, err := x.confirm(ctx); err != nil || m.Topics[name].Promoted {
		return err
	}
	_, err := x.topics.AlterConfigs(ctx, name, map[string]*string{topicconfig.Mirror: &x.name})
	return err
}

func (x *topicSync) maintain(ctx context.Context, t mirrors.Topic, local *hosted.TopicEntry, partitions int, plan *plannedConfigs) (mirrors.Topic, error) {
	if int(local.Topic.Partitions) > partitions {
		t.Stop = tooManyPartitions(local, partitions)
		return t, nil
	}
	for number := range t.Adopted { // the source's retention must not delete the records of an unrelated topic
		if _, verified := x.catalog.Progress(mirrors.ProgressKey{Link: t.Link, Partition: number}); !verified {
			return t, nil
		}
	}
	if changes := plan.changes(local.Topic.Configs); len(changes) > 0 {
		if _, err := x.topics.AlterConfigs(ctx, local.Topic.Name, changes); err != nil {
			return t, err
		}
	}
	if int(local.Topic.Partitions) == partitions {
		return t, nil
	}
	_, err := x.topics.AddPartitions(ctx, local.Topic.Name, server.Growth{Total: int32(partitions), Force: true})
	return t, err
}

// store writes the entries that have changed.
func (x *topicSync) store(ctx context.Context, names []string, topics []mirrors.Topic) error {
	changed := map[string]mirrors.Topic{}
	for i, name := range names {
		if was, is := x.m.Topics[name], topics[i]; !reflect.DeepEqual(was, is) {
			if changed[name] = is; is.Stop.Reason != was.Stop.Reason && is.Stop.Reason != "" {
				x.o.Logger.Error("a mirror has stopped a topic", "mirror", x.name, "topic", name, "reason", is.Stop.Reason, "detail", is.Stop.Detail)
			}
		}
	}
	if len(changed) == 0 {
		return nil
	}
	return x.update(ctx, func(m *mirrors.Mirror) error {
		for name, t := range changed {
			if m.Topics[name].Promoted {
				continue
			} else if m.Topics[name].Link != t.Link || !t.Linked() {
				m.Forget(name)
			}
			if t.HasACLs = m.Topics[name].HasACLs; t.Linked() || t.Stop.Reason != "" {
				m.Topics[name] = t
			}
		}
		return nil
	})
}

// watchPromoted marks the promoted topics whose source has grown beyond the copy.
func (x *topicSync) watchPromoted(ctx context.Context, only []string) error {
	leaders := map[source.Partition]source.Leader{}
	for name, t := range x.m.Topics {
		there, err := x.source.Find(name, t.Source)
		for number := 0; only == nil && t.Promoted && err == nil && number < len(there.Leaders); number++ {
			leaders[source.Partition{Topic: name, Number: int32(number)}] = there.Leaders[number]
		}
	}
	maps.DeleteFunc(leaders, func(_ source.Partition, l source.Leader) bool { return l.Broker < 0 })
	written := map[string]mirrors.Stop{}
	for p, there := range x.client.Offsets(ctx, leaders) {
		copied := int64(0) // of a partition that was added later
		if at := x.m.Partitions[p].Promoted; at != nil {
			copied = max(at.LocalEnd, 0)
		}
		if there.Err == nil && there.End > copied && x.m.Topics[p.Topic].Stop.Reason == "" {
			written[p.Topic] = mirrors.Stop{Reason: mirrorspec.SourceWritten, Detail: fmt.Sprintf("the source has records that were not copied, "+
				"such as those of partition %d from offset %d on; check that no producer still writes there", p.Number, copied)}
		}
	}
	if len(written) == 0 {
		return nil
	}
	return x.update(ctx, func(m *mirrors.Mirror) error {
		for name, stop := range written {
			x.o.Logger.Warn("the source of a promoted topic has records that were not copied", "mirror", x.name, "topic", name)
			t := m.Topics[name]
			t.Stop = stop
			m.Topics[name] = t
		}
		return nil
	})
}
