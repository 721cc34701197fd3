package feed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// maxStandbys limits the clusters that a source remembers.
const maxStandbys = 100

// Unidentified names the standbys that have copied this cluster before any of them sent a Report.
const Unidentified = "unidentified"

// Report identifies a standby.
type Report struct {
	Cluster string `json:"cluster"`
	// Purged has, by TopicKey and partition, an offset below which all markers are purged. It omits unchanged topics.
	Purged map[string][]int64 `json:"purged,omitempty"`
}

// purged is the stored form of a topic in a Report.
type purged struct {
	Offsets []int64 `json:"offsets"`
	At      int64   `json:"at"` // in Unix milliseconds
}

// TopicKey names a topic in both clusters. Only internal topics have different ids there.
func TopicKey(t server.Topic) string {
	if t.Internal {
		return t.Name
	}
	return uuid.UUID(t.ID).String()
}

// Standbys returns the cluster ids of those that may have copies of this cluster's records.
func (s *Server) Standbys() (ids []string) {
	entries := s.Meta.Entries(spaces.Standbys)
	if _, copied := s.Meta.Entry(spaces.StandbyMark, spaces.StandbyMark); copied && len(entries) == 0 {
		return []string{Unidentified}
	}
	for _, e := range entries {
		if !strings.Contains(e.Key, "/") {
			ids = append(ids, e.Key)
		}
	}
	return ids
}

// Register stores a report. It writes nothing if the standby is known and reports no change.
func (s *Server) Register(ctx context.Context, r *Report) error {
	if !s.Meta.Allows(format.Erasures) || r.Cluster == "" || len(r.Cluster) > 64 || strings.Contains(r.Cluster, "/") {
		return errors.ErrUnsupported
	}
	var changes []meta.EntryChange
	if _, known := s.Meta.Entry(spaces.Standbys, r.Cluster); !known {
		if len(s.Standbys()) >= maxStandbys {
			return fmt.Errorf("this cluster has %d standbys; remove those that no longer exist with chronik cluster forget-standby", maxStandbys)
		}
		changes = append(changes, meta.EntryChange{Key: r.Cluster, Value: []byte("{}")})
	}
	if len(r.Purged) > 0 {
		exists := map[string]bool{}
		for _, e := range s.Cache.All() {
			key := TopicKey(e.Topic)
			exists[key] = true
			if offsets := r.Purged[key]; offsets != nil {
				value, _ := json.Marshal(purged{offsets, s.Now().UnixMilli()}) // Numbers cannot fail.
				changes = append(changes, meta.EntryChange{Key: r.Cluster + "/" + key, Value: value})
			}
		}
		for _, e := range s.Meta.Entries(spaces.Standbys) {
			if key, own := strings.CutPrefix(e.Key, r.Cluster+"/"); own && !exists[key] {
				changes = append(changes, meta.EntryChange{Key: e.Key})
			}
		}
	}
	return s.Meta.SetEntries(ctx, spaces.Standbys, changes)
}

// Forget removes a standby until its next report. The entry "/" keeps Unidentified from taking its place.
func (s *Server) Forget(ctx context.Context, cluster string) error {
	changes := []meta.EntryChange{{Key: "/", Value: []byte("{}")}}
	for _, e := range s.Meta.Entries(spaces.Standbys) {
		if id, _, _ := strings.Cut(e.Key, "/"); id == cluster {
			changes = append(changes, meta.EntryChange{Key: e.Key})
		}
	}
	return s.Meta.SetEntries(ctx, spaces.Standbys, changes)
}

// HasPurged ignores a report that is older than the erasure, because the log may have been truncated since. It
// allows for clocks that differ by a minute.
func (s *Server) HasPurged(cluster string, t server.Topic, e server.Erasure) bool {
	var stored purged
	entry, _ := s.Meta.Entry(spaces.Standbys, cluster+"/"+TopicKey(t))
	_ = json.Unmarshal(entry.Value, &stored) // Without an entry, nothing is purged.
	for p, marker := range e.Markers {
		if int(p) >= len(stored.Offsets) || stored.Offsets[p] <= marker || stored.At < e.Time.Add(-time.Minute).UnixMilli() {
			return false
		}
	}
	return true
}
