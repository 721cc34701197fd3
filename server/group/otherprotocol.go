package group

import "fmt"

// While a group has members, it uses either the classic protocol or the consumer protocol (KIP-848). The
// functions below reject requests of the protocol that is not in use. Once the group is empty, the
// coordinator converts it to the protocol of the next member that joins.

// rejectConsumerHeartbeat rejects a consumer protocol heartbeat that was sent to a classic group.
func (g *Group) rejectConsumerHeartbeat(e *ConsumerHeartbeat) {
	err := ErrUnknownGroup
	if e.Epoch == 0 {
		err = fmt.Errorf("%w: the members use the classic protocol; stop them all to switch to the consumer protocol",
			ErrInconsistentProtocol)
	}
	g.reply(Reply{Token: e.Token, Err: err, MemberID: e.MemberID})
}

// rejectClassicJoin rejects a classic JoinGroup that was sent to a consumer protocol (KIP-848) group. Clients
// treat ErrInconsistentProtocol as fatal, so it is returned only if the group has members. An empty group can
// switch protocols, so it returns ErrUnknownMember, which makes the client rejoin without a member id.
func (g *ConsumerGroup) rejectClassicJoin(t Token, member string) {
	err := ErrUnknownMember
	if len(g.members) > 0 {
		err = fmt.Errorf("%w: the members use the consumer protocol; stop them all to switch to the classic protocol",
			ErrInconsistentProtocol)
	}
	g.reject(Reply{Token: t, Err: err, MemberID: member, Generation: -1})
}
