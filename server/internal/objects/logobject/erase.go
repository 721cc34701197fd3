package logobject

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/storage/record"
)

// Erase returns an object without its erased records, and without the batches that end at or below start. The result
// has the same Link, so no chain changes. Its key is k if nothing was removed.
func Erase(dir string, k Key, content []byte, start int64, erased *record.Erasures) (Key, []byte, error) {
	return merge(dir, []Key{k}, [][]byte{content}, start, erased)
}

// Filter returns batches without their erased records, in parts that share the memory of unchanged batches.
func Filter(batches []byte, erased *record.Erasures) (parts [][]byte, changed bool, _ error) {
	for rest := batches; len(rest) > 0 && erased.Len() > 0; {
		batch, after, err := record.Split(rest)
		n := 0
		if err == nil {
			batch, n, err = erased.Filter(batch)
		}
		if err != nil {
			return nil, false, err
		} else if n > 0 {
			parts, batches = append(parts, batches[:len(batches)-len(rest)], batch), after
		}
		rest = after
	}
	return append(parts, batches), len(parts) > 0, nil
}

// ClipGap limits an empty batch with source gaps to the offsets [from, to), and updates its header. A replica joins
// the gaps of erased records, so such a batch can overlap batches that were copied earlier, or the end of a copy.
func ClipGap(batch []byte, h *record.Header, from, to int64) []byte {
	from, to = max(from, h.BaseOffset), min(to, h.NextOffset())
	if h.Count > 0 || !h.SourceGaps() || from >= to || from == h.BaseOffset && to == h.NextOffset() {
		return batch
	}
	batch = record.AppendLost(nil, from, to, h.LeaderEpoch)
	*h, _ = record.ParseHeader(batch)
	return batch
}

// HasStreams reports whether a batch erases keys, or closes or expires their streams. Release 0.5.0 would ignore that.
func HasStreams(batch []byte, h *record.Header) bool {
	_, erases, _ := record.ParseErasure(batch)
	return erases || h.Attributes&record.MarkStream != 0
}

// KeyListRoot is the directory of key lists. A key list tells which erasures an object is affected by.
const KeyListRoot = "keys/"

// KeyListName returns the name of the key list of an object, or of a Dir's key lists.
func KeyListName(object string) string { return KeyListRoot + strings.TrimPrefix(object, Root) }

// KeyList returns the key list of an object that was verified.
func KeyList(content []byte) (list []byte, err error) {
	t, err := ParseTrailer(content)
	var hashes []uint32
	var r record.Reader
	for rest := content[:t.BatchBytes]; len(rest) > 0 && err == nil; {
		var batch []byte
		batch, rest, err = record.Split(rest)
		if err == nil {
			_, err = r.Reset(batch, 0)
		}
		for rec := (record.Record{}); err == nil && r.Next(&rec); {
			hashes = append(hashes, record.HashKey(rec.Key))
		}
		if err == nil {
			err = r.Err()
		}
	}
	slices.Sort(hashes)
	for _, hash := range slices.Compact(hashes) {
		list = binary.BigEndian.AppendUint32(list, hash)
	}
	return binary.BigEndian.AppendUint32(list, Sum(1, list)), err
}

// Unaffected reports whether a key list is intact, and proves that the object with the key k has no erased record.
func Unaffected(k Key, list []byte, erased *record.Erasures) bool {
	end := len(list) - 4
	if end < 0 || end%4 != 0 || binary.BigEndian.Uint32(list[end:]) != Sum(1, list[:end]) {
		return false
	}
	list = list[:end]
	for _, key := range erased.Keys() {
		for len(list) > 0 && binary.BigEndian.Uint32(list) < key.Digest.Hash() {
			list = list[4:]
		}
		if len(list) > 0 && binary.BigEndian.Uint32(list) == key.Digest.Hash() && key.Offset > k.First {
			return false
		}
	}
	return true
}
