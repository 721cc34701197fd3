package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/storage/plog"
)

// A restarted leader that waits for the logs of other replicas keeps its place in the
// metadata, because it is probably complete. It lists the partition in a metadata entry,
// so that every node reports it as offline and names the replicas that it waits for.

const (
	// waitingSpace has one entry per node, with a JSON list of waitingPartition.
	waitingSpace = "waiting"
	// maxWaiting limits one entry to fit in a command. Further partitions are listed when
	// earlier ones stop waiting.
	maxWaiting = 8192
)

// waitingPartition is valid only while the partition has that leader epoch.
type waitingPartition struct {
	Topic       []byte   `json:"t"`
	Partition   int32    `json:"p"`
	LeaderEpoch int32    `json:"e"`
	Nodes       []NodeID `json:"n"`
}

// publishWaiting makes list this node's entry, and reports whether that is applied.
func (b *Broker) publishWaiting(list []waitingPartition) bool {
	cmd := &meta.SetEntry{Space: waitingSpace, Key: strconv.Itoa(int(b.o.Node)), Delete: len(list) == 0}
	if len(list) > 0 {
		slices.SortFunc(list, func(x, y waitingPartition) int {
			return cmp.Or(bytes.Compare(x.Topic, y.Topic), cmp.Compare(x.Partition, y.Partition))
		})
		cmd.Value, _ = json.Marshal(list[:min(len(list), maxWaiting)]) // never fails for this type
	}
	var stored meta.Entry
	b.meta.View(func(img *meta.Image) { stored, _ = img.Entry(cmd.Space, cmd.Key) })
	if bytes.Equal(stored.Value, cmd.Value) {
		return true
	}
	ctx, cancel := context.WithTimeout(b.ctx, roleRequestTimeout)
	defer cancel()
	if err := b.proposeAndAwait(ctx, "list the waiting partitions", cmd); err != nil {
		b.o.Logger.Debug("the waiting partitions were not listed yet", "error", err)
		return false
	}
	return true
}

// readWaiting caches the entries of all nodes.
func (b *Broker) readWaiting() {
	var entries []meta.Entry
	b.meta.View(func(img *meta.Image) { entries = img.Entries(waitingSpace) })
	all := map[plog.ID]waitingPartition{}
	for _, e := range entries {
		var list []waitingPartition
		if json.Unmarshal(e.Value, &list) != nil {
			continue // written by a newer release
		}
		for _, w := range list {
			id := plog.ID{Partition: w.Partition}
			copy(id.Topic[:], w.Topic)
			if w.LeaderEpoch >= all[id].LeaderEpoch {
				all[id] = w
			}
		}
	}
	b.waiting.Store(&all)
}

// WaitingFor returns the replicas whose logs a partition's restarted leader must compare with
// its own before it serves. The partition is offline while there are any.
func (b *Broker) WaitingFor(topic TopicID, p int32, leaderEpoch int32) []NodeID {
	if all := b.waiting.Load(); all != nil {
		if w := (*all)[logID(topic, p)]; w.LeaderEpoch == leaderEpoch {
			return w.Nodes
		}
	}
	return nil
}

// countWaiting counts the partitions that are offline although the metadata names a leader.
func (b *Broker) countWaiting() (n int) {
	if all := b.waiting.Load(); all != nil {
		for id, w := range *all {
			if _, p, err := b.local.partition(id); err == nil && p.state.Load().LeaderEpoch == w.LeaderEpoch {
				n++
			}
		}
	}
	return n
}
