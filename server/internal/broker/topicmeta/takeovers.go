package topicmeta

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// MaxTakeovers limits the promotions that a cluster remembers.
const MaxTakeovers = 32

// takeoverListKey sorts after the other keys, so a copy writes it last.
const takeoverListKey = "list"

// TakeoverSpace returns the value of a key in one cluster's spaces.Takeovers, or nil.
type TakeoverSpace func(key string) []byte

// TakeoversIn returns the space of an image, which must stay locked while that is used.
func TakeoversIn(img *meta.Image) TakeoverSpace {
	return func(key string) []byte {
		e, _ := img.Entry(spaces.Takeovers, key)
		return e.Value
	}
}

// Takeovers returns a topic's history in this cluster.
func (m *Store) Takeovers(id domain.TopicID) (h domain.Takeovers) {
	m.meta.View(func(img *meta.Image) {
		h = TakeoversIn(img).Of(id)
		if t, ok := img.TopicByID(id); ok && img.LastRewind() != 0 {
			foreign := h.Latest()
			if readonly.MirrorOf(img) != "" {
				foreign = math.MaxInt64
			}
			h.Rewinds = meta.ReadRewinds(id, int32(len(t.Partitions)), foreign, func(key string) []byte {
				e, _ := img.Entry(meta.RewindSpace, key)
				return e.Value
			})
		}
	})
	return h
}

// Of returns a topic's history, without its rewinds.
func (s TakeoverSpace) Of(topic domain.TopicID) (h domain.Takeovers) {
	ids := s.ids()
	h.Forgotten = ids[0]
	for _, id := range ids[1:] {
		epoch, _ := binary.Uvarint(s(strconv.FormatInt(id, 10)))
		h.List = append(h.List, domain.Takeover{ID: id, Epoch: int32(epoch), Ends: decodeNumbers(s(endsKey(id, topic)))})
	}
	return h
}

// ids begins with the last forgotten one.
func (s TakeoverSpace) ids() []int64 {
	if ids := decodeNumbers(s(takeoverListKey)); len(ids) > 0 {
		return ids
	}
	return []int64{0}
}

// AddTakeover returns the changes that record a promotion, unless it is recorded. They also remove the ends of deleted topics.
func AddTakeover(img *meta.Image, id int64, epoch int32, ends map[domain.TopicID][]int64) (changes []meta.EntryChange) {
	ids := TakeoversIn(img).ids()
	if slices.Contains(ids, id) {
		return nil
	}
	ids = append(ids[max(len(ids)-MaxTakeovers, 0):], id)
	for topic, offsets := range ends {
		changes = append(changes, meta.EntryChange{Key: endsKey(id, topic), Value: encodeNumbers(offsets...)})
	}
	changes = append(changes,
		meta.EntryChange{Key: strconv.FormatInt(id, 10), Value: encodeNumbers(int64(epoch))}, meta.EntryChange{Key: takeoverListKey, Value: encodeNumbers(ids...)})
	for e := range img.EachEntry(spaces.Takeovers) {
		number, rest, _ := strings.Cut(e.Key, "/")
		old, err := strconv.ParseInt(number, 10, 64)
		if topic, ok := OriginTopic(rest); err == nil && (ok && ends[topic] == nil || !slices.Contains(ids[1:], old)) {
			changes = append(changes, meta.EntryChange{Key: e.Key})
		}
	}
	return changes
}

func endsKey(id int64, topic domain.TopicID) string { return fmt.Sprintf("%d/%x", id, topic[:]) }

func encodeNumbers(numbers ...int64) (b []byte) {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

// decodeNumbers stops at a malformed number. A missing end counts as 0, so that a reader skips nothing.
func decodeNumbers(b []byte) (numbers []int64) {
	for n, size := binary.Uvarint(b); size > 0 && int64(n) >= 0; n, size = binary.Uvarint(b) {
		numbers, b = append(numbers, int64(n)), b[size:]
	}
	return numbers
}
