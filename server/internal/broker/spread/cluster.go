package spread

import (
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
)

// Reasons why a node gets no replica.
const (
	Down     = "down"
	Draining = "draining"
	Full     = "full"
)

// Reasons why a partition stays as it is.
const (
	Moving          = "moving"
	Offline         = "offline"
	UnderReplicated = "under_replicated"
	NoRack          = "no_rack"
)

// Node is a registered node.
type Node struct {
	ID   meta.NodeID
	Rack string
	// Excluded is Down, Draining, Full, or empty for a node that can take replicas.
	Excluded string
}

// Partition is the state of a partition. Its slices are shared with the image and read-only.
type Partition struct {
	TopicID meta.ID
	Topic   string
	Number  int32
	// Of is the topic's partition count.
	Of int32
	// Replicas are the target if the partition is being moved.
	Replicas []meta.NodeID
	// Blocked is Moving, Offline, UnderReplicated, or empty for a partition that can be moved.
	Blocked string
}

// Cluster is the input of Plan. It stays valid after the image's lock is released.
type Cluster struct {
	Nodes      []Node      // by id
	Partitions []Partition // by topic and number
}

// Read copies what Plan needs from the image.
func Read(img *meta.Image) Cluster {
	_, count := img.Counts()
	c := Cluster{Nodes: Nodes(img), Partitions: make([]Partition, 0, count)}
	topics, _ := img.Topics("", "", 0)
	for _, t := range topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			c.Partitions = append(c.Partitions, Partition{
				TopicID: t.ID, Topic: t.Name, Number: int32(i), Of: int32(len(t.Partitions)),
				Replicas: p.Assigned(), Blocked: blocked(img, p),
			})
		}
	}
	return c
}

// Nodes lists the registered nodes by id. A plan is outdated once they differ from its input.
func Nodes(img *meta.Image) (nodes []Node) {
	for _, b := range img.Brokers() {
		rack, _ := img.Rack(b.ID)
		nodes = append(nodes, Node{ID: b.ID, Rack: rack, Excluded: excluded(img, b.ID)})
	}
	return nodes
}

func excluded(img *meta.Image, id meta.NodeID) string {
	b, ok := img.Broker(id)
	if !ok || !b.Live() {
		return Down
	}
	if _, full := img.Full(&b); full {
		return Full
	}
	if b.Draining {
		return Draining
	}
	return ""
}

// blocked says why a partition cannot be moved. A reassignment ends only when its whole target
// is in sync, so one that keeps a lagging replica might never end.
func blocked(img *meta.Image, p *meta.Partition) string {
	down := func(id meta.NodeID) bool { b, ok := img.Broker(id); return !ok || !b.Live() }
	switch {
	case p.Leader == 0:
		return Offline
	case len(p.Target) > 0:
		return Moving
	case len(p.ISR) < len(p.Replicas) || slices.ContainsFunc(p.Replicas, down):
		return UnderReplicated
	}
	return ""
}

// Valid reports whether a planned move can still start: its partition is healthy and
// unchanged, and the nodes that it adds can take replicas.
func Valid(img *meta.Image, m *Move) bool {
	t, ok := img.TopicByID(m.TopicID)
	if !ok {
		return false
	}
	p := &t.Partitions[m.Number]
	unavailable := func(id meta.NodeID) bool { return !slices.Contains(m.Replicas, id) && excluded(img, id) != "" }
	return blocked(img, p) == "" && slices.Equal(p.Replicas, m.Replicas) && !slices.ContainsFunc(m.To, unavailable)
}

// Active counts the reassignments that can make progress. One that waits for a leader, or for
// a node that is down or full, copies nothing and may never end.
func Active(img *meta.Image) (n int) {
	if img.Moving() == 0 {
		return 0
	}
	topics, _ := img.Topics("", "", 0)
	for _, t := range topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; len(p.Target) > 0 && !stalled(img, p) {
				n++
			}
		}
	}
	return n
}

func stalled(img *meta.Image, p *meta.Partition) bool {
	return p.Leader == 0 || slices.ContainsFunc(p.Target, func(id meta.NodeID) bool {
		why := excluded(img, id)
		return !slices.Contains(p.ISR, id) && (why == Down || why == Full)
	})
}
