package queue

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// The first byte of an exchange. It has a binary format because it carries every record. The other messages are JSON objects.
const (
	exchangeFormat = 1
	// extendedFormat adds the fields of format.JobLimits.
	extendedFormat = 2
	// controlsFormat also adds those of format.JobControls.
	controlsFormat = 3
)

// exchangeErrors returns the errors that an exchange can carry. Any other arrives as shard.ErrUnavailable.
func exchangeErrors() wireerr.Table {
	return wireerr.Table{
		1: ErrLockExpired, 2: ErrUnknownQueue, 3: ErrNotSubscribed, 4: server.ErrOutcomeUnknown, 5: server.ErrUnknownTopic,
		6: server.ErrNotLeader, 7: server.ErrNoLeader, 8: server.ErrShuttingDown, 9: server.ErrDiskFull, 10: server.ErrUnavailable,
		11: partition.ErrNotEnoughReplicas, 12: plog.ErrCorrupt, 13: shard.ErrLoading, 14: ErrBeyondRetention,
		15: server.ErrObjectStoreUnavailable, 16: ErrUnknownJob, 17: ErrJobState, 18: partition.ErrReadOnly,
	}
}

type wireWriter struct{ b []byte }

func (w *wireWriter) uint(v uint64)   { w.b = binary.AppendUvarint(w.b, v) }
func (w *wireWriter) int(v int64)     { w.b = binary.AppendVarint(w.b, v) }
func (w *wireWriter) count(n int)     { w.uint(uint64(n)) }
func (w *wireWriter) id(v [16]byte)   { w.b = append(w.b, v[:]...) }
func (w *wireWriter) string(s string) { w.count(len(s)); w.b = append(w.b, s...) }

func (w *wireWriter) bool(v bool) {
	if w.b = append(w.b, 0); v {
		w.b[len(w.b)-1] = 1
	}
}

// nullable distinguishes nil from empty, as records do.
func (w *wireWriter) nullable(v []byte) {
	if w.bool(v != nil); v != nil {
		w.count(len(v))
		w.b = append(w.b, v...)
	}
}

func (w *wireWriter) error(err error) {
	if w.bool(err != nil); err != nil {
		w.b = append(w.b, exchangeErrors().Code(err))
		w.string(err.Error())
	}
}

type wireReader struct{ binread.Reader }

func (r *wireReader) int32() int32            { return int32(r.UvarintMax(math.MaxInt32)) }
func (r *wireReader) uint32() uint32          { return uint32(r.UvarintMax(math.MaxUint32)) }
func (r *wireReader) offset() int64           { return int64(r.UvarintMax(math.MaxInt64)) }
func (r *wireReader) duration() time.Duration { return time.Duration(r.Varint()) }
func (r *wireReader) string() string          { return string(r.Bytes()) }

// count reads the length of a list whose elements have at least minSize bytes.
func (r *wireReader) count(minSize, limit int) int {
	n := r.Count(minSize)
	if n > limit {
		r.Fail("list is too long")
		return 0
	}
	return n
}

func (r *wireReader) nullable() []byte {
	if !r.Bool() {
		return nil
	}
	return r.Bytes()
}

func (r *wireReader) error() error {
	if !r.Bool() {
		return nil
	}
	cause, known := exchangeErrors()[r.Byte()]
	if !known {
		cause = shard.ErrUnavailable
	}
	return wireerr.New(r.string(), cause)
}

func (x *exchange) encode(format byte) []byte {
	w, extended := wireWriter{append(make([]byte, 0, 256), format)}, format >= extendedFormat
	w.string(x.queue.Name)
	w.id(x.queue.ID)
	w.uint(uint64(x.queue.Generation))
	w.count(x.want.records)
	w.count(x.want.bytes)
	w.int(int64(x.want.lock))
	w.bool(x.want.recheck)
	if extended {
		w.bool(x.want.isolate)
	}
	if format >= controlsFormat {
		w.string(x.want.worker)
		w.string(x.want.lane)
	}
	w.count(len(x.acks))
	for _, g := range x.acks {
		w.id(g.topicID)
		w.count(int(g.index))
		w.count(len(g.acks))
		for i := range g.acks {
			a := &g.acks[i]
			w.uint(uint64(a.First)) // a receipt names one record
			w.uint(uint64(a.Lease))
			w.uint(uint64(a.Generation))
			w.uint(uint64(a.Action))
			w.int(int64(a.Delay))
			w.int(int64(a.Lock))
			w.string(a.Reason)
			if extended {
				w.string(a.Traceback)
				w.bool(a.Start)
			}
			if format >= controlsFormat {
				w.string(a.Value)
			}
		}
	}
	return w.b
}

func decodeExchange(b []byte) (x exchange, err error) {
	r := wireReader{binread.New(b)}
	first := r.Byte()
	extended := first >= extendedFormat
	if first < exchangeFormat || first > controlsFormat {
		r.Fail("unknown format")
	}
	x.queue.Name = r.string()
	r.Fill(x.queue.ID[:])
	x.queue.Generation = r.uint32()
	x.want.records, x.want.bytes = int(r.UvarintMax(maxReceiveRecords)), int(r.UvarintMax(maxReceiveBytes))
	x.want.lock, x.want.recheck, x.want.isolate = r.duration(), r.Bool(), extended && r.Bool()
	if first >= controlsFormat {
		x.want.worker, x.want.lane = r.string(), r.string()
	}
	x.acks = make([]partitionAcks, r.count(18, maxAcks))
	for i := range x.acks {
		g := &x.acks[i]
		r.Fill(g.topicID[:])
		g.index = r.int32()
		g.acks = make([]Ack, r.count(7, maxAcks))
		for j := range g.acks {
			a := &g.acks[j]
			a.First, a.Lease, a.Generation = r.offset(), Lease(r.Uvarint()), r.uint32()
			a.Last, a.Outcome = a.First, Outcome{Action: Action(r.Byte()), Delay: r.duration(), Lock: r.duration(), Reason: r.string()}
			if extended {
				a.Traceback, a.Start = r.string(), r.Bool()
			}
			if first >= controlsFormat {
				a.Value = r.string()
			}
			if a.Action < Accept || a.Action > Return {
				r.Fail("unknown action")
			}
		}
	}
	return x, r.End(forward.ErrMalformed)
}

func (x *exchangeResponse) encode() []byte {
	size := 128
	for _, part := range x.parts {
		for i := range part.deliveries {
			d := &part.deliveries[i]
			size += record.RecordSize(d.Key, d.Value, d.Headers) + 32
		}
	}
	w := wireWriter{make([]byte, 0, size)}
	w.error(x.err)
	w.count(len(x.acks))
	for _, results := range x.acks {
		w.error(results.err)
		w.count(len(results.each))
		for _, err := range results.each {
			w.error(err)
		}
	}
	w.count(len(x.parts))
	for _, part := range x.parts {
		w.string(part.topic)
		w.id(part.topicID)
		w.count(int(part.index))
		w.count(len(part.deliveries))
		for i := range part.deliveries {
			w.delivery(&part.deliveries[i])
		}
	}
	// The positions of the deliveries that run alone follow. Only an extended request can get any.
	for i, part := range x.parts {
		for j := range part.deliveries {
			if part.deliveries[j].Alone {
				w.count(i)
				w.count(j)
			}
		}
	}
	return w.b
}

// decodeExchangeResponse returns records that alias b.
func decodeExchangeResponse(b []byte) (x exchangeResponse, err error) {
	r := wireReader{binread.New(b)}
	x.err = r.error()
	x.acks = make([]ackResults, r.count(2, maxAcks))
	for i := range x.acks {
		results := &x.acks[i]
		results.err = r.error()
		results.each = make([]error, r.count(1, maxAcks))
		for j := range results.each {
			results.each[j] = r.error()
		}
	}
	x.parts = make([]lockedRecords, r.count(19, maxReceiveRecords))
	for i := range x.parts {
		part := &x.parts[i]
		part.topic = r.string()
		r.Fill(part.topicID[:])
		part.index = r.int32()
		part.deliveries = make([]Delivery, r.count(9, maxReceiveRecords))
		for j := range part.deliveries {
			r.delivery(&part.deliveries[j])
		}
	}
	for r.Len() > 0 && !r.Failed() {
		i, j := int(r.int32()), int(r.int32())
		if i < len(x.parts) && j < len(x.parts[i].deliveries) {
			x.parts[i].deliveries[j].Alone = true
		} else {
			r.Fail("unknown delivery")
		}
	}
	return x, r.End(forward.ErrMalformed)
}

func (w *wireWriter) delivery(d *Delivery) {
	w.uint(uint64(d.Offset))
	w.int(d.Timestamp)
	w.count(d.Count)
	w.uint(uint64(d.Lease))
	w.uint(uint64(d.Generation))
	w.count(d.Redrives)
	w.nullable(d.Key)
	w.nullable(d.Value)
	w.count(len(d.Headers))
	for _, h := range d.Headers {
		w.string(h.Key)
		w.nullable(h.Value)
	}
}

func (r *wireReader) delivery(d *Delivery) {
	d.Offset, d.Timestamp, d.Count = r.offset(), r.Varint(), int(r.int32())
	d.Lease, d.Generation, d.Redrives = Lease(r.Uvarint()), r.uint32(), int(r.int32())
	d.Key, d.Value = r.nullable(), r.nullable()
	if n := r.Count(2); n > 0 {
		d.Headers = make([]record.HeaderKV, n)
	}
	for i := range d.Headers {
		d.Headers[i] = record.HeaderKV{Key: r.string(), Value: r.nullable()}
	}
}
