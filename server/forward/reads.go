package forward

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// The methods in this file are sent only after all nodes have agreed on format.CombinedReads.

// MaxListedReads limits the reads of a ReadList.
const MaxListedReads = 4096

// ReadList is reads of several partitions with the same leader. The leader runs them in order, and may stop early.
type ReadList struct {
	Reads     []ListedRead
	MaxBytes  int // no read starts after this much was read
	Isolation partition.Isolation
	ByKey     bool // as in Read
	Key       string
	// MaxKeys, unless 0, requests ListedBatches.Latest of each read that has at most this many keys with Prefix.
	MaxKeys int
	Prefix  []byte
}

// ListedRead is one read of a ReadList.
type ListedRead struct {
	ID       plog.ID
	Offset   int64
	MaxBytes int
}

// ListedBatches is the result of a ListedRead.
type ListedBatches struct {
	Known bool // false if the read has failed
	Found
	// Latest has the offsets of the records that are the current values of their keys, if HasLatest is set.
	// Found.Offsets are then from after that lookup, so they cover every record that has replaced a value.
	HasLatest bool
	Latest    []int64
}

// KeyBatch is where a key was last written, and the batch at that offset.
type KeyBatch struct {
	KeyAt
	Found // has no batches if the key has no value, or the read has failed
}

// CombinedReader is a Local that serves several steps of a read in one call.
type CombinedReader interface {
	// ReadList returns the results of the reads that it has run.
	ReadList(ctx context.Context, q ReadList) []ListedBatches
	KeyBatch(ctx context.Context, id plog.ID, key []byte) (KeyBatch, error)
}

// ReadList sends reads to their leader, and returns the results of the first ones.
func (c *Client) ReadList(ctx context.Context, q ReadList) ([]ListedBatches, error) {
	list, err := readList.There(ctx, c, plog.ID{}, q)
	if err == nil && len(list) > len(q.Reads) {
		return nil, fmt.Errorf("%w: %d results for %d reads", ErrUnreachable, len(list), len(q.Reads))
	}
	return list, err
}

var (
	readList = Method[ReadList, []ListedBatches]{
		43, ErrUnreachable,
		field[ReadList]{(*encoder).readList, (*decoder).readList},
		field[[]ListedBatches]{(*encoder).listedBatches, (*decoder).listedBatches},
		onLocal(func(ctx context.Context, r CombinedReader, _ plog.ID, q ReadList) ([]ListedBatches, error) {
			return r.ReadList(ctx, q), nil
		}), false,
	}
	// FindKeyBatch is KeyOffset followed by a read of the key's record.
	FindKeyBatch = Method[[]byte, KeyBatch]{
		44, ErrUnreachable, blob,
		field[KeyBatch]{
			func(e *encoder, k KeyBatch) { keyAtField.put(e, k.KeyAt); foundField.put(e, k.Found) },
			func(d *decoder) KeyBatch { return KeyBatch{keyAtField.get(d), foundField.get(d)} },
		},
		onLocal(func(ctx context.Context, r CombinedReader, id plog.ID, key []byte) (KeyBatch, error) {
			return r.KeyBatch(ctx, id, key)
		}), true,
	}
)

func (e *encoder) readList(q ReadList) {
	e.i64(int64(q.MaxBytes))
	e.i64(int64(q.Isolation))
	e.bool(q.ByKey)
	e.str(q.Key)
	e.i64(int64(q.MaxKeys))
	e.bytes(q.Prefix)
	e.i64(int64(len(q.Reads)))
	for _, r := range q.Reads {
		e.b = append(e.b, r.ID.Topic[:]...)
		for _, v := range []int64{int64(r.ID.Partition), r.Offset, int64(r.MaxBytes)} {
			e.i64(v)
		}
	}
}

func (d *decoder) readList() ReadList {
	q := ReadList{
		MaxBytes: int(d.Varint()), Isolation: partition.Isolation(d.Varint()), ByKey: d.Bool(), Key: d.str(),
		MaxKeys: int(d.Varint()), Prefix: d.bytes(),
	}
	for n := d.VarintIn(0, MaxListedReads); n > 0 && !d.Failed(); n-- {
		var r ListedRead
		d.Fill(r.ID.Topic[:])
		r.ID.Partition, r.Offset, r.MaxBytes = int32(d.Varint()), d.Varint(), int(d.Varint())
		q.Reads = append(q.Reads, r)
	}
	return q
}

func (e *encoder) listedBatches(list []ListedBatches) {
	e.i64(int64(len(list)))
	for i := range list {
		l := &list[i]
		e.bool(l.Known)
		foundField.put(e, l.Found)
		e.bool(l.HasLatest)
		e.i64(int64(len(l.Latest)))
		for _, offset := range l.Latest {
			e.i64(offset)
		}
	}
}

func (d *decoder) listedBatches() (list []ListedBatches) {
	for n := d.VarintIn(0, MaxListedReads); n > 0 && !d.Failed(); n-- {
		l := ListedBatches{Known: d.Bool(), Found: foundField.get(d), HasLatest: d.Bool()}
		for keys := d.count(); keys > 0 && !d.Failed(); keys-- {
			l.Latest = append(l.Latest, d.Varint())
		}
		list = append(list, l)
	}
	return list
}
