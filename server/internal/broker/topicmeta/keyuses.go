package topicmeta

import (
	"context"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// KeyUses is a set of the ways in which a topic's keys have been used. The values are stored.
type KeyUses uint8

const (
	// KeysRead is a read of one key's records.
	KeysRead KeyUses = 1 << iota
	// KeysLookedUp is a condition on a key.
	KeysLookedUp
	// KeysAddressed is a request for a key's value, which looks only in the key's current partition.
	KeysAddressed
	// KeysExpire is a record with an expiry time.
	KeysExpire
	// keysTracked means that no use is missing, as it may be after an upgrade, a restore or a promotion.
	keysTracked
	// KeysErased is an erasure marker.
	KeysErased
	// KeysEnd is a record that closes its key's stream, or makes it expire.
	KeysEnd
	// KeysListed is a listing of the keys, which reads the whole log.
	KeysListed
)

func keyUseEntry(id domain.TopicID, use KeyUses) string { return fmt.Sprintf("%x/%d", id[:], use) }

// ErasedEntry is the key of the entry that gives a topic KeysErased.
func ErasedEntry(id domain.TopicID) string { return keyUseEntry(id, KeysErased) }

// KeyUseTopic returns the topic of an entry in spaces.KeyUses.
func KeyUseTopic(key string) (id domain.TopicID, ok bool) {
	text, _, _ := strings.Cut(key, "/")
	b, err := hex.DecodeString(text)
	copy(id[:], b)
	return id, err == nil && len(b) == len(id)
}

// KeyUses returns what StoreKeyUse has stored.
func (m *Store) KeyUses(id domain.TopicID) KeyUses { return m.storedKeyUses(id) &^ keysTracked }

func (m *Store) storedKeyUses(id domain.TopicID) (uses KeyUses) {
	for use := KeysRead; use != 0; use <<= 1 {
		if _, found := m.meta.Entry(spaces.KeyUses, keyUseEntry(id, use)); found {
			uses |= use
		}
	}
	return uses
}

// Addressed reports whether a topic may have values that must stay in their key's partition.
func (m *Store) Addressed(id domain.TopicID) bool {
	return m.storedKeyUses(id)&(KeysAddressed|KeysExpire|keysTracked) != keysTracked
}

// TrackKeyUses notes that a topic is compacted for the first time. After a failure, it counts as Addressed.
func (m *Store) TrackKeyUses(ctx context.Context, id domain.TopicID) {
	if m.meta.AwaitAllowed(ctx, format.KeyStreams) {
		_ = m.StoreKeyUse(ctx, id, keysTracked)
	}
}

// StoreKeyUse stores one use. It does nothing until all nodes support that.
func (m *Store) StoreKeyUse(ctx context.Context, id domain.TopicID, use KeyUses) error {
	if !m.meta.Allows(format.KeyStreams) || m.KeyUses(id)&use != 0 {
		return nil
	}
	_, err := m.meta.Commit(ctx, &meta.SetEntry{Space: spaces.KeyUses, Key: keyUseEntry(id, use), Value: []byte{1}})
	if err != nil { // the outcome is that of the request's records
		m.o.Logger.Warn("the use of a topic's keys was not stored", "topic_id", hex.EncodeToString(id[:]), "error", err)
		return fmt.Errorf("%w: the first use of the topic's keys requires a controller", domain.ErrUnavailable)
	}
	return nil
}

// DeleteKeyUses removes the entries of a deleted topic. A failure only leaves a few bytes behind.
func (m *Store) DeleteKeyUses(ctx context.Context, t domain.Topic) {
	for uses := m.storedKeyUses(t.ID); uses != 0; uses &= uses - 1 {
		if _, err := m.meta.Propose(ctx, &meta.SetEntry{Space: spaces.KeyUses, Key: keyUseEntry(t.ID, uses&-uses), Delete: true}); err != nil {
			m.o.Logger.Warn("key uses of a deleted topic are left in the metadata", "topic", t.Name, "error", err)
			return
		}
	}
}
