package group

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Metadata describes a group, both for storage in __consumer_offsets and for admin tools.
type Metadata struct {
	Group                  string
	State                  State // not stored; see Restore
	Generation             int32
	ProtocolType, Protocol string
	Leader                 string
	Changed                int64 // time of the last state change, in Unix milliseconds
	Members                []Member
	// Consumer is set only for a KIP-848 group (ConsumerGroup). Generation is then the group epoch, Protocol
	// is the assignor, and the members' subscriptions and assignments are encoded as in the classic protocol.
	Consumer *ConsumerDetails `json:",omitempty"`
}

// Shared reports whether the members' assignments are valid. In a classic group, that requires the Stable state.
func (md *Metadata) Shared() bool { return md.State == Stable || md.Consumer != nil }

// Member describes a group member in Metadata.
type Member struct {
	ID, Instance             string
	ClientID, Host           string
	Session, Rebalance       time.Duration
	Subscription, Assignment []byte
	Consumer                 *ConsumerMemberDetails `json:",omitempty"`
}

// Describe returns the group's current metadata.
func (g *Group) Describe() *Metadata { return g.metadata() }

func (g *Group) metadata() *Metadata {
	md := &Metadata{
		Group: g.id, State: g.state, Generation: g.generation, ProtocolType: g.protocolType, Protocol: g.protocol,
		Leader: g.leader, Changed: g.changed,
	}
	for _, id := range g.order {
		m := g.members[id]
		md.Members = append(md.Members, Member{
			ID: m.id, Instance: m.instance, ClientID: m.clientID, Host: m.host, Session: m.session, Rebalance: m.rebalance,
			Subscription: m.metadata(g.protocol), Assignment: m.assignment,
		})
	}
	return md
}

// Restore rebuilds a group from its stored metadata. Each member gets a full session timeout,
// starting at now, to contact the new coordinator. The group is Empty without members,
// Preparing without a leader, and otherwise Stable.
func Restore(now int64, md *Metadata, cfg Config) *Group {
	g := New(md.Group, cfg)
	g.generation, g.protocolType, g.protocol = md.Generation, md.ProtocolType, md.Protocol
	g.leader, g.changed = md.Leader, md.Changed
	for i := range md.Members {
		o := &md.Members[i]
		m := &member{
			id: o.ID, instance: o.Instance, clientID: o.ClientID, host: o.Host, session: o.Session, rebalance: o.Rebalance,
			protocols: []Protocol{{Name: md.Protocol, Metadata: o.Subscription}},
		}
		m.assign(o.Assignment)
		if m.hosted() {
			m.protocols = hostedProtocols(o.Subscription)
		}
		m.keepAlive(now)
		g.members[m.id] = m
		g.order = append(g.order, m.id)
		if m.instance != "" {
			g.static[m.instance] = m.id
		}
	}
	if len(g.members) > 0 {
		g.state = Stable
	}
	if len(g.members) > 0 && g.leader == "" { // stored by a Downgrade, whose rebalance has not ended
		g.leader = g.order[0]
		for _, m := range g.members {
			m.formerEpoch = g.generation
		}
		g.rebalance(now)
	}
	return g
}

// Key returns the key of the group's metadata record, in Kafka's format.
func (md *Metadata) Key() []byte { return groupKey(md.Group) }

func groupKey(group string) []byte {
	key := kmsg.NewGroupMetadataKey()
	key.Version, key.Group = 2, group
	return key.AppendTo(nil)
}

// Value returns the value of the group's metadata record, in version 3 of Kafka's format.
func (md *Metadata) Value() []byte {
	v := kmsg.NewGroupMetadataValue()
	v.Version, v.ProtocolType, v.Generation, v.CurrentStateTimestamp = 3, md.ProtocolType, md.Generation, md.Changed
	if len(md.Members) > 0 {
		v.Protocol, v.Leader = &md.Protocol, orNull(md.Leader)
	}
	for i := range md.Members {
		o := &md.Members[i]
		m := kmsg.NewGroupMetadataValueMember()
		m.MemberID, m.ClientID, m.ClientHost = o.ID, o.ClientID, o.Host
		if o.Instance != "" {
			m.InstanceID = &o.Instance
		}
		m.RebalanceTimeoutMillis = int32(o.Rebalance.Milliseconds())
		m.SessionTimeoutMillis = int32(o.Session.Milliseconds())
		m.Subscription, m.Assignment = o.Subscription, o.Assignment
		v.Members = append(v.Members, m)
	}
	return v.AppendTo(nil)
}

// parseMetadata decodes the value of a group's metadata record.
func parseMetadata(group string, value []byte) (*Metadata, error) {
	v := kmsg.NewGroupMetadataValue()
	if err := v.ReadFrom(value); err != nil {
		return nil, fmt.Errorf("%w: group %q: %w", ErrCorrupt, group, err)
	}
	md := &Metadata{
		Group: group, Generation: v.Generation, ProtocolType: v.ProtocolType, Changed: v.CurrentStateTimestamp,
		Protocol: orEmpty(v.Protocol), Leader: orEmpty(v.Leader),
	}
	for i := range v.Members {
		m := &v.Members[i]
		md.Members = append(md.Members, Member{
			ID: m.MemberID, Instance: orEmpty(m.InstanceID), ClientID: m.ClientID, Host: m.ClientHost,
			Session:      time.Duration(m.SessionTimeoutMillis) * time.Millisecond,
			Rebalance:    time.Duration(m.RebalanceTimeoutMillis) * time.Millisecond,
			Subscription: m.Subscription, Assignment: m.Assignment,
		})
	}
	return md, nil
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
