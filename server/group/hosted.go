package group

import (
	"math"
	"regexp"
	"slices"
	"time"
)

// hostedToken is the request token of the joins and syncs that the group performs on behalf of an HTTP
// consumer (a hosted member). No client waits for these requests, so their replies are dropped.
const hostedToken Token = math.MaxUint64

// hostedID matches the member id of an HTTP consumer (a hosted member). A Kafka client's member id ends
// with "-" and a UUID, so it never matches.
var hostedID = regexp.MustCompile(`^http\.[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$`)

// HostedPrefix starts the member id of every HTTP consumer (a hosted member). A UUID follows it.
const HostedPrefix = "http."

// Hosted reports whether memberID belongs to a hosted member, that is, an HTTP consumer; see Attend.
func Hosted(memberID string) bool { return hostedID.MatchString(memberID) }

// Attend is a poll by a hosted member: an HTTP consumer, which does not speak Kafka's group protocol. The
// coordinator performs JoinGroup and SyncGroup on the member's behalf. Each poll names the member's topics
// and also counts as a heartbeat. The reply holds the member's assignment, or ErrRebalance if there is none
// yet. After ErrRebalance, the member polls again once the group has changed.
//
// A hosted member joins the next generation only when it polls. Until then, it may still process
// the records that it has read and commit them in the old generation.
type Attend struct {
	Token    Token
	MemberID string // must satisfy Hosted; an unknown id is added to the group
	// New is set if the client sent no member id, so that MemberID was just generated. Only such a client may
	// take over the static instance id Instance from another member; any other gets ErrFencedInstance.
	New            bool
	Instance       string
	ClientID, Host string
	// Session is both the member's session timeout and its rebalance timeout.
	Session time.Duration
	Topics  []string
	// Renew makes the poll a pure heartbeat: it extends an existing member's session, and leaves the member's
	// topics and session timeout unchanged. A coordinator of an older release ignores this field.
	Renew bool `json:",omitempty"`
	// Continued is set if the same poll has attended before. It then gets ErrUnknownMember instead of adding a
	// member that has left meanwhile. A coordinator of an older release ignores this field.
	Continued bool `json:",omitempty"`
}

// Reshare requests a rebalance because the subscribed topics' partitions have changed. It affects only a group
// whose leader is an HTTP consumer, because a Kafka client that is the leader detects such changes itself.
type Reshare struct{}

// Assign asks the caller of Step to compute the assignments, because the group leader is an HTTP consumer,
// which cannot run an assignor. The caller passes the result to Step in a Led event.
type Assign struct {
	Generation int32
	Protocol   string
	Members    []Joined
}

// Led is the event that delivers the assignments computed for a group leader that is an HTTP consumer; see Assign.
type Led struct {
	Generation  int32
	Assignments map[string][]byte
}

func (Attend) event()  {}
func (Reshare) event() {}
func (Led) event()     {}
func (Assign) effect() {}

// onAttend handles an HTTP consumer's poll: it returns the assignment, or joins the group on the consumer's behalf.
func (g *Group) onAttend(now int64, e *Attend) {
	m := g.members[e.MemberID]
	if e.Renew && m != nil {
		e.Topics, _ = m.topics()
		e.Session = m.session
	}
	join := e.join()
	owner := g.static[e.Instance]
	err := g.checkAttend(e, m, owner)
	switch {
	case err != nil:
	case m != nil:
		if g.refreshHosted(now, m, e, &join) {
			g.reply(Reply{
				Token: e.Token, MemberID: m.id, Generation: g.generation, Assignment: m.assignment,
				ProtocolType: g.protocolType, Protocol: g.protocol,
			})
			return
		}
		err = ErrRebalance
	case owner != "":
		err = ErrRebalance
		g.replace(now, &join, g.members[owner])
	default:
		err = ErrRebalance
		g.add(now, &join, e.MemberID)
		g.rebalance(now)
	}
	g.reply(Reply{Token: e.Token, Err: err, MemberID: e.MemberID, Generation: -1})
}

// join returns the JoinGroup request that the group performs on behalf of the polling HTTP consumer.
func (e *Attend) join() Join {
	return Join{
		Token: hostedToken, MemberID: e.MemberID, NewID: e.MemberID, Instance: e.Instance, ClientID: e.ClientID, Host: e.Host,
		Session: e.Session, Rebalance: e.Session, ProtocolType: consumerProtocol,
		Protocols: hostedProtocols(hostedSubscription(e.Topics)),
	}
}

// hostedProtocols returns the JoinGroup protocols of an HTTP consumer: one per supported assignor. The log stores
// only the protocol that the group selected, so Restore also uses this function to rebuild the full list.
func hostedProtocols(subscription []byte) (list []Protocol) {
	for _, name := range Assignors() {
		list = append(list, Protocol{Name: name, Metadata: subscription})
	}
	return list
}

// checkAttend validates an HTTP consumer's poll. m is the member with the id e.MemberID, or nil. owner is
// the id of the member that holds the static instance id e.Instance, or "".
func (g *Group) checkAttend(e *Attend, m *member, owner string) error {
	if m != nil {
		return e.check(&g.cfg, true, m.instance, owner)
	}
	if err := e.check(&g.cfg, false, "", owner); err != nil {
		return err
	}
	if owner == "" && len(g.members)+len(g.pending) >= g.cfg.MaxMembers {
		return ErrFull
	}
	join := e.join()
	if owner != "" {
		join.MemberID = owner // makes checkJoin ignore the protocols of the member being replaced
	}
	return g.checkJoin(&join)
}

// check makes the checks of a poll that both kinds of groups share. If the member exists, instance is its
// static instance id. owner is as in checkAttend.
func (e *Attend) check(cfg *Config, exists bool, instance, owner string) error {
	switch {
	case !Hosted(e.MemberID) || !exists && e.Renew:
		return ErrUnknownMember
	case !cfg.allowsSession(e.Session, true):
		return ErrInvalidSession
	case owner != "" && owner != e.MemberID && !e.New, exists && e.Instance != "" && instance != e.Instance:
		return ErrFencedInstance
	case !exists && e.Continued:
		return ErrUnknownMember
	}
	return nil
}

// refreshHosted handles a poll by an HTTP consumer that is already a member, and rejoins or syncs on its
// behalf if needed. It reports whether the member's assignment can be returned.
func (g *Group) refreshHosted(now int64, m *member, e *Attend, join *Join) bool {
	same := m.subscribed(e.Topics)
	m.keepAlive(now)
	m.session, m.rebalance, m.clientID, m.host = join.Session, join.Rebalance, join.ClientID, join.Host
	switch {
	case m.join != 0:
		m.protocols = join.Protocols
	case g.state == Preparing || !same:
		m.protocols = join.Protocols
		g.parkJoin(now, m, hostedToken)
		g.rebalance(now)
	case g.state == Completing:
		m.sync, m.syncDeadline = hostedToken, 0
	default:
		m.syncDeadline = 0
		return m.idStoreSeq == 0
	}
	return false
}

func (m *member) hosted() bool { return Hosted(m.id) }

// subscribed reports whether the member subscribes to exactly the given topics.
func (m *member) subscribed(topics []string) bool {
	have, ok := m.topics()
	want := slices.Clone(topics)
	slices.Sort(want)
	return ok && slices.Equal(have, want)
}

// sameTopics reports whether two members subscribe to the same topics.
func (m *member) sameTopics(o *member) bool {
	topics, ok := o.topics()
	return ok && m.subscribed(topics)
}

// topics returns the member's subscribed topics, sorted. ok is false if they cannot be decoded.
func (m *member) topics() (list []string, ok bool) {
	if len(m.protocols) == 0 {
		return nil, false
	}
	s, err := ParseSubscription(m.protocols[0].Metadata)
	if err != nil {
		return nil, false
	}
	list = slices.Clone(s.Topics)
	slices.Sort(list)
	return list, true
}

// allHosted reports whether all members are HTTP consumers. Such a group skips the initial rebalance delay,
// because rebalances are cheap for HTTP consumers.
func (g *Group) allHosted() bool {
	for _, m := range g.members {
		if !m.hosted() {
			return false
		}
	}
	return true
}

// ledByHosted reports whether the group leader is an HTTP consumer, for which the coordinator runs the assignor.
func (g *Group) ledByHosted() bool { return Hosted(g.leader) }

// onReshare starts a rebalance if the group is stable and its leader is an HTTP consumer.
func (g *Group) onReshare(now int64) {
	if g.state == Stable && g.ledByHosted() {
		g.rebalance(now)
	}
}

// onLed submits the computed assignments as the SyncGroup request of a leader that is an HTTP consumer.
func (g *Group) onLed(now int64, e *Led) {
	if g.state != Completing || !g.ledByHosted() || e.Generation != g.generation {
		return // the assignments are for a generation that has ended
	}
	g.onSync(now, &Sync{Token: hostedToken, MemberID: g.leader, Generation: e.Generation, Assignments: e.Assignments})
}

// syncHosted performs SyncGroup on behalf of an HTTP consumer when a generation starts. If that member is
// the leader, it also emits an Assign effect, which asks the coordinator to compute the assignments.
func (g *Group) syncHosted(m *member) {
	m.join, m.sync, m.syncDeadline = 0, hostedToken, 0
	if m.id != g.leader {
		return
	}
	g.out = append(g.out, Assign{Generation: g.generation, Protocol: g.protocol, Members: g.joinedMembers()})
}
