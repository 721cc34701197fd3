package raft

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
)

// id returns the node's current identity (node id, raft id, cluster and known members). The caller must not modify it.
func (n *Node) id() *identity { return n.ident.Load() }

// loadOrCreateIdentity reads the directory's identity file, or creates one in a new directory.
func (n *Node) loadOrCreateIdentity() error {
	id, err := loadIdentity(n.opts.FS, n.opts.Dir)
	if err == nil && id.node != n.opts.NodeID {
		return fmt.Errorf("%s belongs to node %d, not %d", n.opts.Dir, id.node, n.opts.NodeID)
	}
	if errors.Is(err, fs.ErrNotExist) {
		fenced, statErr := fenceExists(n.opts.FS, n.opts.Dir)
		if statErr != nil || fenced {
			return errors.Join(statErr, fmt.Errorf("%w: %s has a log but no file %s", ErrCorrupt, n.opts.Dir, identityName))
		}
		return n.newIdentity(identity{node: n.opts.NodeID})
	}
	n.ident.Store(&id)
	return err
}

// newIdentity assigns a new random raft id to id and saves it as the node's identity.
func (n *Node) newIdentity(id identity) error {
	raftID, err := newRaftID()
	if err != nil {
		return err
	}
	id.raftID = raftID
	n.ident.Store(&id)
	return id.save(n.opts.FS, n.opts.Dir)
}

// boot opens the existing log, or starts to create or join a cluster. It does not depend on other nodes being
// up, unless the log is corrupt.
func (n *Node) boot(ctx context.Context) error {
	d, err := openDisk(n.opts.disk(n.id().raftID))
	if err == nil {
		err = n.launch(d)
	}
	if errors.Is(err, ErrCorrupt) && n.opts.Transport != nil {
		if err := n.abandonLog(ctx, err); err != nil {
			return err
		}
		n.group.Go(n.joinCluster)
		return nil
	}
	switch {
	case err == nil:
		if err := n.checkSameCluster(ctx); err != nil {
			return err
		}
		if n.opts.Transport != nil {
			n.group.Go(n.resumeMembership)
		}
		return nil
	case !errors.Is(err, errFresh):
		return err
	case n.opts.ClusterID != "":
		if n.opts.Join == "" && len(n.opts.Peers) <= 1 {
			return n.errNoPeers()
		}
		n.group.Go(n.rejoin)
		return nil
	case n.opts.Join != "":
		n.group.Go(n.joinCluster)
		return nil
	case len(n.opts.Peers) > 1:
		n.group.Go(n.bootstrap)
		return nil
	}
	return n.createLog(Seed{Members: []meta.Member{n.self()}, Version: n.opts.Version})
}

// checkSameCluster fails if --peers or --join point to a different cluster than the one in the data
// directory. Without this check, the node would silently ignore those flags. One response from the right
// cluster is enough to pass, because an unrelated process may have taken over another node's port.
func (n *Node) checkSameCluster(ctx context.Context) error {
	if n.opts.Transport == nil {
		return nil
	}
	addrs := map[string]bool{n.opts.Join: true}
	for id, addr := range n.opts.Peers {
		addrs[addr] = id != n.opts.NodeID
	}
	delete(addrs, "")
	delete(addrs, n.opts.Addr)
	type result struct {
		addr string
		err  error
	}
	results := make(chan result, len(addrs))
	for addr, other := range addrs {
		n.group.Go(func() {
			a := result{addr: addr, err: wire.ErrUnreachable}
			if other {
				_, a.err = n.queryPeer(ctx, addr)
			}
			results <- a
		})
	}
	var foreign error
	own := false
	for range addrs {
		a := <-results
		own = own || a.err == nil
		if errors.Is(a.err, wire.ErrCluster) {
			foreign = fmt.Errorf("%w: the data directory %s does not belong to the cluster at %s: give this node its own directory, "+
				"or start it without --join and --peers: %w", ErrForeign, n.opts.Dir, a.addr, a.err)
		}
	}
	if own {
		return nil
	}
	return foreign
}

// resumeMembership runs after a restart with an existing log. It completes an unfinished join, or registers
// the node's new address. For a node that was removed from the cluster, see contactController.
func (n *Node) resumeMembership() {
	var present meta.Member
	fresh := false
	var unknown []NodeID
	n.View(func(m *meta.Image) {
		present, _ = m.Member(n.id().raftID)
		fresh = len(m.Members()) == 0
		unknown = nonMembers(n.opts.Peers, m.Members())
	})
	if len(unknown) > 0 {
		n.opts.Logger.Warn("--peers names nodes that are no members: the list counts at the first start only; "+
			"start them with --join to have them enter", "nodes", unknown)
	}
	if fresh || present.Node != 0 && present != n.self() && n.opts.Addr != "" {
		n.ensureMembership()
	}
}

// nonMembers returns the nodes in peers that are not members. It returns nil if members is empty.
func nonMembers(peers map[NodeID]string, members []meta.Member) (out []NodeID) {
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		is := func(m meta.Member) bool { return m.Node == id }
		if len(members) > 0 && !slices.ContainsFunc(members, is) {
			out = append(out, id)
		}
	}
	return out
}

func (n *Node) self() meta.Member {
	return meta.Member{RaftID: n.id().raftID, Node: n.opts.NodeID, Addr: n.opts.Addr}
}

// createLog creates the metadata log with seed as its initial state, and starts the raft node on that log.
func (n *Node) createLog(seed Seed) error {
	n.opts.Logger.Info("creating metadata log", "dir", n.opts.Dir, "raft_id", n.id().raftID,
		"voters", len(seed.Members))
	d, err := createDisk(n.opts.disk(n.id().raftID), seed)
	if err != nil {
		return err
	}
	return n.launch(d)
}

// corruptDir is the subdirectory to which a corrupt metadata log is moved. It keeps only the most recent one.
const corruptDir = "corrupt"

// abandonTimeoutTicks is how long a node with a corrupt log looks for a healthy majority before its start fails.
const abandonTimeoutTicks = 10 * electionTicks

// abandonStableTicks is how long the other voters must keep a majority before this node discards its
// corrupt log. The wait gives the controller time to notice if one of those voters has just gone down.
const abandonStableTicks = 4 * electionTicks

// abandonLog moves a corrupt log aside, so that the node can rejoin with an empty one. The node gets a new raft
// id, because under the old id it could contradict a vote or acknowledgment that it has forgotten. If the other
// voters do not form a healthy majority, abandonLog changes nothing and returns an error that wraps cause.
func (n *Node) abandonLog(ctx context.Context, cause error) error {
	if !n.awaitOtherMajority(ctx) {
		return fmt.Errorf("%w; this node is needed for a majority, or no controller is reachable: restore the directory, "+
			"or start a majority of the other nodes first", cause)
	}
	n.opts.Logger.Error("metadata log is abandoned; entering the cluster anew", "error", cause)
	old := n.id()
	// Save the new raft id before moving the log, so that a crash cannot leave the old id with an empty log. After
	// a crash between the two steps, the next start finds a log of another raft id and treats it as corrupt again.
	if err := n.newIdentity(identity{node: old.node, cluster: old.cluster, members: old.members}); err != nil {
		return err
	}
	if err := n.opts.Transport.Start(Self{RaftID: n.id().raftID, Node: n.opts.NodeID}, n); err != nil {
		return err
	}
	return n.moveAside()
}

func (n *Node) moveAside() error {
	dir := path.Join(n.opts.Dir, corruptDir)
	if err := n.opts.FS.RemoveAll(dir); err != nil {
		return fmt.Errorf("move corrupt log: %w", err)
	}
	if err := n.opts.FS.MkdirAll(dir); err != nil {
		return fmt.Errorf("move corrupt log: %w", err)
	}
	names, err := n.opts.FS.ReadDir(n.opts.Dir)
	if err != nil {
		return fmt.Errorf("move corrupt log: %w", err)
	}
	for _, name := range names {
		if name.Name != logDir && name.Name != fenceName && !strings.HasPrefix(name.Name, stateDirPrefix) {
			continue
		}
		if err := n.opts.FS.Rename(path.Join(n.opts.Dir, name.Name), path.Join(dir, name.Name)); err != nil {
			return fmt.Errorf("move corrupt log: %w", err)
		}
	}
	return errors.Join(n.opts.FS.SyncDir(dir), n.opts.FS.SyncDir(n.opts.Dir))
}

// awaitOtherMajority reports whether a controller keeps a majority without this node for abandonStableTicks.
func (n *Node) awaitOtherMajority(ctx context.Context) bool {
	peers := map[NodeID]string{}
	for _, m := range n.id().members {
		peers[m.Node] = m.Addr
	}
	maps.Copy(peers, n.opts.Peers)
	delete(peers, n.opts.NodeID)
	if len(peers) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, abandonTimeoutTicks*n.opts.Tick)
	defer cancel()
	var since time.Time
	for ctx.Err() == nil {
		switch {
		case !n.probeOtherMajority(ctx, peers):
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > abandonStableTicks*n.opts.Tick:
			return true
		}
		sleep(ctx, probeInterval)
	}
	return false
}

func (n *Node) probeOtherMajority(ctx context.Context, peers map[NodeID]string) bool {
	responses, _ := n.queryPeers(ctx, peers)
	return n.hasOtherMajority(responses)
}

// hasOtherMajority reports whether a responding controller hears from a majority of voters, not counting this node.
func (n *Node) hasOtherMajority(responses map[NodeID]helloResponse) bool {
	for _, g := range responses {
		others := slices.DeleteFunc(g.Active, func(id uint64) bool { return id == n.id().raftID })
		if len(g.Voters) > 0 && len(others) > len(g.Voters)/2 {
			return true
		}
	}
	return false
}
