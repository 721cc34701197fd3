package group

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// ConsumerGroup is a group that uses the consumer protocol (KIP-848): members only send heartbeats, and the
// coordinator computes the assignment. It does no I/O, reads no clock, and is not safe for concurrent use.
//
// # Epochs
//
// The group epoch increases when the members, their subscriptions or the subscribed topics change. The next heartbeat
// then makes the coordinator compute a target assignment for the new epoch. Each member also has an epoch, which shows
// the target that it has reached. It sends that epoch with heartbeats, offset commits and offset fetches.
//
// # Reconciliation
//
// A member moves to its target assignment in two steps, so that a partition never has two owners. First it
// revokes the partitions that it loses; it is "unrevoked" until its heartbeat no longer lists them. Then it
// gets each new partition once no other member holds it; it is "unreleased" while it waits. A member is
// removed if it does not revoke within its rebalance timeout, or if its session expires.
//
// # Classic members
//
// A member of the classic protocol takes these steps with JoinGroup, when its heartbeat tells it to rejoin. An HTTP member
// takes them when it polls. Their generation is their member epoch.
//
// # Log
//
// Each call of Step returns at most one Store effect, which holds the group's changes as records in Kafka's format.
// Replies wait until a Stored event confirms the write. After a failed write, the next Step writes the whole group.
type ConsumerGroup struct {
	id          string
	cfg         Config
	topics      Catalog
	epoch       int32
	hash        int64  // hash of the subscribed topics in this epoch; see hashTopics
	hashVersion uint64 // Catalog.Version of the topic list from which hash was computed
	hashStale   bool   // hash must be recomputed even if the catalog version is unchanged
	targetEpoch int32  // group epoch for which the target assignment was computed
	members     map[string]*consumerMember
	static      map[string]string // instance id → member id
	holders     map[PartitionID]string
	regexes     map[string]*topicRegex
	lastView    View                 // topic permissions of the member that sent the most recent heartbeat
	topicSets   map[string]*topicSet // cache of the existing topics that each distinct subscription matches
	setsVersion uint64               // Catalog.Version of the topic list for which topicSets is valid
	changed     int64                // when the group became empty, in Unix milliseconds

	inherited []Join // requests that were waiting at an Upgrade, which the first Step handles

	dirty       dirtyGroup
	obsolete    [][]byte          // keys from before an Upgrade, which each write deletes until one succeeds
	removed     map[string]uint64 // removed member's id → Store.Seq of its tombstones; 0 if not yet requested
	lastSeq     uint64            // sequence number (Store.Seq) of the last log write requested
	storedSeq   uint64            // all log writes up to this sequence number have completed
	waiting     []waitingReply    // replies that wait for a log write, sorted by its sequence number
	out         []Effect
	stepReplies []Reply // replies created by the current Step call; flush sends them or moves them to waiting
}

// dirtyGroup marks which of the group's own records (epoch, target epoch) have changed and must be written.
type dirtyGroup struct{ epoch, target bool }

// waitingReply is a reply that is held back until the log write with sequence number seq has completed.
type waitingReply struct {
	seq   uint64
	reply Reply
}

// NewConsumerGroup returns an empty group that looks up topics in the given catalog.
func NewConsumerGroup(id string, cfg Config, topics Catalog) *ConsumerGroup {
	return &ConsumerGroup{
		id: id, cfg: cfg.withDefaults(), topics: topics, hashStale: true, members: map[string]*consumerMember{},
		static: map[string]string{}, holders: map[PartitionID]string{}, regexes: map[string]*topicRegex{},
		topicSets: map[string]*topicSet{},
		removed:   map[string]uint64{},
	}
}

// PartitionID identifies a partition by topic id, so that a re-created topic with the same name does not match.
type PartitionID struct {
	Topic     [16]byte
	Partition int32
}

// CatalogTopic describes a topic in a Catalog.
type CatalogTopic struct {
	ID         [16]byte
	Name       string
	Partitions int32
}

// Catalog provides the cluster's topics. Its contents must not change unless Version changes.
type Catalog interface {
	Version() uint64
	Topic(name string) (CatalogTopic, bool)
	TopicByID(id [16]byte) (CatalogTopic, bool)
	// Each visits all topics in name order.
	Each(visit func(CatalogTopic))
}

// Special member epochs that a heartbeat uses to leave the group.
const (
	// LeaveEpoch removes the member.
	LeaveEpoch int32 = -1
	// LeaveStaticEpoch keeps a static member's assignment for its restart, until its session expires.
	LeaveStaticEpoch int32 = -2
)

// ConsumerHeartbeat is a ConsumerGroupHeartbeat request. Fields that are nil or -1 are unchanged
// since the member's last heartbeat. A joining member sends all fields.
type ConsumerHeartbeat struct {
	Token    Token
	MemberID string
	// Epoch is the member epoch: 0 to join, or LeaveEpoch or LeaveStaticEpoch to leave.
	Epoch          int32
	Instance, Rack string // empty if not sent
	ClientID, Host string
	Rebalance      time.Duration // rebalance timeout; negative if unchanged
	Names          []string
	// Regex subscribes to the topics whose whole name it matches (RE2). "" removes the regex.
	Regex *string
	// View limits the topics that Regex matches to those that the member's user may see.
	View     View
	Assignor *string
	// Owned lists the partitions that the member is still reading.
	Owned []PartitionID
	// Said is set if the request included Owned, to distinguish "owns no partitions" from "unchanged".
	Said bool
}

func (ConsumerHeartbeat) event() {}

// full reports whether the heartbeat has all fields. The reply to such a heartbeat always includes the assignment.
func (e *ConsumerHeartbeat) full() bool {
	return e.Epoch == 0 || e.Rebalance >= 0 && (e.Names != nil || e.Regex != nil) && e.Said
}

// Beat holds the fields of a Reply that are specific to a ConsumerHeartbeat. The member's id and
// epoch are in Reply.MemberID and Reply.Generation.
type Beat struct {
	// Every is the heartbeat interval that the member must use.
	Every time.Duration
	// Assigned is the member's assignment, sorted. Told is false if the response omits the assignment.
	Assigned []PartitionID
	Told     bool
}

// memberState is a member's progress toward its target assignment. The values are stored in the log
// and match Kafka's.
type memberState int8

const (
	reconciled memberState = 0
	unrevoked  memberState = 1
	unreleased memberState = 2
)

// consumerMember is a member of a ConsumerGroup.
type consumerMember struct {
	id, instance, rack string
	clientID, host     string
	rebalance          time.Duration
	names              []string // subscribed topic names, sorted
	regex, assignor    string
	classic            *classicMetadata // nil if the member uses the consumer protocol
	cachedKey          string           // cached result of subscriptionKey
	view               View
	hasView            bool   // false after a coordinator failover, until a heartbeat sets view
	matchKey           string // hash of the visible topics that regex matched at the last check; see updateView

	epoch, prevEpoch int32
	state            memberState
	assigned         map[PartitionID]int32 // partition → epoch in which it was assigned
	revoking         map[PartitionID]int32
	target           map[PartitionID]struct{}

	expires int64 // session deadline in Unix milliseconds
	// revokeBy is when the member must have revoked partitions or, if it is a classic member, have sent the
	// JoinGroup or SyncGroup that is due. It is in Unix milliseconds, and 0 if nothing is due.
	revokeBy   int64
	dirty      dirtyMember
	currentSeq uint64 // sequence number of the last log write with the member's current assignment
}

// dirtyMember marks which of a member's three log records have changed and must be written.
type dirtyMember struct{ metadata, target, current bool }

// samePartitions reports whether two assignments have the same partitions, ignoring their epochs.
func samePartitions(a, b map[PartitionID]int32) bool {
	return maps.EqualFunc(a, b, func(int32, int32) bool { return true })
}

// Step applies an event at time now (Unix milliseconds), after removing members whose deadlines have passed. It
// returns the replies to send and the log writes to perform. The slice is valid until the next Step.
func (g *ConsumerGroup) Step(now int64, ev Event) []Effect {
	g.out, g.stepReplies = g.out[:0], g.stepReplies[:0]
	g.tick(now)
	switch e := ev.(type) {
	case ConsumerHeartbeat:
		g.onConsumerHeartbeat(now, &e)
	case Leave:
		g.onRemove(now, &e)
	case Stored:
		g.onStored(&e)
		return g.out // skip flush, so that a failed write is not retried immediately
	case Join:
		g.onClassicJoin(now, &e)
	case Attend:
		g.onAttend(now, &e)
	case Sync:
		g.onClassicSync(now, &e)
	case Heartbeat:
		g.onClassicHeartbeat(now, &e)
	}
	for i := range g.inherited {
		g.onClassicJoin(now, &g.inherited[i])
	}
	g.inherited = nil
	g.flush()
	return g.out
}

// replyNow sends a reply that does not depend on any write in flight, such as an error.
func (g *ConsumerGroup) replyNow(r Reply) { g.out = append(g.out, r) }

// reply queues a reply, which is sent once all of the group's changes so far are stored.
func (g *ConsumerGroup) reply(r Reply) { g.stepReplies = append(g.stepReplies, r) }

// session returns a member's session timeout.
func (g *ConsumerGroup) session(m *consumerMember) time.Duration {
	if m.classic != nil {
		return m.classic.session
	}
	return cmp.Or(g.configured("consumer.session.timeout.ms"), g.cfg.ConsumerSession)
}

// configuredCatalog is a Catalog that also has the configs of groups. A config that is not set is 0.
type configuredCatalog interface {
	GroupConfig(group, name string) int64
}

// configured returns one of the group's configs in milliseconds, or 0. It is read at each use, so a change needs no rebalance.
func (g *ConsumerGroup) configured(name string) time.Duration {
	if c, ok := g.topics.(configuredCatalog); ok {
		return time.Duration(c.GroupConfig(g.id, name)) * time.Millisecond
	}
	return 0
}

func (g *ConsumerGroup) keepAlive(now int64, m *consumerMember) {
	m.expires = now + g.session(m).Milliseconds()
}

// tick removes the members whose session or revocation deadline has passed.
func (g *ConsumerGroup) tick(now int64) {
	if at := g.Deadline(); at == 0 || at > now {
		return
	}
	for _, id := range g.ids() {
		m := g.members[id]
		if m.expires <= now || m.revokeBy > 0 && m.revokeBy <= now {
			g.remove(now, m)
		}
	}
}

// ids returns the member ids in sorted order, which keeps the effects deterministic.
func (g *ConsumerGroup) ids() []string { return slices.Sorted(maps.Keys(g.members)) }

// Deadline returns when the group next needs a Tick, in Unix milliseconds, or 0 if it needs none.
func (g *ConsumerGroup) Deadline() (at int64) {
	for _, m := range g.members {
		for _, t := range [2]int64{m.expires, m.revokeBy} {
			if t > 0 && (at == 0 || t < at) {
				at = t
			}
		}
	}
	return at
}

// State returns the group's current state.
func (g *ConsumerGroup) State() State {
	switch {
	case len(g.members) == 0:
		return Empty
	case g.epoch > g.targetEpoch:
		return Assigning
	}
	for _, m := range g.members {
		if !m.reached(g.targetEpoch) {
			return Reconciling
		}
	}
	return Stable
}

// ID returns the group's id.
func (g *ConsumerGroup) ID() string { return g.id }

// Generation returns the group epoch.
func (g *ConsumerGroup) Generation() int32 { return g.epoch }

// Leader returns "", because the consumer protocol has no group leader.
func (g *ConsumerGroup) Leader() string { return "" }

// Size returns the number of members.
func (g *ConsumerGroup) Size() int { return len(g.members) }

// EmptySince returns when the last member left the group, in Unix milliseconds.
func (g *ConsumerGroup) EmptySince() int64 { return g.changed }

// Idle reports whether the group has no members, no waiting replies and no write in flight.
func (g *ConsumerGroup) Idle() bool {
	return len(g.members) == 0 && len(g.waiting) == 0 && g.storedSeq == g.lastSeq
}
