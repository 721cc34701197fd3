package nodes

import (
	"context"
	"maps"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
)

// Rack returns a node's rack from the metadata, or "" if it has none or is unknown.
func (ns *Set) Rack(id domain.NodeID) string { return ns.AddressOf(id).rack }

// RackReport describes how well the cluster would survive the loss of a rack. It is zero
// if no node has a rack.
type RackReport struct {
	// Racks are sorted by name. A node without a rack is in none of them.
	Racks []RackInfo
	// UnderSpreadPartitions are in fewer racks than their replicas could be. The racks of
	// nodes that are down count, and a node without a rack is a rack of its own.
	UnderSpreadPartitions int
	// OneRackPartitions are those of UnderSpreadPartitions that are in a single rack.
	OneRackPartitions int
	// QuorumNeedsOneRack is set if one of Racks holds the quorum, and some node is outside it.
	// All warnings about the quorum use it: with a single rack, no choice of voters is better.
	QuorumNeedsOneRack bool
}

// RackInfo describes one rack.
type RackInfo struct {
	Name string
	// Nodes are sorted by id. Voters are those of them that vote in the metadata group.
	Nodes, Voters []domain.NodeID
	// HoldsQuorum is set if the voters outside this rack are not a majority, so that
	// metadata changes and failovers stop when the rack is lost.
	HoldsQuorum bool
}

// Racks reports on the cluster's racks from this node's metadata. It visits every partition.
func (ns *Set) Racks() (r RackReport) {
	voters := ns.meta.Status().Voters
	nodes := map[string][]domain.NodeID{}
	total := 0
	ns.meta.View(func(img *meta.Image) {
		r.UnderSpreadPartitions, r.OneRackPartitions = img.RackHealth()
		for _, n := range img.Brokers() {
			total++
			if rack, _ := img.Rack(n.ID); rack != "" {
				nodes[rack] = append(nodes[rack], n.ID)
			}
		}
	})
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		rack := RackInfo{Name: name, Nodes: nodes[name]}
		for _, id := range rack.Nodes {
			if slices.Contains(voters, id) {
				rack.Voters = append(rack.Voters, id)
			}
		}
		rack.HoldsQuorum = len(rack.Voters) > 0 && len(voters)-len(rack.Voters) <= len(voters)/2
		if rack.HoldsQuorum && len(rack.Nodes) < total {
			r.QuorumNeedsOneRack = true
		}
		r.Racks = append(r.Racks, rack)
	}
	return r
}

// publishRack stores this node's rack in the metadata, once the cluster's version allows it.
// A node without a rack stores that only if other nodes have one; see meta.Image.RacksPending.
func (ns *Set) publishRack(ctx context.Context) error {
	due := false
	ns.meta.View(func(img *meta.Image) {
		rack, stored := img.Rack(ns.o.Node)
		due = rack != ns.o.Rack || !stored && img.HasRacks()
	})
	if !due || !ns.meta.Allows(format.Racks) {
		return nil
	}
	res, err := ns.meta.Propose(ctx, meta.SetRack(ns.o.Node, ns.o.Rack))
	if err != nil {
		return err
	}
	return ns.meta.Await(ctx, res.Index)
}

// KeepRackPublished publishes the rack of a running node: when the cluster agrees on a version with
// racks, and when a late proposal of the node's previous process has overwritten it.
func (ns *Set) KeepRackPublished() {
	for {
		if err := ns.publishRack(ns.drained); err != nil && ns.drained.Err() == nil {
			ns.o.Logger.Warn("storing the node's rack failed; retrying", "rack", ns.o.Rack, "error", err)
			retry.Sleep(ns.drained, registerPause)
			continue
		}
		if !wake.Wait(ns.drained, ns.rackDue) {
			return
		}
	}
}

// affectsRack reports whether an event may give publishRack something to do.
func affectsRack(event meta.Event) bool {
	switch e := event.(type) {
	case meta.EntryChanged:
		return e.Space == meta.RackSpace && !e.Deleted || e.Space == meta.VersionSpace
	case meta.BrokerChanged, meta.BrokerRemoved, meta.MembersChanged, meta.ImageReplaced:
		return true
	}
	return false
}

// AwaitRacks waits up to AgreementTimeout until the racks of all live nodes are known, so that
// the first topics of a new cluster are spread too. In a cluster with an older release, it
// waits only as AwaitAllowed does.
func (ns *Set) AwaitRacks(ctx context.Context) {
	if ns.o.Rack != "" && !ns.meta.AwaitAllowed(ctx, format.Racks) {
		ns.o.Logger.Warn("placing replicas without racks: "+metalog.UpgradeRemedy, "cause", ns.meta.AwaitedNodes(ctx))
		return
	}
	ctx, cancel := context.WithTimeout(ctx, metalog.AgreementTimeout)
	defer cancel()
	_ = ns.meta.AwaitCondition(ctx, func() (known bool) { // after the timeout, continue with the known racks
		ns.meta.View(func(img *meta.Image) {
			own, _ := img.Rack(ns.o.Node)
			known = own == ns.o.Rack && !img.RacksPending()
		})
		return known
	})
}

// WarnUnderSpread logs how many of the chosen assignments are in fewer racks than the cluster
// has. Availability comes first: a rack that is down or draining blocks no topic and no drain.
func (ns *Set) WarnUnderSpread(assignments [][]domain.NodeID, subject ...any) {
	count := 0
	ns.meta.View(func(img *meta.Image) {
		of, racks := img.RackIndexes()
		for _, replicas := range assignments {
			if meta.CountRacks(of, replicas) < min(len(replicas), racks) {
				count++
			}
		}
	})
	if count > 0 {
		ns.o.Logger.Warn("partitions were placed in too few racks; run chronik cluster spread when every rack has an available node",
			append(subject, "partitions", count)...)
	}
}
