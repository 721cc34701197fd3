package node

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/raft/meta"
)

// checkExpectedCluster rejects a data directory that contradicts --cluster-id. It runs before
// the node creates a secret file or opens the logs.
func (n *Node) checkExpectedCluster() (err error) {
	if n.expected, err = n.cfg.ExpectedClusterID(); err != nil || n.expected == "" {
		return err
	}
	switch own := n.dir.id.ClusterID; {
	case own == "" && n.withoutPeers():
		return fmt.Errorf("%w: %s has no data of cluster %s (--cluster-id), and there is no other node to replicate it from. "+
			"Check that the right disk is mounted. If the disk was replaced, add --join with the peer address of a running node. "+
			"To create a new, empty cluster instead, remove --cluster-id", ErrDataDir, n.dir.path, n.expected)
	case own != "" && own != n.expected:
		return fmt.Errorf("%w: %s belongs to cluster %s, but --cluster-id is %s: correct --cluster-id or --data-dir. "+
			"If the directory's data is not needed, start with an empty one", ErrDataDir, n.dir.path, own, n.expected)
	}
	return nil
}

// withoutPeers reports whether the configuration names no other node.
func (n *Node) withoutPeers() bool { return n.cfg.Join == "" && len(n.cfg.Peers) <= 1 }

// confirmExpectedCluster checks the id in the metadata, so that a log which was founded but has
// no id yet does not get a new one.
func (n *Node) confirmExpectedCluster(ctx context.Context) error {
	if n.clusterID() == "" { // the node may not have applied it yet
		index, err := n.raft.ReadIndex(ctx)
		if err == nil {
			err = n.raft.Await(ctx, index)
		}
		if err != nil {
			return fmt.Errorf("read the cluster id: %w", err)
		}
	}
	if n.clusterID() != n.expected {
		return fmt.Errorf("%w: %s was initialized for another cluster than %s: start with an empty directory, or remove --cluster-id",
			ErrDataDir, n.dir.path, n.expected)
	}
	return nil
}

// warnOfFounding warns a member of a larger cluster whose flags would create a new one.
func (n *Node) warnOfFounding() {
	members := 0
	n.raft.View(func(img *meta.Image) { members = len(img.Members()) })
	if members > 1 && n.expected == "" && n.withoutPeers() {
		n.log.Warn("this node would create a new, empty cluster if its disk were replaced; set --cluster-id to prevent that",
			"cluster_id", n.clusterID())
	}
}
