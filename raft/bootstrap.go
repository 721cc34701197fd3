package raft

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
)

// helloRequest is the request that a node sends to discover its peers and their cluster.
type helloRequest struct {
	From meta.Member `json:"from"`
	List string      `json:"list"` // hash of --peers
}

// helloResponse describes the responding node. Any node responds, even one without a log.
type helloResponse struct {
	Self    meta.Member `json:"self"`
	List    string      `json:"list,omitempty"`
	Cluster string      `json:"cluster,omitempty"`
	// Version is the newest metadata command version that the node supports. Releases up to commit 0.3.0 omit it.
	Version byte `json:"version,omitempty"`
	// Empty is true if the node has no log and is also looking for its cluster.
	Empty bool `json:"empty,omitempty"`
	// Expects is the --cluster-id of a node without a log. A node that sets it never helps to create a new cluster.
	Expects string `json:"expects,omitempty"`
	// View is a hash of the initial cluster state (Seed). A node without a log sets it once all peers have responded.
	View    string        `json:"view,omitempty"`
	Members []meta.Member `json:"members,omitempty"`
	Leader  NodeID        `json:"leader,omitempty"`
	// Electors are the raft ids of the voters, as far as the node knows.
	Electors []uint64 `json:"electors,omitempty"`
	// Only the controller sets Voters and Active: the raft ids of all voters and of the recently active ones.
	Voters []uint64 `json:"voters,omitempty"`
	Active []uint64 `json:"active,omitempty"`
	// Applied is the log index of Members. Only a controller that has applied the entries of all earlier
	// terms sets it. Releases up to 0.4.0 omit it.
	Applied uint64 `json:"applied,omitempty"`
}

// duplicateTicks is how long another process with this node's id must stay active before this node gives up.
const duplicateTicks = 10 * electionTicks

// Intervals and timeouts of a node that is looking for its cluster.
const (
	probeInterval   = 100 * time.Millisecond
	probeTimeout    = time.Second
	waitLogInterval = 10 * time.Second
)

// hashPeers returns a fingerprint of a --peers list.
func hashPeers(peers map[NodeID]string) string {
	h := sha256.New()
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		fmt.Fprintf(h, "%d@%s\n", id, peers[id])
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// hashSeed returns a fingerprint of a new cluster's initial state, whose members must be sorted by node id.
// If seed.Version is 0, the result equals the hash that older releases compute.
func hashSeed(seed Seed) string {
	h := sha256.New()
	for _, m := range seed.Members {
		fmt.Fprintf(h, "%d %x %s\n", m.Node, m.RaftID, m.Addr)
	}
	if seed.Version != 0 {
		fmt.Fprintf(h, "version %d\n", seed.Version)
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

func (n *Node) handleHello(g helloRequest) helloResponse {
	out := helloResponse{Self: n.self(), List: hashPeers(n.opts.Peers), Version: n.opts.Version}
	if !n.launched.Load() {
		out.Empty, out.Expects = true, n.opts.ClusterID
		if v := n.seedHash.Load(); v != nil {
			out.View = *v
		}
		return out
	}
	n.recordNewAddr(g.From)
	s := n.Status()
	out.Leader, out.Electors = s.Leader, s.voters
	n.View(func(m *meta.Image) { out.Cluster, out.Members = m.ClusterID(), m.Members() })
	if !s.Controller() {
		return out
	}
	// If the event loop has stopped, Voters and Active stay empty, so the node reports no quorum.
	_ = n.runOnLoop(func(c *Core) error {
		out.Voters = slices.Clone(c.State().Conf.GetVoters())
		out.Active = slices.Clone(n.membership.active)
		if st := c.State(); st.Applied.Term == st.Term {
			out.Applied, out.Members = st.Applied.Index, n.image.Members()
		}
		return nil
	})
	return out
}

// queryPeer sends a helloRequest to addr, and records the peer's address if it has changed.
func (n *Node) queryPeer(ctx context.Context, addr string) (helloResponse, error) {
	g, err := n.sendHello(ctx, addr, n.self())
	if err == nil {
		n.recordNewAddr(g.Self)
	}
	return g, err
}

func (n *Node) sendHello(ctx context.Context, addr string, from meta.Member) (helloResponse, error) {
	var g helloResponse
	request, err := json.Marshal(helloRequest{From: from, List: hashPeers(n.opts.Peers)})
	if err != nil {
		return g, err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	b, err := n.opts.Transport.Call(ctx, addr, append([]byte{methodHello}, request...))
	if err != nil {
		return g, err
	}
	err = json.Unmarshal(b, &g)
	return g, err
}

// queryPeers queries all peers except this node concurrently. It returns a response or an error for each.
func (n *Node) queryPeers(
	ctx context.Context, peers map[NodeID]string,
) (responded map[NodeID]helloResponse, errs map[NodeID]error) {
	type result struct {
		id  NodeID
		g   helloResponse
		err error
	}
	results := make(chan result, len(peers))
	queried := 0
	for id, addr := range peers {
		if id == n.opts.NodeID || addr == "" {
			continue
		}
		queried++
		n.group.Go(func() {
			g, err := n.queryPeer(ctx, addr)
			results <- result{id, g, err}
		})
	}
	responded, errs = map[NodeID]helloResponse{}, map[NodeID]error{}
	for range queried {
		if a := <-results; a.err == nil {
			responded[a.id] = a.g
		} else {
			errs[a.id] = a.err
		}
	}
	return responded, errs
}

// bootstrap creates the cluster at the first start with --peers. It waits until all listed nodes have no log, and
// agree on the peer list and the initial state (Seed). If a peer already runs the cluster, this node joins instead.
func (n *Node) bootstrap() {
	var logged time.Time
	for n.ctx.Err() == nil {
		responses, errs := n.queryPeers(n.ctx, n.opts.Peers)
		exists, err := n.findOwnCluster(responses)
		switch {
		case err != nil:
			n.giveUp(err)
			return
		case exists:
			n.joinCluster()
			return
		}
		seed, agreed, reason := n.buildSeed(responses, errs)
		if agreed {
			n.bootstrapCluster(seed)
			return
		}
		n.setWaiting(errors.New(reason))
		if time.Since(logged) > waitLogInterval {
			n.opts.Logger.Info("waiting for the peers of the first start", "missing", reason)
			logged = time.Now()
		}
		sleep(n.ctx, probeInterval)
	}
}

// findOwnCluster reports whether a peer already runs this node's cluster, for example because this node
// lost its data directory. It returns ErrForeign if a peer belongs to a different cluster. Such a peer has
// another node id than --peers says, or does not list this node as a member.
func (n *Node) findOwnCluster(responses map[NodeID]helloResponse) (bool, error) {
	found := false
	for id, g := range responses {
		switch {
		case g.Empty:
		case n.opts.Rejoin && g.Self.Node == id && g.List == hashPeers(n.opts.Peers):
			found = true // the peer has the same list, so this node was one of its founders
		case g.Self.Node != id, len(g.Members) > 0 && !slices.ContainsFunc(g.Members, func(m meta.Member) bool {
			return m.Node == n.opts.NodeID
		}):
			return false, fmt.Errorf("%w: node %d at %s (node %d in --peers) belongs to cluster %s, which has no node %d: "+
				"correct --peers, or join that cluster with --join %s",
				ErrForeign, g.Self.Node, n.opts.Peers[id], id, g.Cluster, n.opts.NodeID, n.opts.Peers[id])
		default:
			found = true
		}
	}
	return found, nil
}

// setWaiting records why the node has not found or joined its cluster yet. Node.Waiting returns this error.
func (n *Node) setWaiting(err error) { n.waiting.Store(&err) }

// buildSeed builds a new cluster's initial state from the peers' responses. agreed means that all peers built the same.
func (n *Node) buildSeed(
	responses map[NodeID]helloResponse, errs map[NodeID]error,
) (seed Seed, agreed bool, reason string) {
	seed = Seed{Members: []meta.Member{n.self()}, Version: n.opts.Version}
	for _, id := range slices.Sorted(maps.Keys(n.opts.Peers)) {
		if id == n.opts.NodeID {
			continue
		}
		g, ok := responses[id]
		switch {
		case !ok:
			return Seed{}, false, fmt.Sprintf("node %d at %s is unreachable: %v", id, n.opts.Peers[id], errs[id])
		case g.Self.Node != id:
			return Seed{}, false, fmt.Sprintf("%s is node %d, not %d", n.opts.Peers[id], g.Self.Node, id)
		case g.Expects != "":
			return Seed{}, false, fmt.Sprintf("node %d expects the existing cluster %s: start the nodes with their original data "+
				"directories, or remove its --cluster-id to create a new cluster", id, g.Expects)
		case g.List != hashPeers(n.opts.Peers):
			return Seed{}, false, fmt.Sprintf("node %d was started with a different peer list: use the same --peers on every node", id)
		}
		seed.Members, seed.Version = append(seed.Members, g.Self), min(seed.Version, g.Version)
	}
	slices.SortFunc(seed.Members, func(a, b meta.Member) int { return cmp.Compare(a.Node, b.Node) })
	hash := hashSeed(seed)
	n.seedHash.Store(&hash)
	for id, g := range responses {
		if g.View != hash {
			return Seed{}, false, fmt.Sprintf("node %d has not reached all of its peers yet", id)
		}
	}
	return seed, true, ""
}

func (n *Node) bootstrapCluster(seed Seed) {
	if err := n.createLog(seed); err != nil {
		n.fail(err)
		return
	}
	if seed.Members[0].Node == n.opts.NodeID {
		// The node with the lowest id campaigns immediately, to save an election timeout.
		n.runLater(func(c *Core) { _ = c.Campaign() }) // has no effect if there already is a leader
	}
}

// joinCluster joins an existing cluster with an empty log, which the leader then fills.
func (n *Node) joinCluster() {
	if err := n.createLog(Seed{}); err != nil {
		n.fail(err)
		return
	}
	n.ensureMembership()
}

// ensureMembership sends join requests until the local metadata lists this node at its current address.
//
// It gives up if another process stays active under the same node id for duplicateTicks. The delay is
// needed after a restart, when the controller briefly still counts this node's previous process as active.
func (n *Node) ensureMembership() {
	var logged, takenSince time.Time
	for n.ctx.Err() == nil {
		changed := n.membersUpdated.wait()
		known := false
		n.View(func(m *meta.Image) {
			p, _ := m.Member(n.id().raftID)
			known = p == n.self()
		})
		if known {
			n.waiting.Store(nil)
			return
		}
		err := n.requestJoin()
		switch {
		case errors.Is(err, ErrUnknownNode):
			return // the node was removed, which discoverPeers handles
		case !errors.Is(err, ErrNodeIDTaken):
			takenSince = time.Time{}
		case takenSince.IsZero():
			takenSince = time.Now()
		case time.Since(takenSince) > duplicateTicks*n.opts.Tick:
			n.giveUp(err)
			return
		}
		if err != nil {
			n.setWaiting(err)
		}
		if err != nil && time.Since(logged) > waitLogInterval {
			n.opts.Logger.Info("waiting to enter the cluster", "error", err)
			logged = time.Now()
		}
		select {
		case <-changed:
		case <-time.After(probeInterval):
		case <-n.ctx.Done():
		}
	}
}

// requestJoin sends a join request to the controller, which it finds through any node that responds.
func (n *Node) requestJoin() error {
	own := n.Status()
	a := adminRequest{Op: opEnter, Member: n.self(), WasMember: own.wasMember()}
	if own.Leader != 0 {
		return n.runAtController(n.ctx, a)
	}
	request, err := json.Marshal(a)
	if err != nil {
		return err
	}
	err = errors.New("no node of the cluster is reachable")
	var responses []helloResponse
	for _, addr := range n.contactAddrs() {
		g, queryErr := n.queryPeer(n.ctx, addr)
		if queryErr != nil {
			err = queryErr
			continue
		}
		responses = append(responses, g)
		n.learnMembers(g)
		if i := slices.IndexFunc(g.Members, func(m meta.Member) bool { return m.Node == g.Leader }); i >= 0 {
			addr = g.Members[i].Addr
		}
		err = n.callAdmin(addr, request)
		if err == nil || errors.Is(err, ErrUnknownNode) {
			return err
		}
	}
	if lost := n.checkStranded(responses); lost != nil {
		return lost
	}
	return err
}

// callAdmin sends an encoded adminRequest to addr, once.
func (n *Node) callAdmin(addr string, request []byte) error {
	ctx, cancel := context.WithTimeout(n.ctx, adminTimeout)
	defer cancel()
	_, err := decodeResponse(n.opts.Transport.Call(ctx, addr, append([]byte{methodAdmin}, request...)))
	return err
}

// learnMembers gives the transport a peer's member list, if the local metadata has no members yet. Without
// their addresses, this node could not even vote. View holds the metadata lock during the update, so the
// peer's list cannot overwrite a newer one from the event loop.
func (n *Node) learnMembers(g helloResponse) {
	if len(g.Members) == 0 {
		return
	}
	n.View(func(m *meta.Image) {
		if len(m.Members()) == 0 {
			n.opts.Transport.SetMembers(n.handshakeClusterID(g.Cluster), g.Members)
		}
	})
}

// contactAddrs returns the addresses at which other members may be: --join, --peers and the saved members.
func (n *Node) contactAddrs() []string {
	var out []string
	add := func(addr string) {
		if addr != "" && addr != n.opts.Addr && !slices.Contains(out, addr) {
			out = append(out, addr)
		}
	}
	add(n.opts.Join)
	for _, id := range slices.Sorted(maps.Keys(n.opts.Peers)) {
		add(n.opts.Peers[id])
	}
	for _, m := range n.id().members {
		add(m.Addr)
	}
	return out
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
