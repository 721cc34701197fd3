package queue

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/storage/record"
)

// ErasureOptions are what queues need to remove the data of erased keys.
type ErasureOptions struct {
	// Erase is server.Broker.EraseDigests.
	Erase func(ctx context.Context, topic string, p int32, keys []record.KeyDigest, purge bool) (int64, error)
	// Attempts removes a queue's webhook attempts for some offsets of a partition, and returns the offsets
	// that still have attempts, in order. Optional.
	Attempts func(ctx context.Context, queue ID, p Partition, remove []int64) ([]int64, error)
	// Holders returns the places that have yet to purge the markers of a topic.
	Holders func(context.Context, server.Topic, server.Erasure) ([]server.Holder, error)
}

// markerRequest asks a partition's leader for the offset below which it has a successor of each purgeKey that has any.
type markerRequest struct {
	Topic string
	Index int32
	Keys  []record.KeyDigest
}

// ErasureHolders implements api.ErasureHolders. A queue that cannot respond is a holder.
func (s *Service) ErasureHolders(ctx context.Context, t server.Topic, e server.Erasure) ([]server.Holder, error) {
	return s.erasureHolders(ctx, t, e, nil)
}

// erasureHolders follows an erasure to the topics that queues write to. It has come through the topics of path.
func (s *Service) erasureHolders(ctx context.Context, t server.Topic, e server.Erasure, path []string) (holders []server.Holder, _ error) {
	if slices.Contains(path, t.Name) { // A queue may read the results that it once kept.
		return nil, nil
	}
	if err := s.Sync(ctx); err != nil {
		return nil, err
	}
	var outputs []string
	var keys []record.KeyDigest
	for _, q := range s.List() {
		if !slices.Contains(q.Settings.Topics, t.Name) {
			continue
		}
		outputs = append(outputs, q.Settings.DeadLetterTopic)
		outputs = append(outputs, s.jobTopics(q)...)
		for _, i := range slices.Sorted(maps.Keys(e.Markers)) {
			id := Partition{q.Name, t.ID, i}
			keys = append(keys, purgeKey(q.ID, id, e.Markers[i]+1))
			response, err := s.sendJobs(ctx, q, &placedPartition{Partition: id, topic: t}, jobRequest{Erased: true})
			detail := "the queue has yet to remove its data about the key's jobs"
			if err != nil {
				detail += ": " + err.Error()
			} else if response.Failure != "" {
				detail += ": " + response.Failure
			}
			if err == nil && response.Count > e.Markers[i] {
				continue
			}
			if offsets, err := s.o.Cluster.Offsets(ctx, t.Name, i); err == nil && offsets.LogStart > e.Markers[i] {
				if q.CreatedAt.After(e.Time) {
					continue
				}
				detail += "; retention or a trim has removed the marker, so erase the key again if this lasts"
			}
			holders = append(holders, server.Holder{Kind: domain.HolderQueue, Name: q.Name, Partition: &i, Detail: detail})
		}
	}
	if len(holders) > 0 || len(outputs) == 0 {
		return holders, nil
	}
	if err := s.Sync(ctx); err != nil { // The queues may just have written a topic's first marker.
		return nil, err
	}
	for _, name := range purgedTopics(outputs...) {
		holders = append(holders, s.purgeHolders(ctx, name, keys, e, append(path, t.Name))...)
	}
	return holders, nil
}

// purgeHolders returns the places that have yet to complete the purges of a topic that followed an erasure.
func (s *Service) purgeHolders(ctx context.Context, name string, keys []record.KeyDigest, e server.Erasure, path []string) []server.Holder {
	t, err := s.o.Cluster.Topic(name)
	if err != nil || !s.o.Cluster.TopicLimits(t).Erases {
		return nil
	}
	e.Markers = map[int32]int64{}
	for i := int32(0); i < t.Partitions && err == nil; i++ {
		var response controlResponse
		response, err = s.sendToLeader(ctx, &placedPartition{Partition: Partition{TopicID: t.ID, Index: i}, topic: t}, &controlRequest{Marker: &markerRequest{name, i, keys}})
		if response.Marker > 0 {
			e.Markers[i] = response.Marker - 1
		}
	}
	var holders []server.Holder
	if err == nil && len(e.Markers) > 0 {
		holders, err = s.o.Erasure.Holders(ctx, t, e)
		if err == nil && len(holders) == 0 && !t.Internal { // Queues can read dead letters and results.
			holders, err = s.erasureHolders(ctx, t, e, path)
		}
	}
	if err != nil {
		holders = []server.Holder{{Kind: domain.HolderQueue, Detail: err.Error()}}
	}
	for i := range holders {
		holders[i].Detail = fmt.Sprintf("topic %s has data about the key's jobs: %s", name, holders[i].Detail)
	}
	return holders
}

func (l *Leader) findPurges(ctx context.Context, r *markerRequest) (end int64, _ error) {
	offsets, err := l.logs.Offsets(r.Topic, r.Index)
	wanted := slices.Clone(r.Keys)
	for from := offsets.LogStart; err == nil && from < offsets.HighWatermark && len(wanted) > 0; {
		var set *record.Erasures
		set, from, err = l.logs.Erasures(ctx, r.Topic, r.Index, from, offsets.HighWatermark)
		if err != nil {
			break
		}
		all := set.Keys()
		wanted = slices.DeleteFunc(wanted, func(key record.KeyDigest) bool {
			i := sort.Search(len(all), func(i int) bool { return bytes.Compare(all[i].Digest[:], key[:]) >= 0 })
			found := i < len(all) && bytes.HasPrefix(all[i].Digest[:], key[:purgePrefix])
			if found {
				end = max(end, all[i].Offset+1)
			}
			return found
		})
	}
	return end, err
}
