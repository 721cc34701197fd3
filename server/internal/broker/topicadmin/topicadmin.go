// Package topicadmin creates, alters, grows and deletes topics.
package topicadmin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/topicconfig"
)

const untierTimeout = 3 * time.Second

// Nodes is what an Admin needs from *nodes.Set.
type Nodes interface {
	AwaitRegistered(ctx context.Context, assignment ...[]domain.NodeID)
	AwaitRacks(ctx context.Context)
	AwaitLeader(ctx context.Context) bool
	AwaitAllNodes(ctx context.Context, index uint64) error
	WarnUnderSpread(assignments [][]domain.NodeID, subject ...any)
	WithDefaults(configs map[string]string, internal bool) map[string]string
}

// Disk is this node's disk; *hosted.Replicas implements it.
type Disk interface{ CheckDiskSpace() error }

// Admin administers topics from any node.
type Admin struct {
	o         *domain.Options
	meta      *metalog.Log
	cache     *hosted.Cache
	topicMeta *topicmeta.Store
	nodes     Nodes
	disk      Disk
	mirror    bool // see ForMirrors

	Retirer Retirer // may be nil
}

// Retirer returns the description of a topic whose logs must outlast its deletion, or nil.
type Retirer interface{ DescribeRetired(domain.TopicID) []byte }

// New returns an Admin.
func New(o *domain.Options, log *metalog.Log, cache *hosted.Cache, m *topicmeta.Store, ns Nodes, disk Disk) *Admin {
	return &Admin{o: o, meta: log, cache: cache, topicMeta: m, nodes: ns, disk: disk}
}

// ForMirrors returns an Admin that may also create and change mirrored topics.
func (a *Admin) ForMirrors() *Admin {
	privileged := *a
	privileged.mirror = true
	return &privileged
}

// CreateTopic creates a topic, and waits until it is visible on every live node and all its
// partitions have a leader. With spec.ValidateOnly, it only validates.
func (a *Admin) CreateTopic(ctx context.Context, spec domain.TopicSpec) (domain.Topic, error) {
	return a.CreateTopicWithID(ctx, newTopicID(), spec)
}

// CreateTopicWithID is CreateTopic for a standby, whose topics have the ids of their sources.
func (a *Admin) CreateTopicWithID(ctx context.Context, id domain.TopicID, spec domain.TopicSpec) (domain.Topic, error) {
	if err := a.CheckNewName(ctx, spec.Name); err != nil {
		return domain.Topic{}, err
	}
	t, err := a.createTopic(ctx, id, spec, false)
	if err != nil {
		return domain.Topic{}, fmt.Errorf("create topic %q: %w", spec.Name, err)
	}
	return t, nil
}

// EnsureTopic is CreateTopic, except that it returns an existing topic unchanged, with created false.
func (a *Admin) EnsureTopic(ctx context.Context, spec domain.TopicSpec) (t domain.Topic, created bool, err error) {
	if e := a.existing(ctx, spec.Name); e != nil {
		return e.Topic, false, nil
	}
	t, err = a.CreateTopic(ctx, spec)
	if !errors.Is(err, domain.ErrTopicExists) {
		return t, err == nil, err
	}
	t, err = a.awaitExisting(ctx, spec.Name)
	return t, false, err
}

// confirmTimeout limits the confirmation that a topic still exists.
const confirmTimeout = time.Second

// existing returns a topic, or nil. It first applies a deletion that another node may have acknowledged.
func (a *Admin) existing(ctx context.Context, name string) *hosted.TopicEntry {
	if _, err := a.cache.Topic(name); err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if a.meta.Status().Leader != 0 && a.meta.AwaitCommitted(ctx) == nil { // without a controller, this node's view has to do
		_ = a.meta.AwaitApplied(ctx)
	}
	e, _ := a.cache.Topic(name)
	return e
}

// awaitExisting waits for a topic that a concurrent request has created, possibly on another node.
func (a *Admin) awaitExisting(ctx context.Context, name string) (domain.Topic, error) {
	if err := a.awaitLeaders(ctx, func() *hosted.TopicEntry { e, _ := a.cache.Topic(name); return e }); err != nil {
		return domain.Topic{}, fmt.Errorf("create topic %q: %w", name, err)
	}
	return a.cache.DescribeTopic(name)
}

func (a *Admin) createTopic(ctx context.Context, id domain.TopicID, spec domain.TopicSpec, internal bool) (domain.Topic, error) {
	if a.existing(ctx, spec.Name) != nil {
		return domain.Topic{}, domain.ErrTopicExists
	}
	assignment, err := a.AssignWhenRegistered(ctx, spec)
	if err != nil {
		return domain.Topic{}, err
	}
	rf := int32(len(assignment[0]))
	if err := cmp.Or(a.checkMirrorConfig(spec.Configs), topicconfig.Check(spec.Configs, rf), a.checkTiering(nil, spec.Configs, internal)); err != nil {
		return domain.Topic{}, err
	}
	if err := a.checkConfigsAllowed(ctx, spec.Configs, int(rf)); err != nil {
		return domain.Topic{}, err
	}
	cmd := &meta.CreateTopic{
		ID: id, Name: spec.Name, Configs: maps.Clone(spec.Configs), Assignments: assignment,
		RFExplicit: spec.ReplicationFactor > 0 || len(spec.Assignment) > 0, Internal: internal,
	}
	if spec.ValidateOnly {
		return domain.Topic{
			Name: spec.Name, Partitions: int32(len(assignment)), ReplicationFactor: int16(rf), Configs: cmd.Configs,
			AutomaticReplication: !cmd.RFExplicit,
		}, nil
	}
	if err := a.disk.CheckDiskSpace(); err != nil {
		return domain.Topic{}, err
	}
	if err := a.topicMeta.ConfirmConfigs(ctx, cmd.ID, cmd.Configs); err != nil {
		return domain.Topic{}, err
	}
	res, err := a.meta.Propose(ctx, cmd)
	if err != nil {
		if !errors.Is(err, domain.ErrOutcomeUnknown) {
			a.topicMeta.ForgetOrigins(ctx, cmd.ID, cmd.Name)
		}
		return domain.Topic{}, err
	}
	a.nodes.WarnUnderSpread(assignment, "topic", spec.Name)
	if err := a.awaitLeaders(ctx, func() *hosted.TopicEntry { return a.cache.TopicByID(cmd.ID) }); err != nil {
		return domain.Topic{}, err
	}
	if err := a.nodes.AwaitAllNodes(ctx, res.Index); err != nil {
		return domain.Topic{}, err
	}
	if e := a.cache.TopicByID(cmd.ID); e != nil && e.Values.Compact && !internal && !a.mirror {
		a.topicMeta.TrackKeyUses(ctx, cmd.ID)
	}
	return a.cache.DescribeTopicByID(cmd.ID)
}

// awaitLeaders waits until find returns a topic whose partitions all have leaders.
func (a *Admin) awaitLeaders(ctx context.Context, find func() *hosted.TopicEntry) error {
	err := a.meta.AwaitCondition(ctx, func() bool {
		e := find()
		return e != nil && !slices.ContainsFunc(e.Partitions, func(p *hosted.PartitionEntry) bool { return p.State().Leader == 0 })
	})
	if err != nil {
		return fmt.Errorf("%w: the topic has no leader yet: %w", domain.ErrOutcomeUnknown, err)
	}
	return nil
}

// DeleteTopic deletes a topic. It returns when the name is free on this node. The logs are
// removed in the background.
func (a *Admin) DeleteTopic(ctx context.Context, name string) error {
	e, err := a.cache.Topic(name)
	if err != nil {
		return err
	}
	if e.Topic.Internal || domain.AlwaysInternal(name) {
		return fmt.Errorf("delete topic %q: %w", name, domain.ErrReservedTopic)
	}
	var cmd meta.Command = &meta.DeleteTopic{ID: e.Topic.ID}
	if a.Retirer != nil {
		if description := a.Retirer.DescribeRetired(e.Topic.ID); description != nil {
			cmd = &meta.RetireTopic{ID: e.Topic.ID, Description: description}
		}
	}
	if err := a.meta.ProposeAndAwait(ctx, fmt.Sprintf("delete topic %q", name), cmd); err != nil {
		return err
	}
	a.topicMeta.DeleteLayouts(ctx, e.Topic, e.Former)
	a.topicMeta.DeleteLosses(ctx, e.Topic)
	a.topicMeta.UnmarkCompacted(ctx, e.Topic)
	a.topicMeta.DeleteKeyUses(ctx, e.Topic)
	if e.Limits.Takeovers.Rewinds != nil && !e.Limits.Standby && !a.meta.RestoreInProgress() { // those have rewinds before their topics
		_ = a.meta.DeleteOrphanedRewinds(ctx) // the next deletion tries again
	}
	a.topicMeta.ForgetOrigins(ctx, e.Topic.ID, name)
	return nil
}

// AlterConfigs merges configs into a topic's. A nil value resets a config to its default.
func (a *Admin) AlterConfigs(ctx context.Context, name string, configs map[string]*string) (domain.Topic, error) {
	e, err := a.cache.Topic(name)
	if err != nil {
		return domain.Topic{}, err
	}
	op := fmt.Sprintf("alter topic %q", name)
	if configs, err = a.allowedChanges(e, configs); err != nil {
		return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	next, err := topicconfig.Change(e.Topic.Configs, configs, int32(e.Topic.ReplicationFactor))
	if err != nil {
		return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	if err := cmp.Or(e.Topic.CheckCleanupPolicy(configs), a.checkTiering(e.Topic.Configs, next, e.Topic.Internal)); err != nil {
		return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	cmd := metalog.AlterConfig(e.Topic.ID, configs)
	if err := a.checkConfigsAllowed(ctx, cmd.Set, int(e.Topic.ReplicationFactor)); err != nil {
		return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	values, _ := topicconfig.Parse(next, int32(e.Topic.ReplicationFactor)) // fails only for a newer release's values
	if values.Partitioner != e.Values.Partitioner {
		if err := a.topicMeta.StoreLayout(ctx, e.Topic.ID, e.Values.Partitioner); err != nil {
			return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
		}
	}
	mirrorChanges := values.Mirror != e.Topic.Configs[topicconfig.Mirror]
	if mirrorChanges && e.Topic.Partitions > 1 {
		if err := a.topicMeta.StoreLayout(ctx, e.Topic.ID, topicmeta.UnknownLayout); err != nil {
			return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
		}
	}
	if values.Compact != e.Values.Compact {
		if err := a.topicMeta.MarkCompacted(ctx, e.Topic.ID); err != nil {
			return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
		}
	}
	propose := a.meta.ProposeAndAwait
	if values.Validation.Enabled() || e.Values.Validation.Enabled() || mirrorChanges {
		propose = a.proposeForAllNodes // the node that receives a record checks it
	}
	if err := propose(ctx, op, cmd); err != nil {
		return domain.Topic{}, err
	}
	if values.Compact && !e.Limits.Compacted && !e.Limits.WasCompacted && !a.mirror {
		a.topicMeta.TrackKeyUses(ctx, cmd.ID)
	}
	if e.Values.Tiering.Enabled && !values.Tiering.Enabled {
		a.awaitUntiered(ctx, e)
	}
	// Confirm only after the change, because a failed change must not give an old zero value its new meaning.
	if err := a.topicMeta.ConfirmConfigs(ctx, cmd.ID, cmd.Set); err != nil {
		return domain.Topic{}, fmt.Errorf("%s: %w: %v", op, domain.ErrOutcomeUnknown, err)
	}
	return a.cache.DescribeTopicByID(e.Topic.ID)
}

// awaitUntiered waits until the leaders have deleted a topic's remote ranges, so that enabling tiering again starts
// over. A partition that takes longer, or is offline, follows later.
func (a *Admin) awaitUntiered(ctx context.Context, e *hosted.TopicEntry) {
	ctx, cancel := context.WithTimeout(ctx, untierTimeout)
	defer cancel()
	_ = a.meta.AwaitCondition(ctx, func() bool {
		return !slices.ContainsFunc(e.Partitions, func(p *hosted.PartitionEntry) bool { _, ok := p.Remote(); return ok && p.State().Leader != 0 })
	})
}

// proposeForAllNodes is ProposeAndAwait for the caches of all live nodes.
func (a *Admin) proposeForAllNodes(ctx context.Context, op string, cmd meta.Command) error {
	index, err := a.meta.Commit(ctx, cmd)
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := a.nodes.AwaitAllNodes(ctx, index); err != nil {
		return fmt.Errorf("%s: %w: %w", op, domain.ErrOutcomeUnknown, err)
	}
	return nil
}

// AddPartitions raises a topic's partition count. For a compacted topic this maps keys away
// from their latest values, so it must pass CheckGrowth.
func (a *Admin) AddPartitions(ctx context.Context, name string, g domain.Growth) (domain.Topic, error) {
	if e, err := a.cache.Topic(name); err == nil && g.Total > e.Topic.Partitions {
		a.catchUp(ctx) // first, because a wait after reading the count would cause more conflicts
	}
	e, err := a.cache.Topic(name)
	if err != nil {
		return domain.Topic{}, err
	}
	op := fmt.Sprintf("add partitions to %q", name)
	if err := a.checkGrowth(e, g); err != nil {
		return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	if g.Total == e.Topic.Partitions {
		return e.Topic, nil
	}
	if err := a.disk.CheckDiskSpace(); err != nil {
		return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	a.nodes.AwaitRegistered(ctx, g.Assignment...)
	a.nodes.AwaitRacks(ctx)
	assignments, err := a.PlaceMore(e.Topic, g)
	if err == nil {
		err = a.topicMeta.StoreLayout(ctx, e.Topic.ID, strconv.Itoa(int(e.Topic.Partitions)))
	}
	if err != nil {
		return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	res, err := a.meta.Propose(ctx, &meta.CreatePartitions{
		ID: e.Topic.ID, From: e.Topic.Partitions, Assignments: assignments,
	})
	if err == nil {
		a.nodes.WarnUnderSpread(assignments, "topic", name)
		if err = a.meta.AwaitIndex(ctx, res.Index); err != nil {
			err = fmt.Errorf("%w: %w", domain.ErrOutcomeUnknown, err)
		}
	}
	// A former source may have had these partitions, and its receipts have lower epochs.
	if epoch := e.Limits.Takeovers.Epoch(); err == nil && epoch > 0 && !e.Limits.Standby {
		err = a.meta.RaiseEpochs(ctx, e.Topic.ID, epoch)
	}
	if err == nil {
		err = a.awaitLeaders(ctx, func() *hosted.TopicEntry { return a.cache.TopicByID(e.Topic.ID) })
	}
	if err == nil { // so that the next request sees them on any node
		err = a.nodes.AwaitAllNodes(ctx, res.Index)
	}
	if err != nil {
		return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	return a.cache.DescribeTopicByID(e.Topic.ID)
}

// newTopicID generates a random UUID (version 4).
func newTopicID() (id domain.TopicID) {
	_, _ = rand.Read(id[:]) // never fails (crypto/rand since Go 1.24)
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return id
}

// EnsureInternalTopic returns an internal topic, and creates it if it does not exist. The name
// must be reserved. It waits until every partition of a new topic has a leader.
func (a *Admin) EnsureInternalTopic(ctx context.Context, spec domain.TopicSpec) (domain.Topic, error) {
	if e, err := a.cache.Topic(spec.Name); err == nil {
		return e.Topic, nil
	}
	if err := domain.CheckTopicName(spec.Name); err != nil {
		return domain.Topic{}, err
	}
	if !a.Reserves(spec.Name) {
		return domain.Topic{}, fmt.Errorf("%w: %q is not the name of an internal topic", domain.ErrInvalidTopic, spec.Name)
	}
	t, err := a.createTopic(ctx, newTopicID(), spec, true)
	if !errors.Is(err, domain.ErrTopicExists) {
		return t, err
	}
	return a.awaitExisting(ctx, spec.Name)
}
