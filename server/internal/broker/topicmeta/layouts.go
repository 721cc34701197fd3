package topicmeta

import (
	"context"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// maxLayouts limits a topic's list in spaces.Layouts. The oldest items are dropped.
const maxLayouts = 16

// UnknownLayout is the word for StoreLayout if another cluster has placed records. Older releases skip it.
const UnknownLayout = "0"

// Layouts are the partition counts and partitioners that a topic had before its present ones.
type Layouts struct {
	Counts       []int32
	Partitioners []record.Partitioner
	Unknown      bool // see UnknownLayout
}

// KeyPartitions appends to dst the distinct partitions that a record key mapped to under the
// former layouts. The last one is the current one, for the partitioner hash and n partitions.
func KeyPartitions(dst []int32, key []byte, former Layouts, hash record.Partitioner, n int32) []int32 {
	current := hash.Partition(key, n)
	add := func(hash record.Partitioner, count int32) {
		if p := hash.Partition(key, count); p != current && !slices.Contains(dst, p) {
			dst = append(dst, p)
		}
	}
	for _, old := range former.Partitioners {
		for _, count := range former.Counts {
			add(old, count)
		}
		add(old, n)
	}
	for _, count := range former.Counts {
		add(hash, count)
	}
	return append(dst, current)
}

// Complete returns l, or if StoreLayout may have dropped items, all layouts that are possible below n partitions.
func (l Layouts) Complete(n int32) Layouts {
	if len(l.Counts)+len(l.Partitioners) < maxLayouts-1 {
		return l
	}
	all := Layouts{Partitioners: []record.Partitioner{"murmur2", "crc32", "fnv1a"}}
	for count := l.Counts[0]; count < n; count++ {
		all.Counts = append(all.Counts, count)
	}
	return all
}

// FormerLayouts reads what StoreLayout has stored. The partition count that a topic was
// created with is always known.
func (m *Store) FormerLayouts(t *meta.Topic) (former Layouts) {
	n := int32(len(t.Partitions))
	grown := t.Born > 0 && t.Born < n
	if grown {
		former.Counts = append(former.Counts, t.Born)
	}
	e, _ := m.meta.Entry(spaces.Layouts, hex.EncodeToString(t.ID[:]))
	for word := range strings.SplitSeq(string(e.Value), ",") {
		switch count, err := strconv.ParseInt(word, 10, 32); {
		case word == UnknownLayout:
			former.Unknown = true
		case err != nil && word != "":
			former.Partitioners = append(former.Partitioners, record.Partitioner(word))
		case grown && t.Born < int32(count) && int32(count) < n:
			former.Counts = append(former.Counts, int32(count))
		}
	}
	return former
}

// StoreLayout stores a topic's partition count or partitioner, before it changes.
func (m *Store) StoreLayout(ctx context.Context, id domain.TopicID, word string) error {
	cmd := &meta.SetEntry{Space: spaces.Layouts, Key: hex.EncodeToString(id[:]), Check: true}
	var words []string
	if e, ok := m.meta.Entry(cmd.Space, cmd.Key); ok {
		words, cmd.IfVersion = strings.Split(string(e.Value), ","), e.Version
	}
	if slices.Contains(words, word) {
		return nil
	}
	words = append(words, word)
	cmd.Value = []byte(strings.Join(words[max(len(words)-maxLayouts, 0):], ","))
	_, err := m.meta.Propose(ctx, cmd)
	return err
}

// DeleteLayouts removes the former layouts of a deleted topic. A failure only leaves a few bytes behind.
func (m *Store) DeleteLayouts(ctx context.Context, t domain.Topic, former Layouts) {
	if len(former.Counts)+len(former.Partitioners) == 0 && !former.Unknown {
		return
	}
	if err := m.SetLayouts(ctx, t.ID, nil); err != nil {
		m.o.Logger.Warn("partition counts of a deleted topic are left in the metadata", "topic", t.Name, "error", err)
	}
}

// All combines the former and current partition counts and partitioners. It returns nil if
// the layout has never changed.
func (l Layouts) All(current partition.Layout) (list []partition.Layout) {
	if len(l.Counts)+len(l.Partitioners) == 0 {
		return nil
	}
	for _, hash := range append(slices.Clip(l.Partitioners), current.Partitioner) {
		for _, count := range append(slices.Clip(l.Counts), current.Partitions) {
			list = append(list, partition.Layout{Partitions: count, Partitioner: hash})
		}
	}
	return list
}

// BackedUpLayouts returns a topic's value in spaces.Layouts from the entries of a backup, or nil.
func BackedUpLayouts(id domain.TopicID, entries []domain.Entry) []byte {
	return valueIn(entries, spaces.Layouts, hex.EncodeToString(id[:]))
}

// SetLayouts stores the result of BackedUpLayouts. nil deletes it.
func (m *Store) SetLayouts(ctx context.Context, id domain.TopicID, value []byte) error {
	_, err := m.meta.Propose(ctx, &meta.SetEntry{Space: spaces.Layouts, Key: hex.EncodeToString(id[:]), Value: value, Delete: value == nil})
	return err
}
