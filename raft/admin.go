package raft

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	etcd "go.etcd.io/raft/v3"

	"github.com/chroniklog/chronik/raft/meta"
)

// adminRequest asks the controller for a membership change or a leadership transfer. It is idempotent.
type adminRequest struct {
	Op     string      `json:"op"` // enter, leave, transfer
	Member meta.Member `json:"member,omitzero"`
	Node   NodeID      `json:"node,omitempty"`
	// WasMember limits opEnter to a change of address, so that it cannot undo a removal.
	WasMember bool `json:"was_member,omitempty"`
}

const (
	opEnter    = "enter"
	opLeave    = "leave"
	opTransfer = "transfer"

	// adminTimeout limits one request to the controller. adminRetryInterval is the wait before a membership
	// change is proposed again, because raft drops such a proposal while another change is pending.
	adminTimeout       = 10 * time.Second
	adminRetryInterval = 500 * time.Millisecond
)

// RemoveNode removes a node from the metadata group. It can be called on any node. A controller that is to be removed
// first transfers its leadership. Removing the only voter fails with ErrLastVoter. Removing a non-member succeeds.
func (n *Node) RemoveNode(ctx context.Context, node NodeID) error {
	if err := n.runAtController(ctx, adminRequest{Op: opLeave, Node: node}); err != nil {
		return fmt.Errorf("remove node %d: %w", node, err)
	}
	return nil
}

// TransferController makes a voter the controller and waits for the transfer. It works on any node, and
// returns ErrUnknownNode if the target is not a voter.
func (n *Node) TransferController(ctx context.Context, node NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, n.opts.ProposeTimeout)
	defer cancel()
	for {
		changed := n.leaderChanged.wait()
		if n.Status().Leader == node {
			return nil
		}
		if err := n.runAtController(ctx, adminRequest{Op: opTransfer, Node: node}); err != nil && n.Status().Leader != node {
			return fmt.Errorf("transfer controller to node %d: %w", node, err)
		}
		select {
		case <-changed:
		case <-time.After(2 * electionTicks * n.opts.Tick):
		case <-ctx.Done():
		case <-n.ctx.Done():
		}
		if err := n.stopErr(ctx); err != nil {
			return fmt.Errorf("transfer controller to node %d: %w", node, err)
		}
	}
}

// runAtController executes a request on the controller, locally or remotely. It retries if the controller changes.
func (n *Node) runAtController(ctx context.Context, a adminRequest) error {
	ctx, cancel := context.WithTimeout(ctx, n.opts.ProposeTimeout)
	defer cancel()
	request, err := json.Marshal(a)
	if err != nil {
		return err
	}
	request = append([]byte{methodAdmin}, request...)
	for {
		changed := n.leaderChanged.wait()
		if a.Op == opLeave && a.Node == n.opts.NodeID && n.sawOwnRemoval() {
			return nil // a removed node no longer hears from the controller
		}
		err := errNotLeader
		switch s := n.Status(); {
		case s.Controller():
			err = n.handleAdmin(ctx, a)
		case s.leader != 0 && requiredTerm(ctx) != 0:
			return &NotControllerError{Leader: s.Leader}
		case s.leader != 0 && n.opts.Transport != nil:
			if addr := n.addr(s.leader); addr != "" {
				_, err = decodeResponse(n.opts.Transport.Call(ctx, addr, request))
			}
		}
		retry := errors.Is(err, errNotLeader) || errors.Is(err, errDropped) || errors.Is(err, errUncertain)
		if !retry {
			return err
		}
		if cause := n.awaitRetry(ctx, changed); cause != nil {
			return fmt.Errorf("%w: %w", n.noController(), cause)
		}
	}
}

// sawOwnRemoval reports whether this node has applied its own removal.
func (n *Node) sawOwnRemoval() bool {
	removed := false
	n.View(func(m *meta.Image) {
		_, present := m.Member(n.id().raftID)
		removed = !present && len(m.Members()) > 0
	})
	return removed
}

// handleAdmin executes a request on this node, which must be the controller.
func (n *Node) handleAdmin(ctx context.Context, a adminRequest) error {
	switch a.Op {
	case opTransfer:
		return n.runOnLoop(func(c *Core) error { return n.transfer(c, a.Node) })
	case opEnter:
		if a.Member.RaftID == 0 || a.Member.Node < 1 || a.Member.Addr == "" || len(a.Member.Addr) > 256 {
			return fmt.Errorf("%w: member without id, node or address", meta.ErrInvalidCommand)
		}
	case opLeave:
	default:
		return fmt.Errorf("unknown operation %q; upgrade this node", a.Op)
	}
	for {
		applied := n.membersUpdated.wait()
		done := false
		err := n.runOnLoop(func(c *Core) (err error) {
			done, err = n.proposeChange(c, a)
			return err
		})
		if err != nil || done {
			return err
		}
		select {
		case <-applied:
		case <-time.After(adminRetryInterval):
		case <-ctx.Done():
		case <-n.ctx.Done():
		}
		if n.stopErr(ctx) != nil {
			return errUncertain
		}
	}
}

// proposeChange proposes the next raft configuration change for a join or leave request. done means that none remains.
func (n *Node) proposeChange(c *Core, a adminRequest) (done bool, err error) {
	st := c.State()
	if st.Role != etcd.StateLeader {
		return false, errNotLeader
	}
	if len(st.Conf.GetVotersOutgoing()) > 0 {
		return false, nil // an earlier change is still in joint consensus
	}
	if a.Op == opEnter {
		if _, listed := n.image.Member(a.Member.RaftID); a.WasMember && !listed {
			if st.Applied.Term != st.Term {
				return false, nil // the entry that added it may not be applied yet
			}
			return true, ErrUnknownNode
		}
		duplicate, known := n.findDuplicate(a.Member)
		switch {
		case !known:
			return false, nil
		case duplicate.Node != 0:
			return true, fmt.Errorf("%w: %d is used by a node running at %s: start this node with a different --node-id and its own "+
				"data directory, or stop the other node",
				ErrNodeIDTaken, duplicate.Node, duplicate.Addr)
		}
		cc := joinChange(a.Member, n.image.Members(), st.Conf)
		if cc == nil {
			return true, nil
		}
		return false, c.ProposeConf(cc)
	}
	cc, err := leaveChange(a.Node, n.image.Members(), st.Conf)
	if err != nil || cc == nil {
		return true, err
	}
	if a.Node == n.opts.NodeID {
		// Transfer leadership first, or the other voters would have to wait for an election timeout.
		for _, id := range n.membership.active {
			if id != n.id().raftID {
				c.Transfer(id)
				return false, errNotLeader
			}
		}
		return false, errDropped // no other voter is known to be active yet; the caller retries
	}
	voters, learners := n.candidates()
	cc, wait := addReplacement(cc, voters, learners)
	if wait {
		return false, nil
	}
	return false, c.ProposeConf(cc)
}

// findDuplicate looks for another running process that uses the node id of the joining member m. It returns
// that process's member entry, or the zero Member. Inactive entries do not count, because a node leaves one
// behind when it loses its disk or changes its address. known is false if this node became the controller
// too recently to tell whether an entry is inactive.
func (n *Node) findDuplicate(m meta.Member) (duplicate meta.Member, known bool) {
	known = true
	if m == n.self() {
		return duplicate, known
	}
	for _, p := range n.withCurrentAddrs(n.image.Members()) {
		if p.Node != m.Node || p == m {
			continue
		}
		if p.RaftID == n.id().raftID || n.membership.isActive(p.RaftID) {
			return p, true
		}
		known = known && n.membership.canDetectInactive()
	}
	return meta.Member{}, known
}

func (n *Node) transfer(c *Core, node NodeID) error {
	st := c.State()
	if st.Role != etcd.StateLeader {
		return errNotLeader
	}
	for _, id := range st.Conf.GetVoters() {
		if n.nodeOf(id) == node {
			if id != n.id().raftID {
				c.Transfer(id)
			}
			return nil
		}
	}
	return ErrUnknownNode
}
