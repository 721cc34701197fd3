package raft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
)

// ErrStranded means that no controller can be elected until the nodes' original data directories are
// restored. The error text explains how to recover.
var ErrStranded = errors.New("the metadata quorum is lost")

// relocation is a change of a member's address that is not in the log yet.
type relocation struct{ oldAddr, newAddr string }

// recordNewAddr handles a member that reports a different address than the metadata log has. Normally the
// report is ignored, because it may come from a process that runs on a copy of the member's data directory.
// A member that really moved registers its address through the controller. The reported address is used
// right away only if there is no controller, or if the member is the controller and is unreachable.
func (n *Node) recordNewAddr(m meta.Member) {
	if s := n.Status(); m.Addr == "" || s.Leader != 0 && (s.leader != m.RaftID || n.controllerReachable()) {
		return
	}
	var stored meta.Member
	n.View(func(img *meta.Image) { stored, _ = img.Member(m.RaftID) })
	if stored.Node == 0 || stored.Node != m.Node || stored.Addr == m.Addr || stored.RaftID == n.id().raftID ||
		n.respondsAtAddr(stored) {
		return
	}
	n.runLater(func(*Core) {
		next := relocation{oldAddr: stored.Addr, newAddr: m.Addr}
		if n.membership.moved[m.RaftID] == next {
			return
		}
		if n.membership.moved == nil {
			n.membership.moved = map[uint64]relocation{}
		}
		n.membership.moved[m.RaftID] = next
		n.opts.Logger.Info("a member has another address", "node", m.Node, "was", stored.Addr, "addr", m.Addr)
		n.membersChanged()
	})
}

// respondsAtAddr reports whether m still responds at m.Addr. If it does, m has not moved. Any other process
// that claims to be m then runs on a copy of m's data directory, and must not take m's place.
func (n *Node) respondsAtAddr(m meta.Member) bool {
	ctx, cancel := context.WithTimeout(n.ctx, probeTimeout/2) // a peer may be waiting for this node, up to probeTimeout
	defer cancel()
	g, err := n.sendHello(ctx, m.Addr, meta.Member{}) // anonymous, so the peer does not probe this node in turn
	return err == nil && g.Self == m
}

// withCurrentAddrs returns members with the new addresses that are not in the log yet. Only the event loop may call it.
func (n *Node) withCurrentAddrs(members []meta.Member) []meta.Member {
	if len(n.membership.moved) == 0 {
		return members
	}
	members = slices.Clone(members)
	for i := range members {
		m := &members[i]
		if to, ok := n.membership.moved[m.RaftID]; ok && to.oldAddr == m.Addr {
			m.Addr = to.newAddr
		} else if ok {
			delete(n.membership.moved, m.RaftID) // the log has a newer address
		}
	}
	return members
}

// discoveryInterval is the wait before each query of the peers while no controller is reachable.
const discoveryInterval = time.Second

// controllerReachable reports whether a controller is known and this node can send to it. After the
// controller has changed its address, this node still receives its messages but cannot respond.
func (n *Node) controllerReachable() bool {
	s := n.Status()
	return s.Leader != 0 && n.unreachableLeader.Load() != s.leader
}

// discoverPeers queries the other members whenever no controller is reachable, to learn their new addresses.
// It reports ErrStranded through Waiting if the quorum is permanently lost, and gives up if this node was removed.
func (n *Node) discoverPeers() {
	logged := false
	for n.ctx.Err() == nil {
		changed := n.leaderChanged.wait()
		reachable := n.controllerReachable()
		if reachable && (logged || errors.Is(n.Waiting(), errRemoved)) {
			n.waiting.Store(nil)
			logged = false
		}
		if !reachable {
			changed = nil
		}
		n.heard.Store(false)
		select {
		case <-changed:
			continue
		case <-n.ctx.Done():
			return
		case <-time.After(discoveryInterval):
		}
		// A node that does not vote never campaigns, so it keeps a controller that has stopped sending to it.
		if n.controllerReachable() && (n.heard.Load() || n.Status().Controller()) {
			continue
		}
		own := n.Status()
		var responses []helloResponse
		for _, addr := range n.contactAddrs() {
			if g, err := n.queryPeer(n.ctx, addr); err == nil {
				responses = append(responses, g)
			}
		}
		n.unreachableLeader.Store(0) // the next failed send sets it again
		if controller, found := n.findController(responses); found {
			if err := n.contactController(own, controller); err != nil {
				n.giveUp(err)
				n.Gone(own.leader) // so that the node reports no controller
				return
			}
		} else if !n.heard.Load() && hasLostController(own, responses) {
			n.Gone(own.leader)
		}
		err := n.checkStranded(responses)
		if err == nil {
			continue
		}
		if n.setWaiting(err); !logged {
			n.opts.Logger.Error("there will be no controller", "error", err)
			logged = true
		}
	}
}

// hasLostController reports whether a learner should forget a controller that is silent and does not respond.
// Voters have the election timeout for that, which allows for slow disks, so a learner follows their decision.
func hasLostController(own Status, responses []helloResponse) bool {
	follows := func(g helloResponse) bool { return g.Leader != 0 && slices.Contains(g.Electors, g.Self.RaftID) }
	return own.leader != 0 && !slices.Contains(own.voters, own.RaftID) && !slices.ContainsFunc(responses, follows)
}

// checkStranded returns ErrStranded if too many voters have lost their logs for a majority ever to form
// again. A voter that has lost its log is recognized by the new raft id in its response.
func (n *Node) checkStranded(responses []helloResponse) error {
	own := helloResponse{Self: n.self(), Leader: n.Status().Leader, Electors: n.Status().voters}
	n.View(func(m *meta.Image) { own.Members = m.Members() })
	responses = append([]helloResponse{own}, responses...)
	currentIDs := map[NodeID]uint64{}
	for _, g := range responses {
		if g.Leader != 0 {
			return nil
		}
		currentIDs[g.Self.Node] = g.Self.RaftID
	}
	var lost []NodeID
	known := false
	for _, g := range responses {
		if len(g.Electors) == 0 {
			continue
		}
		known, lost = true, nil
		for _, m := range g.Members {
			if id, responded := currentIDs[m.Node]; responded && id != m.RaftID && slices.Contains(g.Electors, m.RaftID) {
				lost = append(lost, m.Node)
			}
		}
		if len(g.Electors)-len(lost) > len(g.Electors)/2 {
			return nil
		}
	}
	if known {
		return fmt.Errorf("%w: nodes %s have new data directories. Restart them with their original directories. If those are lost, "+
			"back up the remaining replicas and start a new cluster (docs/operations/BACKUP.md#recover-from-quorum-loss)",
			ErrStranded, nodeList(lost))
	}
	for id := range n.opts.Peers {
		if currentIDs[id] == 0 {
			return nil // this peer did not respond, and may still have its log
		}
	}
	if len(n.opts.Peers) < 2 {
		return nil
	}
	return fmt.Errorf("%w: all nodes have new data directories, which were not emptied at the same time. "+
		"Restart a majority of the nodes with their original directories. If those are lost, stop all nodes, "+
		"empty all data directories and start the nodes together. They form a new cluster, into which you can restore a backup",
		ErrStranded)
}

func nodeList(ids []NodeID) string {
	slices.Sort(ids)
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = fmt.Sprint(id)
	}
	return strings.Join(words, ", ")
}
