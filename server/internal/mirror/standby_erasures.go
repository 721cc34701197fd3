package mirror

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
)

// A standby gets erasure markers with the records, and purges by itself. It reports to its source how far all
// its replicas have done so, and the source stores that, so it can also name a standby that is offline.

// maxReportBytes keeps a report within the size of a request. Further topics follow in the next rounds.
const maxReportBytes = 40 << 10

// ErasureHolders implements api.ErasureHolders.
func (s *Service) ErasureHolders(_ context.Context, t server.Topic, e server.Erasure) (holders []server.Holder, _ error) {
	for _, name := range s.asideTopics()[t.Name] {
		holders = append(holders, server.Holder{
			Kind: domain.HolderStandby, Name: name, Detail: "this topic has records that a promotion or a failback has set aside; delete it",
		})
	}
	if s.meta.ReadOnly().Standby.Mirror != "" || t.Name == domain.WebhookHistoryTopic { // No other cluster copies these.
		return holders, nil
	}
	for _, id := range s.feed.Standbys() {
		if !s.feed.HasPurged(id, t, e) {
			holders = append(holders, server.Holder{Kind: domain.HolderStandby, Name: id, Detail: "this cluster has not reported that it has " +
				"purged its files and its object store, for which it must be an upgraded, running standby without uncopied.* topics; " +
				"if it no longer exists, run chronik cluster forget-standby " + id})
		}
	}
	return holders, nil
}

// ForgetStandby removes a cluster from the progress of erasures, until it copies this cluster again.
func (s *Service) ForgetStandby(ctx context.Context, cluster string) error {
	if err := s.meta.RequireFormat(ctx, format.Erasures, errorf(server.ErrNodeState, "standbys are not tracked yet")); err != nil {
		return err
	}
	return s.feed.Forget(ctx, cluster)
}

// asideTopics returns the names of the topics with set-aside records, by their original.
func (s *Service) asideTopics() map[string][]string {
	topics := map[string][]string{}
	for _, e := range s.replicas.Cache().All() {
		if parts := strings.SplitN(e.Topic.Name, ".", 4); len(parts) == 4 && parts[0] == "uncopied" {
			topics[parts[3]] = append(topics[parts[3]], e.Topic.Name)
		}
	}
	return topics
}

func (s *Service) erasingTopics() []*hosted.TopicEntry {
	return slices.DeleteFunc(slices.Clone(s.replicas.Cache().All()), func(e *hosted.TopicEntry) bool { return !e.Limits.Erases })
}

// localPurged returns Replica.ErasedTo by feed.TopicKey and partition, or 0 where this node has no replica.
func (s *Service) localPurged() map[string][]int64 {
	purged := map[string][]int64{}
	for _, e := range s.erasingTopics() {
		offsets := make([]int64, len(e.Partitions))
		for i, p := range e.Partitions {
			if r := p.Replica(); r != nil {
				offsets[i] = r.ErasedTo()
			}
		}
		purged[feed.TopicKey(e.Topic)] = offsets
	}
	return purged
}

// report returns what has changed since the source last confirmed a report.
func (s *standby) report(ctx context.Context) *feed.Report {
	r := &feed.Report{Cluster: s.o.Broker.Cluster().ClusterID, Purged: map[string][]int64{}}
	m, err := s.mirror()
	if err != nil || m.Standby.Adopting || time.Since(s.reportedAt) < s.o.Interval/2 {
		return r
	}
	s.reportedAt = time.Now()
	topics := s.erasingTopics()
	if len(topics) == 0 {
		return r
	}
	byNode, aside, size := s.gatherPurged(ctx), s.asideTopics(), 0
	for _, e := range topics {
		key, offsets := feed.TopicKey(e.Topic), make([]int64, len(e.Partitions))
		for i, p := range e.Partitions {
			offsets[i] = math.MaxInt64
			for _, node := range p.State().Replicas {
				if there := byNode[node][key]; i < len(there) {
					offsets[i] = min(offsets[i], there[i])
				} else {
					offsets[i] = 0
				}
			}
			switch name := (source.Partition{Topic: e.Topic.Name, Number: p.Number}); {
			case !e.Topic.Internal:
				offsets[i] = min(offsets[i], s.o.StoreErasedTo(domain.LogID(e.Topic.ID, p.Number)))
			case offsets[i] > s.stateMarkers[name]:
				offsets[i] = s.positions[name].Erased // The copy of an internal log has its own offsets.
			default:
				offsets[i] = 0
			}
			if known := s.reported[key]; i < len(known) && offsets[i] == 0 { // A node that is down has not got the records back.
				offsets[i] = known[i]
			}
		}
		if size < maxReportBytes && aside[e.Topic.Name] == nil && !slices.Equal(offsets, s.reported[key]) {
			r.Purged[key], size = offsets, size+len(key)+16*len(offsets)
		}
	}
	return r
}

func (s *standby) noteReported(r *feed.Report, res *feed.Response) {
	if res.Reported {
		maps.Copy(s.reported, r.Purged)
	} else {
		clear(s.reported)
	}
}

// gatherPurged omits the nodes that do not respond.
func (s *Service) gatherPurged(ctx context.Context) map[server.NodeID]map[string][]int64 {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	byNode, nodes := map[server.NodeID]map[string][]int64{}, slices.DeleteFunc(s.meta.Registered(), s.meta.Fenced)
	var mu sync.Mutex
	_ = forEach(len(nodes), func(i int) error {
		res, _ := s.call(ctx, nodes[i], request{Purged: true})
		mu.Lock()
		defer mu.Unlock()
		byNode[nodes[i]] = res.Purged
		return nil
	})
	return byNode
}
