package hosted

import (
	"maps"
	"slices"
	"sync"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// pendingChanges collects metadata changes until the reconciler takes them. It never blocks the raft loop.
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
	role       bool // the cluster may have become read-only or writable, or has other takeovers
	waiting    bool // the entries in spaces.Waiting changed
	topics     map[domain.TopicID]struct{}
	partitions []meta.PartitionChanged
	remote     []string // keys in meta.RemoteSpace
	index      uint64
}

func newPendingChanges() pendingChanges {
	return pendingChanges{metadataChanges: metadataChanges{topics: map[domain.TopicID]struct{}{}}, wake: make(chan struct{}, 1)}
}

// Applied passes the events of an applied entry to the reconciler. It does not block.
func (h *Replicas) Applied(index uint64, events []meta.Event) {
	t := &h.pending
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
			if e.TopicID != (domain.TopicID{}) {
				t.topics[e.TopicID] = struct{}{}
			} else {
				t.nodes = true
			}
		case meta.EntryChanged:
			t.waiting = t.waiting || e.Space == spaces.Waiting
			t.role = t.role || changesRole(e.Space, e.Key)
			if e.Space == spaces.Losses && !e.Deleted {
				if id, ok := topicmeta.ParseTopicID(e.Key); ok {
					t.topics[id] = struct{}{}
				}
			}
			if e.Space == spaces.KeyUses && !e.Deleted {
				if id, ok := topicmeta.KeyUseTopic(e.Key); ok {
					t.topics[id] = struct{}{}
				}
			}
			t.noteRewind(e.Space, e.Key)
			if e.Space != spaces.Origins || e.Deleted {
				continue
			}
			if id, ok := topicmeta.OriginTopic(e.Key); ok {
				t.topics[id] = struct{}{}
			}
		case meta.EntriesChanged:
			if e.Space == meta.RetiredSpace {
				wake.Signal(h.removals.wake)
			}
			for _, change := range e.Changes {
				t.role = t.role || changesRole(e.Space, change.Key) || e.Space == spaces.Losses
				t.noteRewind(e.Space, change.Key)
				if e.Space == meta.RemoteSpace {
					t.remote = append(t.remote, change.Key)
				}
			}
		case meta.PartitionChanged:
			t.partitions = append(t.partitions, e)
		case meta.BrokerChanged:
			wake.Signal(h.checks.wake)
			if e.New.ID == h.o.Node && e.New.Incarnation == h.o.Incarnation {
				h.previous.CompareAndSwap(nil, new(e.Old.Incarnation))
			}
		case meta.ImageReplaced:
			t.all, t.partitions = true, nil
			wake.Signal(h.removals.wake)
		}
	}
	t.index = max(t.index, index)
	t.mu.Unlock()
	wake.Signal(t.wake)
}

// noteRewind reloads the topic of a changed entry if that entry has rewinds.
func (c *metadataChanges) noteRewind(space, key string) {
	if space != meta.RewindSpace {
		return
	}
	if id, _, ok := meta.ParseRemoteKey(key); ok {
		c.topics[id] = struct{}{}
	}
}

func changesRole(space, key string) bool {
	return space == spaces.Fence || space == spaces.Takeovers || space == spaces.Restore || space == spaces.Mirrors && key == readonly.StandbyKey
}

func (t *pendingChanges) take() metadataChanges {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.metadataChanges
	t.metadataChanges = metadataChanges{topics: map[domain.TopicID]struct{}{}, index: c.index}
	return c
}

// reconciler keeps the cache up to date with the image until Close.
func (h *Replicas) reconciler() {
	for wake.Wait(h.ctx, h.pending.wake) {
		h.reconcile(h.pending.take())
	}
}

// reconcileAll fills the cache from the whole image at startup.
func (h *Replicas) reconcileAll() {
	c := h.pending.take() // the image has reached at least c.index
	c.all, c.first = true, true
	topics, partitions := h.meta.Counts()
	h.o.Logger.Info("initializing partition metadata", "topics", topics, "partitions", partitions)
	h.reconcile(c)
}

// reconcile reloads the changed topics from the image into the cache. The image may be newer
// than the changes, but never older. The partition epoch decides which state is newer.
func (h *Replicas) reconcile(c metadataChanges) {
	h.store.PersistArrivalTimes(h.meta.Allows(format.ArrivalTimes))
	h.store.PersistPurgedOffsets(h.meta.Allows(format.PurgedOffsets))
	if h.meta.Allows(format.OverlappingCycles) {
		h.store.AllowOverlap()
	}
	if h.olderTopics == nil && h.meta.AgreedOn(format.Uploads) {
		older := metadataChanges{topics: map[domain.TopicID]struct{}{}}
		h.addAllTopics(&older)
		h.olderTopics = older.topics
	}
	if (c.all || c.nodes) && h.nodes.ReadNodeConfigs() || c.all || c.role {
		h.readOnly.Store(h.meta.ReadOnly().Reason() != "")
		h.takeovers.Store(new(h.topicMeta.Takeovers(domain.TopicID{})))
		h.addAllTopics(&c)
	}
	if c.all || c.waiting {
		h.readWaiting()
	}
	var set []*TopicEntry
	var gone []domain.TopicID
	fresh := map[*PartitionEntry]*TopicEntry{}
	for id := range c.topics {
		var t meta.Topic
		found := false
		h.meta.View(func(img *meta.Image) {
			if p, ok := img.TopicByID(id); ok {
				t, found = p.Clone(), true
			}
		})
		if found {
			if !c.all && h.cache.TopicByID(id) == nil {
				h.o.Logger.Info("initializing partition metadata", "topic", t.Name, "partitions", len(t.Partitions))
			}
			set = append(set, h.updateTopic(&t, fresh, c.first))
		} else {
			gone = append(gone, id)
		}
	}
	if len(set)+len(gone) > 0 {
		h.cache.noteDeleted(gone, h.o.Now()) // first, so that no request auto-creates one in between
		for _, e := range h.cache.apply(set, gone) {
			h.removals.add(e)
		}
		for _, e := range set {
			h.rewound.Store(max(h.rewound.Load(), e.Limits.Takeovers.Latest(), e.Limits.Takeovers.Restored))
		}
		h.meta.Advance(0)
	}
	for p, e := range fresh { // only now, so that applyRole finds the topic in the cache
		h.roles.add(e, p)
		h.queueCheck(e, p)
	}
	for _, key := range c.remote {
		topic, number, _ := meta.ParseRemoteKey(key)
		if e, p, err := h.cache.PartitionByID(domain.LogID(topic, number)); err == nil {
			h.loadRemote(e, p)
		}
	}
	h.updatePartitions(c.partitions)
	for _, e := range set {
		h.topicMeta.ReviewOrigins(e.Topic)
		if e.indexesKeys() || !e.ReadsByIndex() {
			h.keyed.Store(e.Topic.ID, e)
		}
		wake.Signal(h.tiered.wake)
	}
	h.meta.Advance(c.index)
}

// addAllTopics adds every topic of the image and of the cache to c.
func (h *Replicas) addAllTopics(c *metadataChanges) {
	h.meta.View(func(img *meta.Image) {
		list, _ := img.Topics("", "", 0)
		for _, t := range list {
			c.topics[t.ID] = struct{}{}
		}
	})
	for _, e := range h.cache.All() {
		c.topics[e.Topic.ID] = struct{}{}
	}
}

// updatePartitions applies new partition states, and updates what each topic derives from them.
func (h *Replicas) updatePartitions(list []meta.PartitionChanged) {
	changed := map[domain.TopicID]*TopicEntry{}
	for i := range list {
		c := &list[i]
		e := h.cache.TopicByID(c.TopicID)
		if e == nil || int(c.Partition) >= len(e.Partitions) {
			continue // deleted since
		}
		resized := len(c.Old.Assigned()) != len(c.New.Assigned())
		if h.updatePartition(e, e.Partitions[c.Partition], &c.New) || resized {
			changed[c.TopicID] = e
		}
	}
	set := make([]*TopicEntry, 0, len(changed))
	for _, e := range changed {
		next := *e
		next.Led, next.Topic.ReplicationFactor = h.ledPartitions(e.Partitions), 0
		for _, p := range e.Partitions {
			next.Topic.ReplicationFactor = max(next.Topic.ReplicationFactor, int16(len(p.State().Assigned())))
		}
		next.Topic.UnevenReplication = slices.ContainsFunc(e.Partitions, func(p *PartitionEntry) bool {
			return len(p.State().Assigned()) < int(next.Topic.ReplicationFactor)
		})
		set = append(set, &next)
	}
	if len(set) > 0 {
		h.cache.apply(set, nil)
		h.meta.Advance(0)
	}
}

// updatePartition applies a newer state of a partition, and reports whether this node gained or lost the lead.
func (h *Replicas) updatePartition(e *TopicEntry, p *PartitionEntry, s *meta.Partition) (moved bool) {
	was := p.State()
	if s.PartitionEpoch <= was.PartitionEpoch {
		return false
	}
	if s.LeaderEpoch != was.LeaderEpoch { // a new leader must know all that its predecessors have stored
		h.loadRemote(e, p)
	}
	h.logLeadership(e.Topic.Name, p.Number, was, s)
	if s.Leader == h.o.Node && was.Leader != s.Leader {
		if was.Leader == 0 || h.meta.Fenced(was.Leader) {
			h.o.Metrics.Elected.Failover.Inc()
		} else {
			h.o.Metrics.Elected.Handover.Inc()
		}
	}
	fresh := *s // a copy, so that it does not keep the clone of the whole topic alive
	p.check.noteState(h.o.Node, was, s)
	p.state.Store(&fresh)
	// A higher minimum applies before the new ISR and a lower one after it, so that the replica
	// commits nothing that neither state allows.
	from, to := h.MinISR(e, was), h.MinISR(e, s)
	if to > from {
		h.reconfigure(e, p)
	}
	h.applyLatestState(p)
	if to < from || was.Lost && !s.Lost {
		h.reconfigure(e, p)
	}
	h.queueCheck(e, p)
	if h.replicatedHere(was) || h.replicatedHere(s) {
		h.roles.add(e, p)
	}
	return (was.Leader == h.o.Node) != (s.Leader == h.o.Node)
}

// ledPartitions lists the partitions that this node leads.
func (h *Replicas) ledPartitions(parts []*PartitionEntry) (led []int32) {
	for _, p := range parts {
		if p.State().Leader == h.o.Node {
			led = append(led, p.Number)
		}
	}
	return led
}

// updateTopic builds a topic's new cache entry. It keeps the existing partitions and updates
// their open replicas. New partitions that are replicated on this node are added to fresh.
// While the node is starting, their logs are unconfirmed (see logcheck.go).
func (h *Replicas) updateTopic(t *meta.Topic, fresh map[*PartitionEntry]*TopicEntry, starting bool) *TopicEntry {
	old := h.cache.TopicByID(t.ID)
	e := h.newTopicEntry(t)
	reconfigured := false
	_, older := h.olderTopics[t.ID]
	e.LayoutSince, e.OnlyUploads = h.o.Now(), h.olderTopics != nil && !older
	if old != nil {
		copy(e.Partitions, old.Partitions)
		e.Sticky = old.Sticky
		if len(old.Partitions) == len(e.Partitions) && old.Partitioner() == e.Partitioner() {
			e.LayoutSince = old.LayoutSince
		}
		reconfigured = !maps.Equal(old.Topic.Configs, t.Configs) || old.Values != e.Values
	} else {
		e.Sticky = new(stickyCounter)
	}
	for i := range t.Partitions {
		s := &t.Partitions[i] // t is a private clone
		p := e.Partitions[i]
		if p == nil {
			p = &PartitionEntry{Number: int32(i)}
			p.state.Store(s)
			inherited := starting && !(s.Leader == h.o.Node && len(s.Replicas) == 1)
			p.check.unconfirmed.Store(inherited)
			p.check.suspect.Store(inherited && !h.o.Tuning.AssumeCleanShutdown)
			p.check.contestable.Store(inherited)
			e.Partitions[i] = p
			h.loadRemote(e, p)
			if h.replicatedHere(s) {
				fresh[p] = e
			}
			continue
		}
		if h.loadRemote(e, p); old.Values.Tiering.Enabled != e.Values.Tiering.Enabled {
			p.tiered().generation.Add(1)
		}
		// These must apply before an election lets retention or appends begin.
		if old.restoredAt != e.restoredAt || old.Values.Mirror != e.Values.Mirror || old.Layout() != e.Layout() ||
			(old.Limits.ReadOnly == nil) != (e.Limits.ReadOnly == nil) || old.KeyUses != e.KeyUses {
			h.reconfigure(e, p)
		}
		h.updatePartition(e, p, s)
		if reconfigured {
			h.reconfigure(e, p)
		}
	}
	e.Led = h.ledPartitions(e.Partitions)
	return e
}

// logLeadership logs a change of leader, on the controller and on the partition's replicas.
func (h *Replicas) logLeadership(topic string, p int32, was, is *meta.Partition) {
	if was.Leader == is.Leader || !h.Assigned(is) && h.meta.Status().Leader != h.o.Node {
		return
	}
	if was.Leader != 0 && h.meta.Fenced(was.Leader) {
		h.o.Logger.Warn("leader timeout", "topic", topic, "partition", p, "leader", was.Leader)
	}
	if is.Leader != 0 {
		h.o.Logger.Info("elected new leader", "topic", topic, "partition", p,
			"leader", is.Leader, "epoch", is.LeaderEpoch, "isr", is.ISR)
	}
}

// reconfigure applies the topic's configs to a partition's replica and log, if they exist.
func (h *Replicas) reconfigure(e *TopicEntry, p *PartitionEntry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.configured = e
	if r := p.Replica(); r != nil {
		r.SetConfig(h.partitionConfig(e, p.State()))
	}
	if log, ok := h.store.Log(domain.LogID(e.Topic.ID, p.Number)); ok {
		log.SetConfig(h.logConfigIn(e, p.State()))
	}
}
