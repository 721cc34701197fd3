package raft

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/wire"
)

// This file implements Options.ClusterID (--cluster-id), which restricts a node to one existing, expected cluster.

// checkExpected fails if the directory belongs to a different cluster than Options.ClusterID.
func (n *Node) checkExpected() error {
	if own, want := n.id().cluster, n.opts.ClusterID; own != "" && want != "" && own != want {
		return fmt.Errorf("%w: %s belongs to cluster %s, but --cluster-id is %s: use this node's own data directory, "+
			"or correct --cluster-id", ErrForeign, n.opts.Dir, own, want)
	}
	return nil
}

// handshakeClusterID returns the cluster id to send in handshakes. known is the id that the node has learned, if
// any. Until then Options.ClusterID is sent, so that other clusters reject this node even while it has no data.
func (n *Node) handshakeClusterID(known string) string { return cmp.Or(known, n.opts.ClusterID) }

// rejoin makes a node that has no log join the cluster named by --cluster-id. It creates the log only after
// a member has responded, so an attempt with wrong flags leaves nothing behind.
func (n *Node) rejoin() {
	peers := n.opts.Peers
	if n.opts.Join != "" {
		peers = map[NodeID]string{0: n.opts.Join} // key 0, because the id of the node at --join is unknown
	}
	var logged time.Time
	for n.ctx.Err() == nil {
		switch err := n.findExpected(peers); {
		case err == nil:
			n.joinCluster()
			return
		case errors.Is(err, ErrForeign):
			n.giveUp(err)
			return
		case n.ctx.Err() == nil:
			if n.setWaiting(err); time.Since(logged) > waitLogInterval {
				n.opts.Logger.Warn("waiting for a node of the expected cluster", "error", err)
				logged = time.Now()
			}
		}
		sleep(n.ctx, probeInterval)
	}
}

// findExpected queries the peers once, and returns nil if one of them belongs to the cluster named by --cluster-id.
// ErrForeign is permanent. Other errors are worth a retry, because a peer may still start with its data.
func (n *Node) findExpected(peers map[NodeID]string) error {
	want := n.opts.ClusterID
	responses, errs := n.queryPeers(n.ctx, peers)
	members := map[NodeID]helloResponse{}
	for id, g := range responses {
		switch g.Cluster {
		case want:
			members[id] = g
		case "":
		default:
			errs[id] = fmt.Errorf("%w: node %d belongs to cluster %s, not %s", wire.ErrCluster, g.Self.Node, g.Cluster, want)
		}
	}
	if len(members) > 0 {
		if n.opts.Join != "" {
			return nil
		}
		_, err := n.findOwnCluster(members)
		return err
	}
	var foreign, unreachable error
	for _, id := range slices.Sorted(maps.Keys(errs)) {
		if err := errs[id]; errors.Is(err, wire.ErrCluster) {
			foreign = err
		} else {
			unreachable = err
		}
	}
	switch {
	case unreachable != nil:
		return fmt.Errorf("no reachable node belongs to cluster %s (--cluster-id): start its other nodes, "+
			"or correct --cluster-id, --peers or --join: %w", want, errors.Join(foreign, unreachable))
	case foreign != nil:
		return fmt.Errorf("%w: the nodes in --peers or --join do not belong to cluster %s: correct those addresses or --cluster-id: %w",
			ErrForeign, want, foreign)
	}
	return fmt.Errorf("neither this node nor those in --peers or --join have data of cluster %s (--cluster-id). "+
		"Start them with their original data directories. To create a new, empty cluster instead, remove --cluster-id from all nodes",
		want)
}

// errNoPeers is the error for a node that expects a cluster, but has no log and no peer to join.
func (n *Node) errNoPeers() error {
	return fmt.Errorf("%w: %s has no log of cluster %s (--cluster-id), and there is no other node to replicate it from: "+
		"add --join with the peer address of a running node", ErrForeign, n.opts.Dir, n.opts.ClusterID)
}
