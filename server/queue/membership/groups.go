package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/group"
)

// Limits of a coordinator.
const (
	// MaxMembers limits the members of one group.
	MaxMembers = 1000
	// MaxSubscriptions limits all groups together. A member counts once for each of its topics, and at least once.
	MaxSubscriptions = 100_000
)

// Member epochs with a special meaning in a heartbeat.
const (
	JoinEpoch  = 0
	LeaveEpoch = -1
)

// initialEpoch is the epoch of a group without members.
const initialEpoch = 1

// sweepInterval is how often the expired members of groups that nobody uses are removed.
const sweepInterval = 10 * time.Second

// Client describes the process behind a member.
type Client struct{ ID, Host, Rack string }

// Heartbeat is a request of a member.
type Heartbeat struct {
	Group, Member string
	Epoch         int32
	// Client has an empty Rack if that is unchanged.
	Client Client
	// Topics is nil if the subscription is unchanged.
	Topics []string
}

// Member is a member of a group. Its slices are read-only.
type Member struct {
	ID     string
	Epoch  int32
	Client Client
	Topics []string // sorted
	// Assignment is the one that the member was sent last.
	Assignment []Share

	previousEpoch int32
	expires       time.Time
}

// Reply is the result of a heartbeat.
type Reply struct {
	Epoch int32
	// Assignment is nil if the member already has it.
	Assignment []Share
}

// Groups are the groups of one coordinator. The zero value has none. Errors are those of package group.
type Groups struct {
	groups        map[string]*shareGroup // only those with members
	subscriptions int
	swept         time.Time
}

type shareGroup struct {
	epoch       int32
	members     map[string]*Member
	subscribers map[string][]string // sorted member ids by topic
	// nextExpiry is no later than the end of any session.
	nextExpiry time.Time
}

// Check returns the topics that a member subscribes to once its heartbeat is applied, or the error that
// Apply would return. It lets the caller prepare those topics first.
func (s *Groups) Check(now time.Time, h Heartbeat) ([]string, error) {
	g := s.find(now, h.Group)
	m, known := g.members[h.Member]
	switch {
	case !known && h.Epoch != JoinEpoch:
		return nil, fmt.Errorf("%w: %q must join the share group again", group.ErrUnknownMember, h.Member)
	case !known && len(g.members) >= MaxMembers:
		return nil, fmt.Errorf("%w: a share group can have %d members", group.ErrFull, MaxMembers)
	case h.Epoch == LeaveEpoch:
		return nil, nil
	// The previous epoch is that of a member that has missed a response.
	case h.Epoch != JoinEpoch && h.Epoch != m.Epoch && h.Epoch != m.previousEpoch:
		return nil, fmt.Errorf("%w: it is %d, not %d; join the share group again", group.ErrFencedEpoch, m.Epoch, h.Epoch)
	case known && h.Topics == nil:
		return m.Topics, nil
	}
	topics := slices.Compact(slices.Sorted(slices.Values(h.Topics)))
	added := weight(topics)
	if known {
		added -= weight(m.Topics)
	}
	if s.subscriptions+added > MaxSubscriptions {
		return nil, fmt.Errorf("%w: the share groups of one node can have %d subscriptions to topics", group.ErrFull, MaxSubscriptions)
	}
	return topics, nil
}

func weight(topics []string) int { return max(len(topics), 1) }

// Apply executes a heartbeat, and keeps its member in the group for the duration of session. existing
// are those of the member's topics that can be assigned, in the order that Check returned.
func (s *Groups) Apply(now time.Time, h Heartbeat, session time.Duration, existing []Topic) (Reply, error) {
	topics, err := s.Check(now, h)
	if err != nil {
		return Reply{}, err
	}
	g := s.find(now, h.Group)
	m := g.members[h.Member]
	if h.Epoch == LeaveEpoch {
		s.remove(h.Group, g, m)
		return Reply{Epoch: LeaveEpoch}, nil
	}
	if m == nil {
		m = s.add(h.Group, g, h.Member, topics)
	} else if !slices.Equal(topics, m.Topics) {
		s.unsubscribe(g, m)
		s.subscribe(g, m, topics)
	}
	h.Client.Rack = cmp.Or(h.Client.Rack, m.Client.Rack)
	m.Client, m.expires = h.Client, now.Add(session)
	if m.expires.Before(g.nextExpiry) {
		g.nextExpiry = m.expires
	}
	mustSend := h.Epoch != m.Epoch || h.Topics != nil
	if changed := g.assign(m, existing); changed || mustSend {
		return Reply{Epoch: m.Epoch, Assignment: m.Assignment}, nil
	}
	return Reply{Epoch: m.Epoch}, nil
}

// Describe returns the epoch of a group and its members, sorted by id.
func (s *Groups) Describe(now time.Time, name string) (epoch int32, members []Member) {
	g := s.find(now, name)
	for _, m := range g.members {
		members = append(members, *m)
	}
	slices.SortFunc(members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
	return g.epoch, members
}

// Empty reports whether a group has no members.
func (s *Groups) Empty(now time.Time, name string) bool { return len(s.find(now, name).members) == 0 }

// find returns a group without its expired members. An empty group is not in s.groups.
func (s *Groups) find(now time.Time, name string) *shareGroup {
	if now.Sub(s.swept).Abs() >= sweepInterval {
		s.swept = now
		for name, g := range s.groups {
			s.expire(now, name, g)
		}
	}
	if g, ok := s.groups[name]; ok {
		if s.expire(now, name, g); len(g.members) > 0 {
			return g
		}
	}
	return &shareGroup{epoch: initialEpoch}
}

func (s *Groups) expire(now time.Time, name string, g *shareGroup) {
	if now.Before(g.nextExpiry) {
		return
	}
	g.nextExpiry = time.Time{}
	for _, m := range g.members {
		if !now.Before(m.expires) {
			s.remove(name, g, m)
		} else if g.nextExpiry.IsZero() || m.expires.Before(g.nextExpiry) {
			g.nextExpiry = m.expires
		}
	}
}

func (s *Groups) add(name string, g *shareGroup, id string, topics []string) *Member {
	if s.groups == nil {
		s.groups = map[string]*shareGroup{}
	}
	if len(g.members) == 0 {
		g.members, g.subscribers, s.groups[name] = map[string]*Member{}, map[string][]string{}, g
	}
	m := &Member{ID: id}
	g.members[id] = m
	s.subscribe(g, m, topics)
	return m
}

func (s *Groups) remove(name string, g *shareGroup, m *Member) {
	s.unsubscribe(g, m)
	g.epoch++
	if delete(g.members, m.ID); len(g.members) == 0 {
		delete(s.groups, name)
	}
}

func (s *Groups) subscribe(g *shareGroup, m *Member, topics []string) {
	for _, topic := range topics {
		i, _ := slices.BinarySearch(g.subscribers[topic], m.ID)
		g.subscribers[topic] = slices.Insert(g.subscribers[topic], i, m.ID)
	}
	m.Topics = topics
	s.subscriptions += weight(topics)
	g.epoch++
}

func (s *Groups) unsubscribe(g *shareGroup, m *Member) {
	for _, topic := range m.Topics {
		i, _ := slices.BinarySearch(g.subscribers[topic], m.ID)
		if g.subscribers[topic] = slices.Delete(g.subscribers[topic], i, i+1); len(g.subscribers[topic]) == 0 {
			delete(g.subscribers, topic)
		}
	}
	s.subscriptions -= weight(m.Topics)
}

// assign brings a member to the group's epoch, and reports whether its assignment has changed.
func (g *shareGroup) assign(m *Member, topics []Topic) (changed bool) {
	assignment := make([]Share, 0, len(topics))
	for _, t := range topics {
		if rank, ok := slices.BinarySearch(g.subscribers[t.Name], m.ID); ok {
			assignment = append(assignment, shareOf(t, rank, len(g.subscribers[t.Name])))
		}
	}
	changed = !slices.Equal(assignment, m.Assignment)
	if changed && m.Epoch == g.epoch { // a topic has changed, and this member is the first to notice
		g.epoch++
	}
	if m.Epoch != g.epoch {
		m.previousEpoch, m.Epoch = m.Epoch, g.epoch
	}
	m.Assignment = assignment
	return changed
}
