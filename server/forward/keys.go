package forward

import (
	"context"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// These methods are sent only after all nodes have agreed on format.KeyStreams.
var (
	readKey = Method[Read, Found]{
		41, ErrUnreachable,
		field[Read]{
			func(e *encoder, r Read) { readField.put(e, r); e.str(r.Key) },
			func(d *decoder) Read { r := readField.get(d); r.ByKey, r.Key = true, d.str(); return r },
		},
		foundField, serveRead, false,
	}
	// appendToKey has its own goroutine, unlike other appends, which must not wait for its lookup of the key.
	appendToKey = Method[partition.RecordAppend, partition.Appended]{
		42, partition.ErrOutcomeUnknown,
		field[partition.RecordAppend]{(*encoder).keyAppend, (*decoder).keyAppend},
		field[partition.Appended]{func(e *encoder, a partition.Appended) { e.appended(&a) }, (*decoder).appended},
		func(ctx context.Context, h *Handler, id plog.ID, r partition.RecordAppend) (partition.Appended, error) {
			pending, err := h.Local.BeginRecord(ctx, id, r)
			if err != nil {
				return partition.Appended{}, err
			}
			return pending.Wait(ctx)
		}, false,
	}
)

func (e *encoder) keyAppend(r partition.RecordAppend) {
	c := &r.Cond.Key
	if r.Stream {
		e.i64(int64(c.Check) + streamFlag)
	} else {
		e.i64(int64(c.Check))
	}
	e.i64(c.Offset)
	e.i64(int64(c.Layout.Partitions))
	e.str(string(c.Layout.Partitioner))
	e.i64(int64(len(r.Next)))
	for _, n := range r.Next {
		e.bytes(n.Value)
		e.headers(n.Headers)
		e.i64(n.Timestamp)
	}
	e.record(&r)
}

// keyAppend aliases the message.
func (d *decoder) keyAppend() partition.RecordAppend {
	check := d.VarintIn(0, 2*streamFlag-1)
	c := partition.KeyCondition{Check: partition.KeyCheck(check % streamFlag), Offset: d.Varint()}
	if c.Check == partition.KeyAny || c.Check == partition.KeyExpiredAt || c.Check > partition.KeyDecidedAt {
		d.Fail("bad key condition")
	}
	c.Layout.Partitions, c.Layout.Partitioner = int32(d.Varint()), record.Partitioner(d.str())
	var next []partition.NextRecord
	for n := d.count(); n > 0 && !d.Failed(); n-- {
		next = append(next, partition.NextRecord{Value: d.bytes(), Headers: d.headers(), Timestamp: d.Varint()})
	}
	r := d.record()
	r.Cond.Key, r.Next, r.Stream = c, next, check >= streamFlag
	return r
}
