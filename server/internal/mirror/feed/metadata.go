package feed

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// renewalSlack covers the clocks of different nodes, which set the expiry times of producer names.
const renewalSlack = 5 * 60_000

// Cursor says what a standby has of the metadata. The zero value asks for all of it.
type Cursor struct {
	Index uint64 `json:"index"`
	// Mark is the version of an entry that the source rewrites when it sends changes. A restore of its disks lowers that
	// for good, whereas Index soon passes its old value.
	Mark   uint64            `json:"mark"`
	Topics uint64            `json:"topics"` // a hash
	Keys   map[string]uint64 `json:"keys"`   // a hash for each space
	Secret uint64            `json:"secret"` // a hash
	// Producers is a hash, NextProducer the first id that was free, and Expires the latest expiry time of a name.
	Producers    uint64 `json:"producers"`
	NextProducer int64  `json:"next_producer"`
	Expires      int64  `json:"expires"`
}

// Metadata is what has changed since a Cursor.
type Metadata struct {
	Next      Cursor            `json:"next"`
	Secret    []byte            `json:"secret"` // nil if the cursor has it
	Configs   map[string]string `json:"configs"`
	Topics    map[string]Topic  `json:"topics"` // all of them, or nil
	Spaces    map[string]Space  `json:"spaces"`
	Producers []meta.Producer   `json:"producers"`
}

// Topic is what a standby copies of a topic, besides its records.
type Topic struct {
	ID           uuid.UUID         `json:"id"`
	Partitions   int32             `json:"partitions"`
	Born         int32             `json:"born"`
	Replication  int16             `json:"replication,omitempty"` // 0 for the default
	Configs      map[string]string `json:"configs,omitempty"`
	WasCompacted bool              `json:"was_compacted,omitempty"`
	Erases       bool              `json:"erases,omitempty"`
}

// Space has the changed entries of a space. Keys lists all that exist, unless those are the same as before.
type Space struct {
	Changed map[string][]byte `json:"changed"`
	Keys    []string          `json:"keys"`
}

// Apply returns a changed copy of a space's entries.
func (s Space) Apply(old map[string][]byte) map[string][]byte {
	next := make(map[string][]byte, len(old))
	if s.Keys == nil {
		maps.Copy(next, old)
	}
	for _, key := range s.Keys {
		next[key] = old[key]
	}
	maps.Copy(next, s.Changed)
	return next
}

func hash(b []byte) uint64 {
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}

// mark follows a response with changes. It must not hide that the mark has fallen.
func (s *Server) mark(ctx context.Context, since *Cursor, res *Response) {
	if m := res.Metadata; since.Mark <= res.Cluster.Mark && (m.Topics != nil || len(m.Spaces) > 0) {
		index, _ := s.Meta.Commit(ctx, &meta.SetEntry{Space: spaces.StandbyMark, Key: spaces.StandbyMark}) // a full disk must not stop the copy
		res.Cluster.Mark = max(res.Cluster.Mark, index)
	}
	res.Metadata.Next.Mark = res.Cluster.Mark
}

// metadata may return changes after index too, which the next response repeats.
func (s *Server) metadata(since *Cursor, index uint64) *Metadata {
	m := &Metadata{Next: Cursor{Index: index, Keys: map[string]uint64{}}, Secret: s.Meta.Secret(), Spaces: map[string]Space{}}
	s.Meta.View(func(img *meta.Image) {
		m.Configs, m.Topics = maps.Clone(img.ClusterConfigs()), topicsOf(img)
		m.addProducers(img, since)
		for _, space := range slices.AppendSeq(slices.Collect(img.Spaces()), maps.Keys(since.Keys)) {
			if _, added := m.Next.Keys[space]; !added && spaces.Of(space).Copied() {
				m.addSpace(img, space, since)
			}
		}
	})
	encoded, _ := json.Marshal(m.Topics) // the type cannot fail
	m.Next.Topics = hash(encoded)
	if m.Next.Topics == since.Topics {
		m.Topics = nil
	}
	m.Next.Secret = hash(m.Secret)
	if m.Next.Secret == since.Secret {
		m.Secret = nil
	}
	return m
}

// auditedRead describes the credentials in a response, or returns "". The response decides, because a client can send any cursor.
func auditedRead(since *Cursor, m *Metadata) string {
	if since.Index == 0 {
		return "copy all metadata to a standby"
	}
	var kinds []string
	if len(m.Secret) > 0 {
		kinds = append(kinds, "the signing key")
	}
	for _, name := range slices.Sorted(maps.Keys(m.Spaces)) {
		for key, value := range m.Spaces[name].Changed {
			e, err := spaces.DecodeSecrets(name, key, value)
			if name == auth.UserSpace || name == auth.TokenSpace || e != nil && (err != nil || len(e.RemoveSecrets()) > 0) {
				kinds = append(kinds, name)
				break
			}
		}
	}
	if len(kinds) == 0 {
		return ""
	}
	return "copy credentials to a standby: " + strings.Join(kinds, ", ")
}

func topicsOf(img *meta.Image) map[string]Topic {
	list, _ := img.Topics("", "", 0)
	topics := make(map[string]Topic, len(list))
	for _, t := range list {
		if state, _ := img.TopicRestore(t.ID); t.Internal || state.Incomplete() {
			continue
		}
		topic := Topic{
			ID: uuid.UUID(t.ID), Partitions: int32(len(t.Partitions)), Born: t.Born,
			Configs: topicmeta.BackedUpConfigs(t.ID, t.Configs, topicmeta.OriginsForBackup(img, t.ID, t.Configs)),
		}
		_, topic.WasCompacted = img.Entry(spaces.Compacted, hex.EncodeToString(t.ID[:]))
		_, topic.Erases = img.Entry(spaces.KeyUses, topicmeta.ErasedEntry(t.ID))
		if t.RFExplicit {
			topic.Replication = int16(t.ReplicationFactor())
		}
		topics[t.Name] = topic
	}
	return topics
}

func (m *Metadata) addSpace(img *meta.Image, name string, since *Cursor) {
	space, sum := Space{Changed: map[string][]byte{}, Keys: []string{}}, uint64(0)
	for e := range img.EachEntry(name) {
		space.Keys, sum = append(space.Keys, e.Key), sum+hash([]byte(e.Key))
		if e.Version > since.Index {
			space.Changed[e.Key] = e.Value
		}
	}
	m.Next.Keys[name] = sum
	if sum == since.Keys[name] {
		space.Keys = nil
	}
	if len(space.Changed) > 0 || space.Keys != nil {
		m.Spaces[name] = space
	}
}

func (m *Metadata) addProducers(img *meta.Image, since *Cursor) {
	m.Next.NextProducer = img.NextProducer()
	for p := range img.EachProducer() {
		m.Next.Producers += uint64(p.ExpiresMs) * uint64(2*p.ID+1)
		m.Next.Expires = max(m.Next.Expires, p.ExpiresMs)
		if p.ID >= since.NextProducer || p.ExpiresMs > since.Expires-renewalSlack {
			m.Producers = append(m.Producers, p)
		}
	}
	if m.Next.Producers == since.Producers {
		m.Producers = nil
	}
}
