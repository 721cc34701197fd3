package hosted

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/storage/plog"
)

// A restarted leader that waits for the logs of other replicas keeps its place in the
// metadata, because it is probably complete. It lists the partition in a metadata entry,
// so that every node reports it as offline and names the replicas that it waits for.

// maxWaiting keeps one entry small enough for a command. Further partitions are listed as others stop waiting.
const maxWaiting = 8192

// waitingPartition is valid only while the partition has that leader epoch.
type waitingPartition struct {
	Topic       []byte          `json:"t"`
	Partition   int32           `json:"p"`
	LeaderEpoch int32           `json:"e"`
	Nodes       []domain.NodeID `json:"n"`
}

// publishWaiting stores list as this node's entry, and reports whether the change was applied.
func (h *Replicas) publishWaiting(list []waitingPartition) bool {
	cmd := &meta.SetEntry{Space: spaces.Waiting, Key: strconv.Itoa(int(h.o.Node)), Delete: len(list) == 0}
	if len(list) > 0 {
		slices.SortFunc(list, func(x, y waitingPartition) int {
			return cmp.Or(bytes.Compare(x.Topic, y.Topic), cmp.Compare(x.Partition, y.Partition))
		})
		cmd.Value, _ = json.Marshal(list[:min(len(list), maxWaiting)]) // never fails for this type
	}
	if stored, _ := h.meta.Entry(cmd.Space, cmd.Key); bytes.Equal(stored.Value, cmd.Value) {
		return true
	}
	if err := h.propose("list the waiting partitions", cmd); err != nil {
		h.o.Logger.Debug("the waiting partitions were not listed yet", "error", err)
		return false
	}
	return true
}

// readWaiting caches the entries of all nodes.
func (h *Replicas) readWaiting() {
	entries := h.meta.Entries(spaces.Waiting)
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
	h.waiting.Store(&all)
}

// WaitingFor returns the replicas whose logs a partition's restarted leader must compare with
// its own before it serves. The partition is offline while there are any.
func (h *Replicas) WaitingFor(topic domain.TopicID, p int32, leaderEpoch int32) []domain.NodeID {
	if all := h.waiting.Load(); all != nil {
		if w := (*all)[domain.LogID(topic, p)]; w.LeaderEpoch == leaderEpoch {
			return w.Nodes
		}
	}
	return nil
}

// CountWaiting counts the partitions that are offline although the metadata names a leader.
func (h *Replicas) CountWaiting() (n int) {
	if all := h.waiting.Load(); all != nil {
		for id, w := range *all {
			if _, p, err := h.cache.PartitionByID(id); err == nil && p.State().LeaderEpoch == w.LeaderEpoch {
				n++
			}
		}
	}
	return n
}
