package group

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// member is a member of a classic group.
type member struct {
	id, instance       string
	clientID, host     string
	session, rebalance time.Duration
	protocols          []Protocol
	assignment         []byte
	join, sync         Token // the member's Join and Sync requests that await a reply; 0 if none
	expires            int64 // session deadline in Unix milliseconds; ignored while a request is waiting
	isNew              bool  // the member has not been part of a generation yet
	syncDeadline       int64 // when the member must send SyncGroup, in Unix milliseconds; 0 once it has
	// idStoreSeq is the sequence number of the in-flight log write that persists a restarted static
	// member's new id, or 0 if there is none.
	idStoreSeq uint64
	// formerEpoch is the member's epoch before a Downgrade, which it uses until the next generation starts, or 0.
	formerEpoch int32
	hasUserData bool // the member's last assignment had user data
}

func (m *member) metadata(protocol string) []byte {
	for i := range m.protocols {
		if m.protocols[i].Name == protocol {
			return m.protocols[i].Metadata
		}
	}
	return nil
}

func (m *member) supports(protocol string) bool { return hasProtocol(m.protocols, protocol) }

func (m *member) assign(assignment []byte) {
	m.assignment, m.hasUserData = assignment, hasUserData(assignment)
}

func hasProtocol(list []Protocol, name string) bool {
	return slices.ContainsFunc(list, func(p Protocol) bool { return p.Name == name })
}

// sameProtocols reports whether two lists of protocols are equal, including their metadata.
func sameProtocols(x, y []Protocol) bool {
	return slices.EqualFunc(x, y, func(a, b Protocol) bool {
		return a.Name == b.Name && string(a.Metadata) == string(b.Metadata)
	})
}

// Group is a consumer group that uses the classic protocol. It is not safe for concurrent use.
type Group struct {
	id           string
	cfg          Config
	state        State
	generation   int32
	protocolType string
	protocol     string
	leader       string
	members      map[string]*member
	order        []string          // member ids, oldest first; makes the choice of leader deterministic
	static       map[string]string // instance id → member id
	pending      map[string]int64  // member id that was issued but has not joined yet → its expiry time
	changed      int64             // when the current state was entered, in Unix milliseconds

	joinDeadline int64 // when the join phase of the rebalance ends, in Unix milliseconds
	initial      bool  // the group was empty before this rebalance, so it waits InitialDelay for more members
	delayLeft    time.Duration
	memberAdded  bool // a member has joined during the current InitialDelay wait
	// storing is the sequence number of the log write that is saving pendingAssignment, the leader's assignment, or 0.
	storing           uint64
	pendingAssignment map[string][]byte
	lastSeq           uint64           // sequence number of the last log write requested
	deferred          map[uint64]Reply // join replies that wait for a log write, by its sequence number
	obsolete          [][]byte         // keys from before a Downgrade, which each write deletes until one succeeds

	out []Effect
}

// New returns an empty group.
func New(id string, cfg Config) *Group {
	return &Group{
		id: id, cfg: cfg.withDefaults(), members: map[string]*member{}, static: map[string]string{},
		pending: map[string]int64{}, deferred: map[uint64]Reply{},
	}
}

// Step applies an event at time now (Unix milliseconds) and returns the resulting effects. It first
// acts on expired deadlines. The slice is valid until the next Step.
func (g *Group) Step(now int64, ev Event) []Effect {
	g.out = g.out[:0]
	g.tick(now)
	switch e := ev.(type) {
	case Join:
		g.onJoin(now, &e)
	case Sync:
		g.onSync(now, &e)
	case Heartbeat:
		g.onHeartbeat(now, &e)
	case Leave:
		g.onLeave(now, &e)
	case Attend:
		g.onAttend(now, &e)
	case Led:
		g.onLed(now, &e)
	case Reshare:
		g.onReshare(now)
	case Stored:
		g.onStored(now, &e)
	case ConsumerHeartbeat:
		g.rejectConsumerHeartbeat(&e)
	case Tick:
	}
	return g.out
}

func (g *Group) reply(r Reply) {
	if r.Token != hostedToken {
		g.out = append(g.out, r)
	}
}

func (g *Group) enter(now int64, s State) { g.state, g.changed = s, now }

// State returns the group's current state.
func (g *Group) State() State { return g.state }

// Generation returns the current generation. It starts at 1, and is 0 before the first rebalance ends.
func (g *Group) Generation() int32 { return g.generation }

// generationOf returns the generation that a member's requests must have.
func (g *Group) generationOf(m *member) int32 { return cmp.Or(m.formerEpoch, g.generation) }

// Leader returns the group leader's member id, or "" if the group has no members.
func (g *Group) Leader() string { return g.leader }

// ID returns the group's id.
func (g *Group) ID() string { return g.id }

// Size returns the number of members.
func (g *Group) Size() int { return len(g.members) }

// EmptySince returns when the group entered its current state, in Unix milliseconds. Use it for an Empty group.
func (g *Group) EmptySince() int64 { return g.changed }

// Idle reports whether the group has no members, no member ids that were issued but have not joined yet,
// and no assignment being written. An idle group can be rebuilt from its log.
func (g *Group) Idle() bool { return g.state == Empty && len(g.pending) == 0 && g.storing == 0 }

// Deadline returns when the group next needs a Tick, in Unix milliseconds, or 0 if it needs none.
func (g *Group) Deadline() (at int64) {
	note := func(t int64) {
		if t > 0 && (at == 0 || t < at) {
			at = t
		}
	}
	for _, t := range g.pending {
		note(t)
	}
	for _, m := range g.members {
		if m.sync != 0 {
			continue // the member waits for the leader's assignment, and the leader's own deadline limits that wait
		}
		if m.join == 0 {
			note(m.expires)
		}
		note(m.syncDeadline)
	}
	if g.state == Preparing {
		note(g.joinDeadline)
	}
	return at
}

// tick acts on the deadlines that have passed.
func (g *Group) tick(now int64) {
	maps.DeleteFunc(g.pending, func(_ string, t int64) bool { return t <= now })
	for _, id := range slices.Clone(g.order) {
		m := g.members[id]
		if m == nil {
			continue
		}
		late := m.syncDeadline > 0 && m.syncDeadline <= now && m.sync == 0
		if late || m.join == 0 && m.sync == 0 && m.expires <= now {
			g.remove(m)
			g.rebalance(now)
		}
	}
	if g.state == Preparing {
		g.tryComplete(now)
	}
}

// keepAlive restarts the member's session timeout.
func (m *member) keepAlive(now int64) { m.expires = now + m.session.Milliseconds() }

// find returns the member that a request names. A static instance id belongs to the member that
// joined with it last; earlier ones are fenced (KIP-345).
func (g *Group) find(id, instance string) (*member, error) {
	if instance != "" {
		if owner, known := g.static[instance]; !known {
			return nil, ErrUnknownMember
		} else if owner != id {
			return nil, ErrFencedInstance
		}
	}
	if m := g.members[id]; m != nil {
		return m, nil
	}
	return nil, ErrUnknownMember
}

// remove deletes a member from the group and fails its waiting requests.
func (g *Group) remove(m *member) {
	if m.join != 0 {
		g.reply(Reply{Token: m.join, Err: ErrUnknownMember, MemberID: m.id, Generation: -1})
	}
	if m.sync != 0 {
		g.reply(Reply{Token: m.sync, Err: ErrUnknownMember})
	}
	delete(g.members, m.id)
	if g.static[m.instance] == m.id {
		delete(g.static, m.instance)
	}
	g.order = slices.DeleteFunc(g.order, func(id string) bool { return id == m.id })
	if g.leader == m.id {
		g.leader = ""
		if len(g.order) > 0 {
			g.leader = g.order[0]
		}
	}
}

// onHeartbeat extends a member's session, and replies with ErrRebalance if the member must rejoin.
func (g *Group) onHeartbeat(now int64, e *Heartbeat) {
	m, err := g.find(e.MemberID, e.Instance)
	switch {
	case err != nil:
	case g.state == Empty:
		err = ErrUnknownMember
	case e.Generation != g.generationOf(m):
		err = ErrIllegalGeneration
	default:
		m.keepAlive(now)
		if g.state == Preparing {
			err = ErrRebalance
		}
	}
	g.reply(Reply{Token: e.Token, Err: err, MemberID: e.MemberID})
}

// onLeave removes a member, or an id that was issued but has not joined yet.
func (g *Group) onLeave(now int64, e *Leave) {
	id := cmp.Or(e.MemberID, g.static[e.Instance])
	if _, waits := g.pending[id]; waits && e.Instance == "" {
		delete(g.pending, id)
		g.reply(Reply{Token: e.Token, MemberID: id})
		if g.state == Preparing {
			g.tryComplete(now)
		}
		return
	}
	m, err := g.find(id, e.Instance)
	if err == nil {
		g.remove(m)
		g.rebalance(now)
	}
	g.reply(Reply{Token: e.Token, Err: err, MemberID: id})
}

// Claim identifies the sender of an offset commit or fetch, and the partitions that it concerns. The
// sender is a member with its generation or member epoch, or a non-member (generation -1, no id).
type Claim struct {
	MemberID, Instance string
	Generation         int32
	Partitions         []TopicPartition
	// Old is set if the request's API version predates the consumer group protocol of KIP-848.
	Old bool
	// Transactional marks a TxnOffsetCommit. Such a commit need not name a member, because its
	// transactional id already fences outdated producers. It is also allowed during a rebalance.
	Transactional bool
}

// anonymous reports whether the claim names no member.
func (c *Claim) anonymous() bool { return c.Generation < 0 && c.MemberID == "" && c.Instance == "" }

// MayCommit validates an offset commit. Outside of a transaction, a client that is
// not a member may commit only while the group is empty.
func (g *Group) MayCommit(now int64, c *Claim) error {
	if c.anonymous() {
		if g.state != Empty && !c.Transactional {
			return ErrUnknownMember
		}
		return nil
	}
	if c.Generation < 0 && g.state == Empty {
		return nil
	}
	m, err := g.find(c.MemberID, c.Instance)
	switch {
	case err != nil:
		return err
	case c.Generation != g.generationOf(m):
		return ErrIllegalGeneration
	case c.Transactional: // a producer's request does not extend the consumer's session
		return nil
	case g.state == Completing:
		return ErrRebalance
	}
	m.keepAlive(now)
	return nil
}

// MayFetch validates an offset fetch. A classic group allows every fetch.
func (g *Group) MayFetch(*Claim) error { return nil }
