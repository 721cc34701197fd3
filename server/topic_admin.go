package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// CreateTopic creates a topic, and waits until it is visible on every live node and all its
// partitions have a leader. With spec.ValidateOnly, it only validates.
func (b *Broker) CreateTopic(ctx context.Context, spec TopicSpec) (Topic, error) {
	if err := b.checkNewName(ctx, spec.Name); err != nil {
		return Topic{}, err
	}
	t, err := b.createTopic(ctx, spec, false)
	if err != nil {
		return Topic{}, fmt.Errorf("create topic %q: %w", spec.Name, err)
	}
	return t, nil
}

// EnsureTopic is CreateTopic, except that it returns an existing topic unchanged, with created false.
func (b *Broker) EnsureTopic(ctx context.Context, spec TopicSpec) (t Topic, created bool, err error) {
	if e, err := b.cache.topic(spec.Name); err == nil {
		return e.topic, false, nil
	}
	t, err = b.CreateTopic(ctx, spec)
	if !errors.Is(err, ErrTopicExists) {
		return t, err == nil, err
	}
	t, err = b.awaitExisting(ctx, spec.Name)
	return t, false, err
}

// awaitExisting waits for a topic that a concurrent request has created, possibly on another node.
func (b *Broker) awaitExisting(ctx context.Context, name string) (Topic, error) {
	if err := b.awaitLeaders(ctx, func() *topicEntry { e, _ := b.cache.topic(name); return e }); err != nil {
		return Topic{}, fmt.Errorf("create topic %q: %w", name, err)
	}
	return b.Topic(name)
}

func (b *Broker) createTopic(ctx context.Context, spec TopicSpec, internal bool) (Topic, error) {
	if _, err := b.cache.topic(spec.Name); err == nil {
		return Topic{}, ErrTopicExists
	}
	assignment, err := b.assignWhenRegistered(ctx, spec)
	if err != nil {
		return Topic{}, err
	}
	rf := int32(len(assignment[0]))
	if err := topicconfig.Check(spec.Configs, rf); err != nil {
		return Topic{}, err
	}
	if err := b.checkConfigsAllowed(ctx, spec.Configs); err != nil {
		return Topic{}, err
	}
	cmd := &meta.CreateTopic{
		ID: newTopicID(), Name: spec.Name, Configs: maps.Clone(spec.Configs), Assignments: assignment,
		RFExplicit: spec.ReplicationFactor > 0 || len(spec.Assignment) > 0, Internal: internal,
	}
	if spec.ValidateOnly {
		return Topic{
			Name: spec.Name, Partitions: int32(len(assignment)), ReplicationFactor: int16(rf), Configs: cmd.Configs,
		}, nil
	}
	if err := b.checkDiskSpace(); err != nil {
		return Topic{}, err
	}
	if err := b.confirmConfigs(ctx, cmd.ID, cmd.Configs); err != nil {
		return Topic{}, err
	}
	res, err := b.propose(ctx, cmd)
	if err != nil {
		if !errors.Is(err, ErrOutcomeUnknown) {
			b.forgetOrigins(ctx, cmd.ID, cmd.Name)
		}
		return Topic{}, err
	}
	b.warnUnderSpread(assignment, "topic", spec.Name)
	if err := b.awaitLeaders(ctx, func() *topicEntry { return b.cache.topicByID(cmd.ID) }); err != nil {
		return Topic{}, err
	}
	if err := b.awaitAllNodes(ctx, res.Index); err != nil {
		return Topic{}, err
	}
	return b.TopicByID(cmd.ID)
}

// registrationTimeout is how long a request waits for nodes that are still starting.
const registrationTimeout = 5 * time.Second

// assignWhenRegistered assigns a new topic's replicas. If there are too few nodes because some
// have not registered yet, it waits up to registrationTimeout.
func (b *Broker) assignWhenRegistered(ctx context.Context, spec TopicSpec) ([][]NodeID, error) {
	b.awaitRegistered(ctx, spec.Assignment...)
	if len(spec.Assignment) == 0 {
		b.awaitRacks(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, registrationTimeout)
	defer cancel()
	for {
		starting := len(b.memberIDs()) > len(b.registered()) // read before assign counts the nodes
		assignment, err := b.assign(spec)
		if !errors.Is(err, ErrNotEnoughBrokers) || !starting {
			return assignment, err
		}
		if b.AwaitLeader(ctx) {
			continue
		}
		if known := len(b.registered()); spec.ReplicationFactor == 0 && b.o.Replication == 0 && known > 0 {
			spec.ReplicationFactor = int16(known) // the controller raises it when the others register
			return b.assign(spec)
		}
		return assignment, err
	}
}

// awaitRegistered waits up to registrationTimeout for the listed nodes that are in the
// metadata group but not registered. A node can be ready shortly before this node sees its
// registration.
func (b *Broker) awaitRegistered(ctx context.Context, assignment ...[]NodeID) {
	ctx, cancel := context.WithTimeout(ctx, registrationTimeout)
	defer cancel()
	starting := func(id NodeID) bool {
		return slices.Contains(b.memberIDs(), id) && !slices.Contains(b.registered(), id)
	}
	for _, id := range distinct(assignment) {
		for starting(id) && b.AwaitLeader(ctx) {
		}
	}
}

// distinct lists the nodes of an assignment, each once.
func distinct(assignment [][]NodeID) []NodeID {
	ids := slices.Concat(assignment...)
	slices.Sort(ids)
	return slices.Compact(ids)
}

// memberIDs are the nodes of the metadata group, registered as brokers or not.
func (b *Broker) memberIDs() (ids []NodeID) {
	b.meta.View(func(img *meta.Image) {
		for _, m := range img.Members() {
			if !slices.Contains(ids, m.Node) {
				ids = append(ids, m.Node)
			}
		}
	})
	return ids
}

// assign decides how many partitions a topic gets and which nodes hold them.
func (b *Broker) assign(spec TopicSpec) ([][]NodeID, error) {
	n := spec.Partitions
	if n == 0 {
		n = b.o.Partitions
	}
	if len(spec.Assignment) > 0 {
		if spec.Partitions > 0 && int(spec.Partitions) != len(spec.Assignment) {
			return nil, fmt.Errorf("%w: %d partitions, but the assignment has %d",
				ErrInvalidPartitions, spec.Partitions, len(spec.Assignment))
		}
		n = int32(len(spec.Assignment))
	}
	if err := b.checkPartitions(0, n); err != nil {
		return nil, err
	}
	brokers := b.registered()
	if len(spec.Assignment) > 0 {
		return spec.Assignment, checkAssignment(spec.Assignment, brokers)
	}
	rf := int(spec.ReplicationFactor)
	if rf == 0 {
		rf = int(b.o.Replication)
	}
	if rf == 0 {
		// Voters count even if they are still starting. A joining node does not, because it may be
		// unreachable. The replication factor is raised once it has registered.
		rf = min(3, max(len(brokers), len(b.meta.Status().Voters)))
	}
	if rf < 0 || rf > meta.MaxReplicas {
		return nil, fmt.Errorf("%w: %d: expected 1 to %d", ErrInvalidReplication, rf, meta.MaxReplicas)
	}
	return b.place(n, rf)
}

// place chooses replicas for n new partitions. It includes registered nodes that are down, so
// that a restart does not skew the assignment.
func (b *Broker) place(n int32, rf int) (assignment [][]NodeID, err error) {
	b.meta.View(func(img *meta.Image) { assignment, err = meta.Assign(img, int(n), max(rf, 1)) })
	return assignment, metadataError(err)
}

// placeMore chooses the replicas of a topic's additional partitions, or validates the given ones.
func (b *Broker) placeMore(t Topic, g Growth) ([][]NodeID, error) {
	more := g.Total - t.Partitions
	switch {
	case g.Assignment == nil:
		return b.place(more, int(t.ReplicationFactor))
	case len(g.Assignment) != int(more):
		return nil, fmt.Errorf("%w: %d new partitions, but the assignment has %d",
			ErrInvalidPartitions, more, len(g.Assignment))
	case !b.hasPartitionWith(t.ID, len(g.Assignment[0])):
		return nil, fmt.Errorf("%w: the assignment has %d replicas, but the topic's other partitions have %d",
			ErrInvalidReplication, len(g.Assignment[0]), t.ReplicationFactor)
	}
	return g.Assignment, checkAssignment(g.Assignment, b.registered())
}

// hasPartitionWith reports whether one of a topic's partitions has that number of replicas.
func (b *Broker) hasPartitionWith(topic TopicID, replicas int) bool {
	e := b.cache.topicByID(topic)
	return e != nil && slices.ContainsFunc(e.partitions, func(p *partitionEntry) bool { return len(p.state.Load().Assigned()) == replicas })
}

// checkPartitions validates a change of a topic's partition count.
func (b *Broker) checkPartitions(from, to int32) error {
	switch {
	case to < 1 || to > meta.MaxPartitions:
		return fmt.Errorf("%w: %d: expected 1 to %d", ErrInvalidPartitions, to, meta.MaxPartitions)
	case to < from:
		return fmt.Errorf("%w: the topic has %d partitions, and the count cannot be reduced to %d", ErrInvalidPartitions, from, to)
	}
	if _, total := b.counts(); b.o.MaxPartitions > 0 && total+int(to-from) > b.o.MaxPartitions {
		return fmt.Errorf("%w: %d more would exceed --max-partitions=%d (there are %d)",
			ErrInvalidPartitions, to-from, b.o.MaxPartitions, total)
	}
	return nil
}

// registered lists the registered nodes.
func (b *Broker) registered() (ids []NodeID) {
	b.meta.View(func(img *meta.Image) {
		for _, n := range img.Brokers() {
			ids = append(ids, n.ID)
		}
	})
	return ids
}

// checkDiskSpace rejects operations that grow the metadata while the disk is full. Deleting a
// topic and altering configs can free space, so they do not call it.
func (b *Broker) checkDiskSpace() error {
	if b.store.DiskFull() {
		return ErrDiskFull
	}
	return nil
}

// awaitLeaders waits until find returns a topic whose partitions all have leaders.
func (b *Broker) awaitLeaders(ctx context.Context, find func() *topicEntry) error {
	err := b.cache.await(ctx, func() bool {
		e := find()
		if e == nil {
			return false
		}
		for _, p := range e.partitions {
			if p.state.Load().Leader == 0 {
				return false
			}
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("%w: the topic has no leader yet: %w", ErrOutcomeUnknown, err)
	}
	return nil
}

// DeleteTopic deletes a topic. It returns when the name is free on this node. The logs are
// removed in the background.
func (b *Broker) DeleteTopic(ctx context.Context, name string) error {
	e, err := b.cache.topic(name)
	if err != nil {
		return err
	}
	if e.topic.Internal || ReservedTopic(name) {
		return fmt.Errorf("delete topic %q: %w", name, ErrReservedTopic)
	}
	if err := b.proposeAndAwait(ctx, fmt.Sprintf("delete topic %q", name), &meta.DeleteTopic{ID: e.topic.ID}); err != nil {
		return err
	}
	b.deleteLayouts(ctx, e)
	b.unmarkCompacted(ctx, e.topic)
	b.forgetOrigins(ctx, e.topic.ID, name)
	return nil
}

// AlterConfigs merges configs into a topic's. A nil value resets a config to its default.
func (b *Broker) AlterConfigs(ctx context.Context, name string, configs map[string]*string) (Topic, error) {
	e, err := b.cache.topic(name)
	if err != nil {
		return Topic{}, err
	}
	op := fmt.Sprintf("alter topic %q", name)
	next, err := topicconfig.Change(e.topic.Configs, configs, int32(e.topic.ReplicationFactor))
	if err != nil {
		return Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	if err := e.topic.CheckCleanupPolicy(configs); err != nil {
		return Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	cmd := alterConfig(e.topic.ID, configs)
	if err := b.checkConfigsAllowed(ctx, cmd.Set); err != nil {
		return Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	values, _ := topicconfig.Parse(next, int32(e.topic.ReplicationFactor)) // fails only for a newer release's values
	rehashes := values.Partitioner != e.values.Partitioner
	if rehashes {
		if err := b.storeLayout(ctx, e.topic.ID, e.values.Partitioner); err != nil {
			return Topic{}, fmt.Errorf("%s: %w", op, err)
		}
	}
	if values.Compact != e.values.Compact {
		if err := b.markCompacted(ctx, e.topic.ID); err != nil {
			return Topic{}, fmt.Errorf("%s: %w", op, err)
		}
	}
	propose := b.proposeAndAwait
	if values.Validation.Enabled() || e.values.Validation.Enabled() {
		propose = b.proposeForAllNodes // the node that receives a record validates it
	}
	if err := propose(ctx, op, cmd); err != nil {
		return Topic{}, err
	}
	// Only now: a change that fails must not give an old zero its new meaning.
	if err := b.confirmConfigs(ctx, cmd.ID, cmd.Set); err != nil {
		return Topic{}, fmt.Errorf("%s: %w: %v", op, ErrOutcomeUnknown, err)
	}
	return b.TopicByID(e.topic.ID)
}

// proposeForAllNodes is proposeAndAwait for the caches of all live nodes.
func (b *Broker) proposeForAllNodes(ctx context.Context, op string, cmd meta.Command) error {
	res, err := b.propose(ctx, cmd)
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err = b.cache.awaitIndex(ctx, res.Index); err == nil {
		err = b.awaitAllNodes(ctx, res.Index)
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %w", op, ErrOutcomeUnknown, err)
	}
	return nil
}

// alterConfig builds the command that sets configs, or removes those that are nil. The zero id
// selects the cluster's configs.
func alterConfig(id TopicID, configs map[string]*string) *meta.AlterConfig {
	cmd := &meta.AlterConfig{ID: id, Set: map[string]string{}}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if value := configs[name]; value != nil {
			cmd.Set[name] = *value
		} else {
			cmd.Remove = append(cmd.Remove, name)
		}
	}
	return cmd
}

// AddPartitions raises a topic's partition count. For a compacted topic this maps keys away
// from their latest values, so it requires g.Force.
func (b *Broker) AddPartitions(ctx context.Context, name string, g Growth) (Topic, error) {
	e, err := b.cache.topic(name)
	if err != nil {
		return Topic{}, err
	}
	op := fmt.Sprintf("add partitions to %q", name)
	if e.topic.Internal { // its keys would map to other partitions
		return Topic{}, fmt.Errorf("%s: %w", op, ErrReservedTopic)
	}
	if err := b.checkPartitions(e.topic.Partitions, g.Total); err != nil {
		return Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	if g.Total == e.topic.Partitions {
		return e.topic, nil
	}
	if e.values.Compact && !g.Force {
		return Topic{}, fmt.Errorf("%s: %w: the topic is compacted, and adding partitions would map keys away from their current "+
			"values; use force to add them anyway", op, ErrInvalidPartitions)
	}
	if err := b.checkDiskSpace(); err != nil {
		return Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	b.awaitRegistered(ctx, g.Assignment...)
	b.awaitRacks(ctx)
	assignments, err := b.placeMore(e.topic, g)
	if err == nil {
		err = b.storeLayout(ctx, e.topic.ID, strconv.Itoa(int(e.topic.Partitions)))
	}
	if err != nil {
		return Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	res, err := b.propose(ctx, &meta.CreatePartitions{
		ID: e.topic.ID, From: e.topic.Partitions, Assignments: assignments,
	})
	if err == nil {
		b.warnUnderSpread(assignments, "topic", name)
		if err = b.cache.awaitIndex(ctx, res.Index); err != nil {
			err = fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
		}
	}
	if err == nil {
		err = b.awaitLeaders(ctx, func() *topicEntry { return b.cache.topicByID(e.topic.ID) })
	}
	if err == nil { // so that the next request sees them on any node
		err = b.awaitAllNodes(ctx, res.Index)
	}
	if err != nil {
		return Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	return b.TopicByID(e.topic.ID)
}

// newTopicID generates a random UUID (version 4).
func newTopicID() (id TopicID) {
	_, _ = rand.Read(id[:]) // never fails (crypto/rand since Go 1.24)
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return id
}

// EnsureInternalTopic returns an internal topic, and creates it if it does not exist. The name
// must be reserved. It waits until every partition of a new topic has a leader.
func (b *Broker) EnsureInternalTopic(ctx context.Context, spec TopicSpec) (Topic, error) {
	if e, err := b.cache.topic(spec.Name); err == nil {
		return e.topic, nil
	}
	if err := CheckTopicName(spec.Name); err != nil {
		return Topic{}, err
	}
	if !b.reserves(spec.Name) {
		return Topic{}, fmt.Errorf("%w: %q is not the name of an internal topic", ErrInvalidTopic, spec.Name)
	}
	t, err := b.createTopic(ctx, spec, true)
	if !errors.Is(err, ErrTopicExists) {
		return t, err
	}
	return b.awaitExisting(ctx, spec.Name)
}

// checkAssignment validates an explicit assignment. Every partition needs the same number of
// distinct, registered nodes.
func checkAssignment(assignment [][]NodeID, brokers []NodeID) error {
	rf := len(assignment[0])
	if rf == 0 {
		return fmt.Errorf("%w: partition 0 has no replica", ErrInvalidReplication)
	}
	for p, replicas := range assignment {
		if len(replicas) != rf {
			return fmt.Errorf("%w: partition %d has %d replicas and partition 0 has %d",
				ErrInvalidReplication, p, len(replicas), rf)
		}
		for i, r := range replicas {
			if slices.Contains(replicas[:i], r) {
				return fmt.Errorf("%w: partition %d lists node %d twice", ErrInvalidReplication, p, r)
			}
			if !slices.Contains(brokers, r) {
				return fmt.Errorf("%w: partition %d lists node %d, which is not registered",
					ErrInvalidReplication, p, r)
			}
		}
	}
	return nil
}
