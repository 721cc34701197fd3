package topicmeta

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// Losses returns the ranges of a topic that were set aside.
func (m *Store) Losses(id domain.TopicID) domain.Losses {
	list, _ := m.losses(id)
	return list
}

func (m *Store) losses(id domain.TopicID) (list domain.Losses, version uint64) {
	e, found := m.meta.Entry(spaces.Losses, hex.EncodeToString(id[:]))
	if found && json.Unmarshal(e.Value, &list) != nil {
		m.o.Logger.Error("the list of a topic's lost records is unreadable", "topic_id", e.Key)
	}
	return list, e.Version
}

// AddLosses stores losses of a partition, and returns the index of that change.
func (m *Store) AddLosses(ctx context.Context, id domain.TopicID, p int32, logStart int64, added domain.Losses) (index uint64, err error) {
	err = m.meta.Update(ctx, func() error {
		list, version := m.losses(id)
		value, _ := json.Marshal(list.With(p, logStart, added...)) // never fails for this type
		index, err = m.meta.Commit(ctx, &meta.SetEntry{
			Space: spaces.Losses, Key: hex.EncodeToString(id[:]), Value: value, Check: true, IfVersion: version,
		})
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("record the loss: %w", err)
	}
	return index, nil
}

// DeleteLosses removes the entry of a deleted topic. A failure only leaves an unused entry.
func (m *Store) DeleteLosses(ctx context.Context, t domain.Topic) {
	if _, version := m.losses(t.ID); version == 0 {
		return
	}
	if _, err := m.meta.Propose(ctx, &meta.SetEntry{Space: spaces.Losses, Key: hex.EncodeToString(t.ID[:]), Delete: true}); err != nil {
		m.o.Logger.Warn("the list of a deleted topic's lost records was not removed", "topic", t.Name, "error", err)
	}
}

// ParseTopicID parses an id in hexadecimal, such as the key of an entry in spaces.Losses.
func ParseTopicID(key string) (id domain.TopicID, ok bool) {
	b, err := hex.DecodeString(key)
	copy(id[:], b)
	return id, err == nil && len(b) == len(id)
}
