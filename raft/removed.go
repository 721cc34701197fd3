package raft

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
)

// The controller sends nothing to a node that is no longer a member, and a node is usually down when it is
// removed. Its own log then never shows the removal, so it must ask the controller.

var (
	errRemoved  = errors.New("this node was removed from the cluster")
	errReplaced = errors.New("this data directory was removed from the cluster")
)

// wasMember reports whether the node has ever been a member. Only members receive entries.
func (s Status) wasMember() bool { return len(s.voters) > 0 }

// findController returns the controller's own response. It queries the controller if the responses only name it.
func (n *Node) findController(responses []helloResponse) (helloResponse, bool) {
	if i := slices.IndexFunc(responses, func(g helloResponse) bool { return len(g.Voters) > 0 }); i >= 0 {
		return responses[i], true
	}
	for _, g := range responses {
		for _, m := range g.Members {
			if m.Node != g.Leader || !slices.Contains(g.Electors, m.RaftID) {
				continue
			}
			if controller, err := n.queryPeer(n.ctx, m.Addr); err == nil && len(controller.Voters) > 0 {
				return controller, true
			}
		}
	}
	return helloResponse{}, false
}

// checkRemoved returns errRemoved or errReplaced if this node has been a member, and the controller no longer
// lists it. own must be read before the controller was queried, or a join in between would look like a removal.
func (n *Node) checkRemoved(own Status, controller helloResponse) error {
	current := controller.Applied >= max(own.Applied, 1) && controller.Cluster == n.id().cluster
	if !own.wasMember() || !current || slices.ContainsFunc(controller.Members, func(m meta.Member) bool { return m.RaftID == own.RaftID }) {
		return nil
	}
	if i := slices.IndexFunc(controller.Members, func(m meta.Member) bool { return m.Node == n.opts.NodeID }); i >= 0 {
		return fmt.Errorf("%w: node %d has since joined with another data directory, at %s. Start it with that directory, "+
			"or with an empty one if that is lost (docs/operations/CLUSTER.md#replace-a-disk)",
			errReplaced, n.opts.NodeID, controller.Members[i].Addr)
	}
	if n.opts.Rejoin {
		// The process stays up, because a supervisor would restart it, which would undo the removal.
		return fmt.Errorf("%w: stop node %d and leave it stopped. It has --rejoin, so a restart adds it again, without its old replicas",
			errRemoved, n.opts.NodeID)
	}
	return fmt.Errorf("%w: leave node %d stopped, or restart it with --rejoin to add it again, without its old replicas",
		errRemoved, n.opts.NodeID)
}

// mayRejoin reports whether this node undoes the removal err. A node that already serves must restart
// first, because its registration as a broker was removed too.
func (n *Node) mayRejoin(err error) bool {
	select {
	case <-n.ready:
		return false
	default:
		return n.opts.Rejoin && errors.Is(err, errRemoved)
	}
}

// contactController lets a node that hears no controller catch up with the one that it has found.
// It returns an error if the node is no longer a member, and stays out.
func (n *Node) contactController(own Status, controller helloResponse) error {
	removal := n.checkRemoved(own, controller)
	if removal != nil && !n.mayRejoin(removal) {
		return removal
	}
	// The controller may have joined while this node was down.
	n.runLater(func(*Core) {
		if _, known := n.image.Member(controller.Self.RaftID); !known && own.wasMember() {
			n.membership.newcomer = controller.Self
			n.membersChanged()
		}
	})
	if removal == nil {
		return nil
	}
	// The raft id stays, which is safe because the log and the vote are intact.
	n.opts.Logger.Warn("this node was removed from the cluster; joining it again because of --rejoin")
	request, err := json.Marshal(adminRequest{Op: opEnter, Member: n.self()})
	if err == nil {
		err = n.callAdmin(controller.Self.Addr, request)
	}
	if err != nil {
		n.setWaiting(fmt.Errorf("%w, and has not joined again yet: %w", errRemoved, err))
	}
	return nil
}

// withNewcomer adds a controller that the local metadata does not list yet. Only the event loop may call it.
func (n *Node) withNewcomer(members []meta.Member) []meta.Member {
	if _, known := n.image.Member(n.membership.newcomer.RaftID); known {
		n.membership.newcomer = meta.Member{}
	}
	if n.membership.newcomer.RaftID == 0 {
		return members
	}
	return append(slices.Clip(members), n.membership.newcomer)
}
