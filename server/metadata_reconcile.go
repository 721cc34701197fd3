package server

import (
	"maps"
	"slices"
	"sync"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/format"
)

// pendingChanges collects metadata changes until the reconciler takes them. It never blocks
// the raft loop.
type pendingChanges struct {
	mu sync.Mutex
	metadataChanges
	wake chan struct{}
}

// metadataChanges lists the topics to reload and the new states of partitions, in log order,
// up to an index of the metadata log.
type metadataChanges struct {
	all        bool // the image was replaced: reload every topic
	first      bool // the node is starting
	nodes      bool // node configs changed, which may be defaults for topics
	waiting    bool // the entries in waitingSpace changed
	topics     map[TopicID]struct{}
	partitions []meta.PartitionChanged
	index      uint64
}

func newPendingChanges() pendingChanges {
	return pendingChanges{metadataChanges: metadataChanges{topics: map[TopicID]struct{}{}}, wake: make(chan struct{}, 1)}
}

// Applied receives the events of each applied entry of the metadata log, in order.
func (b *Broker) Applied(index uint64, events []meta.Event) {
	b.addresses.applied(events)
	b.pids.applied(events)
	b.queues.applied(events)
	b.schemas.applied(events)
	if slices.ContainsFunc(events, affectsRack) {
		signal(b.rackDue)
	}
	if slices.ContainsFunc(events, affectsSpread) {
		signal(b.spreadDue)
	}
	t := &b.pending
	t.mu.Lock()
	for _, event := range events {
		switch e := event.(type) {
		case meta.TopicCreated:
			t.topics[e.ID] = struct{}{}
		case meta.TopicDeleted:
			t.topics[e.ID] = struct{}{}
		case meta.PartitionsAdded:
			t.topics[e.ID] = struct{}{}
		case meta.ConfigChanged:
			if e.TopicID != (TopicID{}) {
				t.topics[e.TopicID] = struct{}{}
			} else {
				t.nodes = true
			}
		case meta.EntryChanged:
			t.waiting = t.waiting || e.Space == waitingSpace
			if e.Space != originSpace || e.Deleted {
				continue
			}
			if id, ok := originTopic(e.Key); ok {
				t.topics[id] = struct{}{}
			}
		case meta.PartitionChanged:
			t.partitions = append(t.partitions, e)
		case meta.BrokerChanged:
			b.nodeChanges.Add(1)
			signal(b.checks.wake)
			switch {
			case e.New.ID != b.o.Node:
			case e.New.Incarnation != b.o.Incarnation:
				b.checkRegistration()
			default:
				b.previous.CompareAndSwap(nil, new(e.Old.Incarnation))
			}
		case meta.ImageReplaced:
			t.all, t.partitions = true, nil
			b.checkRegistration()
		}
	}
	t.index = max(t.index, index)
	t.mu.Unlock()
	signal(t.wake)
}

func (t *pendingChanges) take() metadataChanges {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.metadataChanges
	t.metadataChanges = metadataChanges{topics: map[TopicID]struct{}{}, index: c.index}
	return c
}

// reconciler keeps the cache up to date with the image until Close.
func (b *Broker) reconciler() {
	for {
		select {
		case <-b.pending.wake:
			b.reconcile(b.pending.take())
		case <-b.ctx.Done():
			return
		}
	}
}

// reconcileAll fills the cache from the whole image at startup.
func (b *Broker) reconcileAll() {
	c := b.pending.take() // the image has reached at least c.index
	c.all, c.first = true, true
	topics, partitions := b.counts()
	b.o.Logger.Info("initializing partition metadata", "topics", topics, "partitions", partitions)
	b.reconcile(c)
}

// reconcile reloads the changed topics from the image into the cache. The image may be newer
// than the changes, but never older. The partition epoch decides which state is newer.
func (b *Broker) reconcile(c metadataChanges) {
	b.store.PersistArrivalTimes(b.allows(format.ArrivalTimes))
	b.store.PersistPurgedOffsets(b.allows(format.PurgedOffsets))
	if (c.all || c.nodes) && b.readNodeConfigs() || c.all {
		b.addAllTopics(&c)
	}
	if c.all || c.waiting {
		b.readWaiting()
	}
	var set []*topicEntry
	var gone []TopicID
	fresh := map[*partitionEntry]*topicEntry{}
	for id := range c.topics {
		var t meta.Topic
		found := false
		b.meta.View(func(img *meta.Image) {
			if p, ok := img.TopicByID(id); ok {
				t, found = p.Clone(), true
			}
		})
		if found {
			if !c.all && b.cache.topicByID(id) == nil {
				b.o.Logger.Info("initializing partition metadata", "topic", t.Name, "partitions", len(t.Partitions))
			}
			set = append(set, b.updateTopic(&t, fresh, c.first))
		} else {
			gone = append(gone, id)
		}
	}
	if len(set)+len(gone) > 0 {
		b.noteDeleted(gone) // first, so that no request auto-creates one in between
		for _, e := range b.cache.apply(set, gone) {
			b.removals.add(e)
		}
	}
	for p, e := range fresh { // only now, so that applyRole finds the topic in the cache
		b.roles.add(e, p)
		b.queueCheck(e, p)
	}
	b.updatePartitions(c.partitions)
	b.reviewOrigins(set)
	b.cache.advance(c.index)
}

// addAllTopics adds every topic of the image and of the cache to c.
func (b *Broker) addAllTopics(c *metadataChanges) {
	b.meta.View(func(img *meta.Image) {
		list, _ := img.Topics("", "", 0)
		for _, t := range list {
			c.topics[t.ID] = struct{}{}
		}
	})
	for _, e := range b.cache.all() {
		c.topics[e.topic.ID] = struct{}{}
	}
}

// updatePartitions applies new partition states, and updates what each topic derives from them.
func (b *Broker) updatePartitions(list []meta.PartitionChanged) {
	changed := map[TopicID]*topicEntry{}
	for i := range list {
		c := &list[i]
		e := b.cache.topicByID(c.TopicID)
		if e == nil || int(c.Partition) >= len(e.partitions) {
			continue // deleted since
		}
		resized := len(c.Old.Assigned()) != len(c.New.Assigned())
		if b.updatePartition(e, e.partitions[c.Partition], &c.New) || resized {
			changed[c.TopicID] = e
		}
	}
	set := make([]*topicEntry, 0, len(changed))
	for _, e := range changed {
		next := *e
		next.led, next.topic.ReplicationFactor = b.ledPartitions(e.partitions), 0
		for _, p := range e.partitions {
			next.topic.ReplicationFactor = max(next.topic.ReplicationFactor, int16(len(p.state.Load().Assigned())))
		}
		set = append(set, &next)
	}
	if len(set) > 0 {
		b.cache.apply(set, nil)
	}
}

// updatePartition applies a partition's state if it is newer, and reports whether this node
// gained or lost the leadership.
func (b *Broker) updatePartition(e *topicEntry, p *partitionEntry, s *meta.Partition) (moved bool) {
	was := p.state.Load()
	if s.PartitionEpoch <= was.PartitionEpoch {
		return false
	}
	b.logLeadership(e.topic.Name, p.number, was, s)
	if s.Leader == b.o.Node && was.Leader != s.Leader {
		b.countElection(was.Leader == 0 || b.fenced(was.Leader))
	}
	fresh := *s // a copy, so that it does not keep the clone of the whole topic alive
	p.check.noteState(b.o.Node, was, s)
	p.state.Store(&fresh)
	// A higher minimum applies before the new ISR and a lower one after it, so that the replica
	// commits nothing that neither state allows.
	from, to := b.minISR(e, was), b.minISR(e, s)
	if to > from {
		b.reconfigure(e, p)
	}
	b.applyLatestState(p)
	if to < from {
		b.reconfigure(e, p)
	}
	b.queueCheck(e, p)
	if b.replicatedHere(was) || b.replicatedHere(s) {
		b.roles.add(e, p)
	}
	return (was.Leader == b.o.Node) != (s.Leader == b.o.Node)
}

// ledPartitions lists the partitions that this node leads.
func (b *Broker) ledPartitions(parts []*partitionEntry) (led []int32) {
	for _, p := range parts {
		if p.state.Load().Leader == b.o.Node {
			led = append(led, p.number)
		}
	}
	return led
}

// updateTopic builds a topic's new cache entry. It keeps the existing partitions and updates
// their open replicas. New partitions that are replicated on this node are added to fresh.
// While the node is starting, their logs are unconfirmed (see replica_logcheck.go).
func (b *Broker) updateTopic(t *meta.Topic, fresh map[*partitionEntry]*topicEntry, starting bool) *topicEntry {
	old := b.cache.topicByID(t.ID)
	e := b.newTopicEntry(t)
	reconfigured := false
	e.layoutSince = b.o.Now()
	if old != nil {
		copy(e.partitions, old.partitions)
		e.sticky = old.sticky
		if len(old.partitions) == len(e.partitions) && old.partitioner() == e.partitioner() {
			e.layoutSince = old.layoutSince
		}
		reconfigured = !maps.Equal(old.topic.Configs, t.Configs) || old.values != e.values
	} else {
		e.sticky = new(stickyCounter)
	}
	for i := range t.Partitions {
		s := &t.Partitions[i] // the clone is ours
		p := e.partitions[i]
		if p == nil {
			p = &partitionEntry{number: int32(i)}
			p.state.Store(s)
			inherited := starting && !(s.Leader == b.o.Node && len(s.Replicas) == 1)
			p.check.unconfirmed.Store(inherited)
			p.check.suspect.Store(inherited && !b.o.Tuning.AssumeCleanShutdown)
			p.check.contestable.Store(inherited)
			e.partitions[i] = p
			if b.replicatedHere(s) {
				fresh[p] = e
			}
			continue
		}
		b.updatePartition(e, p, s)
		if reconfigured {
			b.reconfigure(e, p)
		}
	}
	e.led = b.ledPartitions(e.partitions)
	return e
}

// logLeadership logs a change of leader, on the controller and on the partition's replicas.
func (b *Broker) logLeadership(topic string, p int32, was, is *meta.Partition) {
	if was.Leader == is.Leader || !b.assigned(is) && b.meta.Status().Leader != b.o.Node {
		return
	}
	if was.Leader != 0 && b.fenced(was.Leader) {
		b.o.Logger.Warn("leader timeout", "topic", topic, "partition", p, "leader", was.Leader)
	}
	if is.Leader != 0 {
		b.o.Logger.Info("elected new leader", "topic", topic, "partition", p,
			"leader", is.Leader, "epoch", is.LeaderEpoch, "isr", is.ISR)
	}
}

// fenced reports whether the cluster considers a node down.
func (b *Broker) fenced(id NodeID) (fenced bool) {
	b.meta.View(func(img *meta.Image) {
		n, ok := img.Broker(id)
		fenced = !ok || n.Fenced
	})
	return fenced
}

// reconfigure applies the topic's configs to a partition's replica and log, if they exist.
func (b *Broker) reconfigure(e *topicEntry, p *partitionEntry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r := p.replica.Load(); r != nil {
		r.SetConfig(b.partitionConfig(e, p.state.Load()))
	}
	if log, ok := b.store.Log(logID(e.topic.ID, p.number)); ok {
		log.SetConfig(logConfig(&e.values))
	}
}
