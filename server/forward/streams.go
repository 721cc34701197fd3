package forward

import (
	"context"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// Streams is the optional part of Local for keys that are erased, closed or expire.
type Streams interface {
	KeyStream(ctx context.Context, id plog.ID, key []byte, from int64) (partition.KeyStream, error)
	Erase(ctx context.Context, id plog.ID, e Erasure) (offset int64, err error)
	ErasedTo(id plog.ID) (int64, error)
}

// Erasure is a request for a marker. Unless Always is set, a log that has never had the keys gets none.
type Erasure struct {
	Keys          []record.KeyDigest
	Purge, Always bool
}

// methodStreamRecord is methodRecord with RecordAppend.Stream.
const methodStreamRecord peer.Method = 85

// streamFlag adds RecordAppend.Stream to the KeyCheck of appendToKey.
const streamFlag = 32

// These methods, and appends with RecordAppend.Stream, are sent only after all nodes have agreed on format.Erasures.
var (
	// KeyStream takes one key.
	KeyStream = Method[Keys, partition.KeyStream]{
		45, ErrUnreachable, keysField,
		field[partition.KeyStream]{
			func(e *encoder, s partition.KeyStream) {
				e.i64(s.Start)
				e.i64(s.ErasedAt)
				e.i64(s.Last)
				e.bool(s.Closed)
				e.bool(s.Expires)
				e.i64(s.HighWatermark)
			},
			func(d *decoder) partition.KeyStream {
				return partition.KeyStream{
					Start: d.Varint(), ErasedAt: d.Varint(), Last: d.Varint(), Closed: d.Bool(), Expires: d.Bool(), HighWatermark: d.Varint(),
				}
			},
		},
		onLocal(func(ctx context.Context, s Streams, id plog.ID, k Keys) (partition.KeyStream, error) {
			if len(k.Keys) != 1 {
				return partition.KeyStream{}, ErrMalformed
			}
			return s.KeyStream(ctx, id, k.Keys[0], k.From)
		}), false,
	}
	Erase = Method[Erasure, int64]{
		46, partition.ErrOutcomeUnknown, field[Erasure]{(*encoder).erasure, (*decoder).erasure}, number,
		onLocal(func(ctx context.Context, s Streams, id plog.ID, e Erasure) (int64, error) { return s.Erase(ctx, id, e) }), true,
	}
	// ErasedTo is for any replica.
	ErasedTo = Method[struct{}, int64]{
		47, ErrUnreachable, nothing, number,
		onLocal(func(_ context.Context, s Streams, id plog.ID, _ struct{}) (int64, error) { return s.ErasedTo(id) }), false,
	}
)

func (e *encoder) erasure(q Erasure) {
	e.bool(q.Purge)
	e.bool(q.Always)
	e.i64(int64(len(q.Keys)))
	for _, d := range q.Keys {
		e.b = append(e.b, d[:]...)
	}
}

func (d *decoder) erasure() Erasure {
	q := Erasure{Purge: d.Bool(), Always: d.Bool()}
	for n := d.count(); n > 0 && !d.Failed(); n-- {
		var digest record.KeyDigest
		d.Fill(digest[:])
		q.Keys = append(q.Keys, digest)
	}
	return q
}
