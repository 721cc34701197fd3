package continuous

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/storage/plog"
)

const erasedPrefix = "erased/"

// erased is the metadata entry with a partition's progress. The records of the markers below To have left Store.
type erased struct {
	Store string `json:"store"`
	To    int64  `json:"to"`
	Epoch int32  `json:"epoch"` // of the record before To, or -1
	// The markers in this range are an exception, because the log was trimmed before they were read. Their records
	// leave the store with all other trimmed records.
	UnreadFrom int64 `json:"unread_from,omitempty"`
	UnreadTo   int64 `json:"unread_to,omitempty"`
}

func (e erased) includes(marker int64) bool {
	return marker < e.To && (marker < e.UnreadFrom || marker >= e.UnreadTo)
}

// advance returns the progress after a pass has applied the markers in [from, to), and removed all batches below start.
func (e erased) advance(from, to, start int64) erased {
	if from > e.To && e.UnreadFrom >= e.UnreadTo {
		e.UnreadFrom = e.To
	}
	if from > e.To {
		e.UnreadTo = from
	}
	e.To, e.UnreadFrom = to, max(e.UnreadFrom, start)
	return e
}

func (s *Service) erasedEntry(id plog.ID) entry[erased] {
	return entry[erased]{s.meta, erasedPrefix + meta.RemoteKey(id.Topic, id.Partition)}
}

func (s *Service) erased(id plog.ID) erased {
	if e := s.erasedEntry(id).get(); e.To > 0 && e.Store == s.state().Store {
		return e
	}
	return erased{}
}

// erasedTo is fast for a topic without markers.
func (s *Service) erasedTo(id plog.ID) int64 {
	if t := s.replicas.Cache().TopicByID(id.Topic); t == nil || !t.Limits.Erases {
		return 0
	}
	return s.erasedEntry(id).get().To
}

func (c *scheduler) storeErased(ctx context.Context, id plog.ID, e erased) error {
	if err := c.confirm(ctx); err != nil {
		return err
	}
	e.Store = c.state().Store
	return c.erasedEntry(id).update(ctx, func(stored *erased) { *stored = e })
}

// forgetErased deletes the entries of deleted topics.
func (c *scheduler) forgetErased(ctx context.Context) error {
	var changes []meta.EntryChange
	c.meta.View(func(img *meta.Image) {
		for _, e := range img.Entries(spaces.ObjectStore) {
			key, found := strings.CutPrefix(e.Key, erasedPrefix)
			topic, _, _ := meta.ParseRemoteKey(key)
			if _, exists := img.TopicByID(topic); found && !exists {
				changes = append(changes, meta.EntryChange{Key: e.Key})
			}
		}
	})
	return c.meta.SetEntries(ctx, spaces.ObjectStore, changes)
}

// ErasedTo returns an offset below which the records of all of a partition's markers have left the store.
func (s *Service) ErasedTo(id plog.ID) int64 {
	switch e := s.erased(id); {
	case s.state().Store == "" || !s.expected():
		return math.MaxInt64
	case e.UnreadFrom < e.UnreadTo:
		return e.UnreadFrom
	default:
		return e.To
	}
}

// ErasureHolders implements api.ErasureHolders. It makes no request to the store.
func (s *Service) ErasureHolders(_ context.Context, t domain.Topic, e domain.Erasure) (holders []domain.Holder, _ error) {
	st, topic := s.state(), s.replicas.Cache().TopicByID(t.ID)
	if topic == nil {
		return nil, fmt.Errorf("%w: %q", domain.ErrUnknownTopic, t.Name)
	} else if st.Store == "" || !s.expected() {
		return nil, nil
	}
	for _, p := range slices.Sorted(maps.Keys(e.Markers)) {
		if s.erased(domain.LogID(t.ID, p)).includes(e.Markers[p]) {
			continue
		}
		h := domain.Holder{Kind: domain.HolderBackup, Partition: &p, Detail: "The objects are rewritten once the leader has removed the records " +
			"and no restore point from before the erasure is left. chronik storage status reports failures."}
		if topic.Values.Tiering.Enabled {
			h.Kind = domain.HolderTieredStorage
		}
		holders = append(holders, h)
	}
	if len(holders) == 0 || st.Newest == nil || st.Newest.Time.Before(t.CreatedAt) {
		return holders, nil
	}
	policy := s.policy()
	h := domain.Holder{Kind: domain.HolderRestorePoints, Detail: "Restore points from before the erasure keep the records until they expire."}
	// The next point must reach the retention. One sweep then deletes the earlier points, and the next notices that.
	until := e.Time.Add(policy.PointInterval + policy.Retention + 2*policy.sweepInterval() + topic.Values.EraseLag/passesPerLag)
	switch {
	case len(s.restores.Pinned()) > 0:
		h.Detail += " A point does not expire while a topic is restored from it."
	case policy.PointInterval == 0 && st.Newest.Time.Before(e.Time):
		h.Detail += " The newest point never expires, so create another with chronik storage backup."
	case policy.PointInterval == 0:
		h.Until = st.Newest.Time.Add(until.Sub(e.Time))
	case until.After(time.Now()):
		h.Until = until
	}
	return append(holders, h), nil
}
