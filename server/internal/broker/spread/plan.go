// Package spread plans the reassignments with which "chronik cluster spread" evens out replicas and leaders across
// racks and nodes. It is pure, so equal clusters give equal plans.
//
// A plan has three phases, and none undoes an earlier one:
//
//  1. Racks: a replica leaves a rack that has at least two more of its partition than another.
//  2. Replicas: a replica moves to a node that has at least two fewer, unless that would make
//     its partition's racks less even.
//  3. Leaders: replicas are reordered until the preferred leaders are as even as possible.
//
// Each phase runs until it finds no improvement, so planning again after all moves yields
// none. A move keeps the number of replicas, and only partitions whose replicas are all in
// sync are moved, so no move lowers the number of in-sync replicas.
package spread

import (
	"cmp"
	"hash/fnv"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
)

// Reasons for a move, by phase.
const (
	Racks    = "racks"
	Replicas = "replicas"
	Leaders  = "leaders"
)

// Move reassigns a partition from its Replicas to To.
type Move struct {
	*Partition
	To     []meta.NodeID
	Reason string
}

// Skip is a partition that is blocked, or that remains in too few racks.
type Skip struct {
	*Partition
	Reason string
}

// Share counts a node's replicas and the partitions whose preferred leader it is.
type Share struct{ Replicas, Leaders int }

// Result is a plan.
type Result struct {
	Moves   []Move // by phase
	Skipped []Skip // in the order of Cluster.Partitions
	// Before and After are in the order of Cluster.Nodes.
	Before, After []Share
}

// node is a Node with its share in the plan so far.
type node struct {
	Node
	Share
	index int // in Cluster.Nodes
	rack  int // equal for the nodes of one rack
}

// placement is a partition with its replicas in the plan so far.
type placement struct {
	*Partition
	on       []*node
	repaired bool // by the first phase
	position uint64
}

type planner struct {
	nodes     []*node
	available []*node // those that are not excluded
	racks     int
	all       []placement
	movable   []*placement // by position
}

// Plan decides which partitions move where.
func Plan(c Cluster) Result {
	pl := newPlanner(c)
	r := Result{Before: pl.shares()}
	for _, p := range pl.movable {
		pl.repairRacks(p)
	}
	for pl.balanceReplicas() {
	}
	pl.balanceLeaders()
	r.After, r.Moves, r.Skipped = pl.shares(), pl.moves(), pl.skipped()
	return r
}

func newPlanner(c Cluster) *planner {
	pl := &planner{all: make([]placement, len(c.Partitions))}
	byID := map[meta.NodeID]*node{}
	for i, from := range c.Nodes {
		n := &node{Node: from, index: i, rack: i}
		if first := slices.IndexFunc(c.Nodes[:i], func(o Node) bool { return o.Rack == n.Rack }); first >= 0 && n.Rack != "" {
			n.rack = first
		} else {
			pl.racks++
		}
		pl.nodes, byID[n.ID] = append(pl.nodes, n), n
		if n.Excluded == "" {
			pl.available = append(pl.available, n)
		}
	}
	for i := range c.Partitions {
		p := &pl.all[i]
		p.Partition, p.position = &c.Partitions[i], position(&c.Partitions[i])
		for rank, id := range p.Replicas {
			n := byID[id] // the metadata keeps a node registered while it has replicas
			p.on = append(p.on, n)
			n.Replicas++
			if rank == 0 {
				n.Leaders++
			}
		}
		if p.Blocked == "" {
			pl.movable = append(pl.movable, p)
		}
	}
	slices.SortStableFunc(pl.movable, func(a, b *placement) int { return cmp.Compare(a.position, b.position) })
	return pl
}

// position interleaves the topics in proportion to their partition counts. A new node then
// gets its share of every topic, not all of the first few, which may be idle.
func position(p *Partition) uint64 {
	h := fnv.New32a()
	_, _ = h.Write(p.TopicID[:]) // never fails
	return (uint64(p.Number)<<32 | uint64(h.Sum32())) / uint64(p.Of)
}

func (pl *planner) shares() (list []Share) {
	for _, n := range pl.nodes {
		list = append(list, n.Share)
	}
	return list
}

func (pl *planner) moves() []Move {
	var racks, replicas, leaders []Move
	for _, p := range pl.movable {
		switch {
		case p.repaired:
			racks = append(racks, p.move(Racks))
		case p.copies():
			replicas = append(replicas, p.move(Replicas))
		case p.on[0].ID != p.Replicas[0]:
			leaders = append(leaders, p.move(Leaders))
		}
	}
	return slices.Concat(racks, replicas, leaders)
}

func (pl *planner) skipped() (list []Skip) {
	for i := range pl.all {
		switch p := &pl.all[i]; {
		case p.Blocked != "":
			list = append(list, Skip{p.Partition, p.Blocked})
		case p.racks() < min(len(p.on), pl.racks):
			list = append(list, Skip{p.Partition, NoRack})
		}
	}
	return list
}

func (p *placement) move(reason string) Move {
	m := Move{Partition: p.Partition, Reason: reason}
	for _, n := range p.on {
		m.To = append(m.To, n.ID)
	}
	return m
}

// adds reports whether the plan so far copies the partition to n, one of p.on.
func (p *placement) adds(n *node) bool { return !slices.Contains(p.Replicas, n.ID) }

// copies reports whether the plan so far copies the partition to any node.
func (p *placement) copies() bool { return slices.ContainsFunc(p.on, p.adds) }

// inRackOf counts the replicas in a node's rack.
func (p *placement) inRackOf(n *node) (count int) {
	for _, other := range p.on {
		if other.rack == n.rack {
			count++
		}
	}
	return count
}

func (p *placement) racks() (count int) {
	for i, n := range p.on {
		if !slices.ContainsFunc(p.on[:i], func(other *node) bool { return other.rack == n.rack }) {
			count++
		}
	}
	return count
}

// replace moves a replica to another node, which takes its rank.
func (p *placement) replace(from, to *node) {
	rank := slices.Index(p.on, from)
	p.on[rank] = to
	from.Replicas--
	to.Replicas++
	if rank == 0 {
		from.Leaders--
		to.Leaders++
	}
}
