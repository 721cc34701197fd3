// Package staterecord encodes the records of the internal topic that stores the delivery state
// of queues, and replays them. It is pure, and is shared by nodes and backups.
// server/queue/FORMAT.md gives the layout.
package staterecord

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/record"
)

// Topic is the name of the internal topic. Its records do not have Kafka's format.
const Topic = "__share_group_state"

// ErrCorrupt means that a record is damaged, or was written by a newer release.
var ErrCorrupt = errors.New("unreadable queue state")

// The first byte of a record's key. A new layout gets a new kind.
const (
	kindHead = 1
	kindPage = 2
)

// KeyLen is the length of an encoded Key.
const KeyLen = 16 + 16 + 4 + 4

// Key names the state of one queue and partition.
type Key struct {
	Queue, Topic [16]byte
	Partition    int32
	Generation   uint32
}

// Append appends the encoded key to b.
func (k Key) Append(b []byte) []byte {
	b = append(append(b, k.Queue[:]...), k.Topic[:]...)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, uint32(k.Partition)), k.Generation)
}

// companion returns the key under which the pages with negative numbers are stored. No topic has its id, so
// release 0.3.0, which cannot load those pages, omits them from backups and deletes them as obsolete.
// The function is its own inverse.
func (k Key) companion() Key {
	for i := range k.Topic {
		k.Topic[i] = ^k.Topic[i]
	}
	return k
}

// ReadKey reverses Key.Append.
func ReadKey(r *binread.Reader) (k Key) {
	r.Fill(k.Queue[:])
	r.Fill(k.Topic[:])
	k.Partition, k.Generation = r.Int32(), uint32(r.Int32())
	return k
}

// Head identifies the owner of a state and its latest write.
type Head struct {
	LeaderEpoch int32 // of the queue's partition
	Session     uint32
	Sequence    uint64 // within the session; 0 before its first write
}

// Append appends the encoded head to b.
func (h Head) Append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(uint32(h.LeaderEpoch)))
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(h.Session)), h.Sequence)
}

// ReadHead reverses Head.Append.
func ReadHead(r *binread.Reader) Head {
	return Head{LeaderEpoch: int32(r.UvarintMax(math.MaxInt32)), Session: uint32(r.UvarintMax(math.MaxUint32)), Sequence: r.Uvarint()}
}

// AddHead adds the record of a state's head to a batch. A nil head deletes the state.
func AddHead(b *record.Builder, now int64, k Key, h *Head) {
	var key [1 + KeyLen]byte
	var value []byte
	if h != nil {
		value = h.Append(make([]byte, 0, 3*binary.MaxVarintLen64))
	}
	b.Append(now, k.Append(append(key[:0], kindHead)), value, nil)
}

// AddPage adds the record of a page to a batch. Nil data deletes the page.
func AddPage(b *record.Builder, now int64, k Key, number int64, data []byte) {
	var key [1 + KeyLen + binary.MaxVarintLen64]byte
	if number < 0 {
		k = k.companion()
	}
	b.Append(now, binary.AppendVarint(k.Append(append(key[:0], kindPage)), number), data, nil)
}

// HideAdditions adds a record that makes release 0.3.0 forget the earlier pages of a state that have negative
// numbers, and that Replay ignores. That release rejects a backup in which it cannot load every state.
func HideAdditions(b *record.Builder, now int64, k Key) { AddHead(b, now, k.companion(), nil) }

// State is the stored state of one queue and partition. A page's data is never modified.
type State struct {
	Head  Head
	Pages map[int64][]byte
}

// SetPage stores a copy of data, or deletes the page if data is nil.
func (s *State) SetPage(number int64, data []byte) {
	if data == nil {
		delete(s.Pages, number)
	} else {
		s.Pages[number] = slices.Clone(data)
	}
}

// Numbers returns the numbers of the pages in order.
func (s *State) Numbers() []int64 { return slices.Sorted(maps.Keys(s.Pages)) }

// Intact reports whether the pages prove that none of their writes was lost.
func (s *State) Intact() bool {
	var pages []delivery.Page
	for _, number := range s.Numbers() {
		pages = append(pages, delivery.Page{Number: number, Data: s.Pages[number]})
	}
	return delivery.Intact(pages)
}

// Truncate forgets the records from an offset on, so that new records with those offsets are
// delivered. It fails if a page cannot be decoded.
func (s *State) Truncate(end int64) error {
	pages, err := delivery.Truncate(s.Pages, end)
	if err == nil {
		s.Pages = pages
	}
	return err
}

// Table holds the states of one partition of Topic.
type Table map[Key]*State

// Ensure returns the state of a key, which it adds if necessary.
func (t Table) Ensure(k Key) *State {
	if t[k] == nil {
		t[k] = &State{Pages: map[int64][]byte{}}
	}
	return t[k]
}

// Replay applies the remaining records of a batch.
func (t Table) Replay(r *record.Reader) error {
	for rec := (record.Record{}); r.Next(&rec); {
		if err := t.apply(rec.Key, rec.Value); err != nil {
			return fmt.Errorf("record at offset %d: %w", rec.Offset, err)
		}
	}
	return r.Err()
}

func (t Table) apply(key, value []byte) error {
	r := binread.New(key)
	kind, k := r.Byte(), ReadKey(&r)
	var number int64
	if kind == kindPage {
		if number = r.Varint(); number < 0 {
			k = k.companion()
		}
	} else if kind != kindHead {
		r.Fail("unknown kind of record; a newer release may have written it")
	}
	if err := r.End(ErrCorrupt); err != nil {
		return err
	}
	switch {
	case value == nil && t[k] == nil: // compaction has removed what it deletes
	case kind == kindPage:
		t.Ensure(k).SetPage(number, value)
	case value == nil:
		delete(t, k)
	default:
		r = binread.New(value)
		t.Ensure(k).Head = ReadHead(&r)
		return r.End(ErrCorrupt)
	}
	return nil
}

// HasExtendedPages reports whether batches of Topic have a page that release 0.4.0 cannot load. It stops at a malformed batch.
func HasExtendedPages(batches []byte) bool {
	var reader record.Reader
	for len(batches) > 0 {
		batch, rest, err := record.Split(batches)
		if err == nil {
			_, err = reader.Reset(batch, 0)
		}
		if err != nil {
			return false
		}
		for rec := (record.Record{}); reader.Next(&rec); {
			key := binread.New(rec.Key)
			kind, _ := key.Byte(), ReadKey(&key)
			if kind == kindPage && (delivery.Page{Number: key.Varint(), Data: rec.Value}).Extended() {
				return true
			}
		}
		batches = rest
	}
	return false
}
