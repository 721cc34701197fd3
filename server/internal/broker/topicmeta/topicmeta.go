// Package topicmeta keeps the metadata entries that record a topic's past: its former partition
// counts and partitioners, whether it was ever compacted, and which release set its configs.
package topicmeta

import (
	"context"
	"encoding/hex"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// Store reads and writes the metadata entries about the past of topics.
type Store struct {
	o          *domain.Options
	meta       *metalog.Log
	originsDue chan struct{} // wakes RunOriginReview
}

// New returns a Store.
func New(o *domain.Options, log *metalog.Log) *Store {
	return &Store{o: o, meta: log, originsDue: make(chan struct{}, 1)}
}

// WasCompacted reports whether a topic's cleanup.policy has ever changed to or from compact.
func (m *Store) WasCompacted(id domain.TopicID) bool {
	_, found := m.meta.Entry(spaces.Compacted, hex.EncodeToString(id[:]))
	return found
}

// MarkCompacted sets WasCompacted. It must precede the change of the policy, so that no node sees the change without
// the entry. Marking both directions covers a node that reverts a change before it has seen it.
func (m *Store) MarkCompacted(ctx context.Context, id domain.TopicID) error {
	if m.WasCompacted(id) {
		return nil
	}
	_, err := m.meta.Propose(ctx, &meta.SetEntry{Space: spaces.Compacted, Key: hex.EncodeToString(id[:]), Value: []byte{1}})
	return err
}

// UnmarkCompacted removes the entry of a deleted topic. A failure only leaves a few bytes behind.
func (m *Store) UnmarkCompacted(ctx context.Context, t domain.Topic) {
	if !m.WasCompacted(t.ID) {
		return
	}
	if _, err := m.meta.Propose(ctx, &meta.SetEntry{Space: spaces.Compacted, Key: hex.EncodeToString(t.ID[:]), Delete: true}); err != nil {
		m.o.Logger.Warn("compaction mark of a deleted topic is left in the metadata", "topic", t.Name, "error", err)
	}
}

func valueIn(entries []domain.Entry, space, key string) []byte {
	for _, e := range entries {
		if e.Space == space && e.Key == key {
			return e.Value
		}
	}
	return nil
}
