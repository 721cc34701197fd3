package repair

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	// maxReported limits the ranges in a node's report. Further ranges are listed as others are repaired.
	maxReported = 1000
	// reportInterval is how often a node without damage compares its report with the stored one.
	reportInterval = time.Minute
	// verifiedPrecision is how much a node's report may understate its progress in scrubbing.
	verifiedPrecision = time.Hour
	reportTimeout     = 2 * time.Second
)

// report is a node's entry in spaces.Damage.
type report struct {
	Verified time.Time       `json:"verified,omitzero"`
	Ranges   []reportedRange `json:"ranges,omitempty"`
	Unlisted int             `json:"unlisted,omitempty"`
}

type reportedRange struct {
	Topic     string `json:"topic"` // the id
	Partition int32  `json:"partition"`
	From      int64  `json:"from"`
	To        int64  `json:"to"`
	Markers   bool   `json:"markers,omitempty"`
}

// localDamage returns this node's damaged ranges, in a stable order.
func (s *Service) localDamage() (r report) {
	s.mu.Lock()
	ids := slices.SortedFunc(maps.Keys(s.damaged), func(a, b plog.ID) int { return cmp.Compare(a.String(), b.String()) })
	s.mu.Unlock()
	for _, id := range ids {
		log, ok := s.store.Log(id)
		if !ok {
			continue
		}
		list, _ := log.Damage()
		for _, d := range list {
			if len(r.Ranges) == maxReported {
				r.Unlisted++
			} else if d.To > max(d.From, log.StartOffset()) {
				r.Ranges = append(r.Ranges, reportedRange{hex.EncodeToString(id.Topic[:]), id.Partition, d.From, d.To, d.MayHaveMarkers()})
			}
		}
	}
	return r
}

func (s *Service) verified() time.Time {
	return s.o.Now().Add(-s.store.ScrubAge()).UTC().Truncate(time.Second)
}

// publish stores this node's report if it has changed. It returns true if that has succeeded and there is no damage.
func (s *Service) publish() (settled bool) {
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	r, key := s.localDamage(), strconv.Itoa(int(s.o.Node))
	var stored report
	entry, _ := s.meta.Entry(spaces.Damage, key)
	_ = json.Unmarshal(entry.Value, &stored) // without an entry, the report is empty
	r.Verified = s.verified()
	outdated := r.Verified.Sub(stored.Verified).Abs() > verifiedPrecision && s.o.Now().Sub(s.began) >= reportInterval
	changed := outdated || !slices.Equal(r.Ranges, stored.Ranges) || r.Unlisted != stored.Unlisted
	if changed && s.meta.Allows(format.Damage) {
		ctx, cancel := context.WithTimeout(s.ctx, reportTimeout)
		defer cancel()
		value, _ := json.Marshal(r) // never fails for this type
		if _, err := s.meta.Commit(ctx, &meta.SetEntry{Space: spaces.Damage, Key: key, Value: value}); err != nil {
			s.o.Logger.Debug("the node's damage was not reported yet", "error", err)
			return false
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.damaged) == 0
}

// Integrity returns what all nodes have reported, with the damage sorted by topic, partition, node and offset.
func (s *Service) Integrity() domain.Integrity {
	reports := map[domain.NodeID]report{}
	for _, e := range s.meta.Entries(spaces.Damage) {
		var r report
		if node, err := strconv.Atoi(e.Key); err == nil && json.Unmarshal(e.Value, &r) == nil {
			reports[domain.NodeID(node)] = r
		}
	}
	local := s.localDamage()
	local.Verified = s.verified()
	reports[s.o.Node] = local
	all := domain.Integrity{Verified: map[domain.NodeID]time.Time{}}
	for _, node := range s.meta.Registered() {
		r := reports[node]
		all.Damage, all.Unlisted, all.Verified[node] = append(all.Damage, s.describe(node, r)...), all.Unlisted+r.Unlisted, r.Verified
	}
	slices.SortFunc(all.Damage, func(a, b domain.Damage) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Node, b.Node), cmp.Compare(a.From, b.From))
	})
	return all
}

// LocalDamage returns the damaged ranges of this node.
func (s *Service) LocalDamage() []domain.Damage { return s.describe(s.o.Node, s.localDamage()) }

// describe omits the ranges of replicas that the node no longer has.
func (s *Service) describe(node domain.NodeID, r report) (list []domain.Damage) {
	for _, d := range r.Ranges {
		id, _ := topicmeta.ParseTopicID(d.Topic)
		e, p, err := s.replicas.Cache().PartitionByID(domain.LogID(id, d.Partition))
		if err == nil && slices.Contains(p.State().Replicas, node) {
			list = append(list, domain.Damage{Node: node, Topic: e.Topic.Name, Partition: d.Partition, From: d.From, To: d.To, MayHaveMarkers: d.Markers})
		}
	}
	return list
}
