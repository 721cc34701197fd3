package coordinator

import (
	"context"
	"slices"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/group"
)

// Read is a partition that a group reads, or has read.
type Read struct {
	group.TopicPartition
	Offset int64  // that the group has committed; negative: none
	Member string // who reads it; empty: nobody
}

// description completes a coordinator's response with this node's partition counts.
func (c *Coordinator) description(node server.NodeID, r *response) Description {
	d := Description{Metadata: r.Groups[0], Offsets: r.Offsets, Coordinator: node, Copied: r.Copied}
	d.partitions = sharedOut(d.Metadata)
	for i := range d.Offsets {
		d.partitions[d.Offsets[i].Topic] = 0
	}
	for _, topic := range r.Started {
		d.partitions[topic] = 0
	}
	c.countPartitions(d.partitions)
	return d
}

// countPartitions sets the value of each topic to its partition count.
func (c *Coordinator) countPartitions(topics map[string]int32) {
	for name := range topics {
		t, _ := c.o.Topics.Topic(name) // a deleted one has no partitions
		topics[name] = t.Partitions
	}
}

// Reads returns, in order, all partitions of the topics that a group has started in or that a member reads.
func (d *Description) Reads() []Read {
	list := make([]Read, 0, len(d.Offsets))
	at := make(map[group.TopicPartition]int, len(d.Offsets))
	for i := range d.Offsets {
		o := &d.Offsets[i]
		at[o.TopicPartition] = i
		list = append(list, Read{TopicPartition: o.TopicPartition, Offset: o.Offset})
	}
	for i := range d.Metadata.Members {
		m := &d.Metadata.Members[i]
		assigned, err := group.ParseAssignment(m.Assignment)
		if err != nil || !d.Metadata.Shared() {
			continue
		}
		for _, tp := range assigned {
			i, ok := at[tp]
			if !ok {
				i = len(list)
				at[tp] = i
				list = append(list, Read{TopicPartition: tp, Offset: -1})
			}
			list[i].Member = m.ID
		}
	}
	for topic, count := range d.partitions {
		for p := range count {
			tp := group.TopicPartition{Topic: topic, Partition: p}
			if _, listed := at[tp]; !listed {
				list = append(list, Read{TopicPartition: tp, Offset: -1})
			}
		}
	}
	slices.SortFunc(list, func(a, b Read) int { return a.Compare(b.TopicPartition) })
	return list
}

// Overview tells in few words how a group does.
type Overview struct {
	Group   string
	Members int
	Topics  []TopicReads // by name
}

// TopicReads are the partitions that a group reads of a topic, and what it has
// committed of each; negative: nothing.
type TopicReads struct {
	Topic      string
	Partitions []int32
	Offsets    []int64
}

// overview is a description in few words.
func (d *Description) overview() Overview {
	o := Overview{Group: d.Metadata.Group, Members: len(d.Metadata.Members)}
	for _, r := range d.Reads() {
		if n := len(o.Topics); n == 0 || o.Topics[n-1].Topic != r.Topic {
			o.Topics = append(o.Topics, TopicReads{Topic: r.Topic})
		}
		t := &o.Topics[len(o.Topics)-1]
		t.Partitions, t.Offsets = append(t.Partitions, r.Partition), append(t.Offsets, r.Offset)
	}
	return o
}

// overviews are those of the groups that this node coordinates.
func (c *Coordinator) overviews(ctx context.Context, ids []string) (list []Overview) {
	for _, id := range ids {
		if r, err := c.describe(ctx, id); err == nil { // else it has gone, or its coordinator has
			d := c.description(c.o.Node, &r)
			list = append(list, d.overview())
		}
	}
	return list
}

// Overviews returns the overviews of several groups, in no order. It does not retry, and
// omits groups whose coordinator does not respond or runs an older release.
func (f *Front) Overviews(ctx context.Context, ids []string) (list []Overview) {
	byNode := make(map[server.NodeID][]string)
	for _, id := range ids {
		if node, err := f.Coordinator.Find(ctx, id); err == nil {
			byNode[node] = append(byNode[node], id)
		}
	}
	for node, ids := range byNode {
		if r, err := f.router().Send(ctx, node, &request{Op: opOverviews, Groups: ids}, attemptTimeout); err == nil {
			list = append(list, r.Overviews...)
		}
	}
	return list
}
