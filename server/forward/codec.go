package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// ErrMalformed: a request or an answer can't be decoded.
var ErrMalformed = errors.New("malformed forwarded request")

const (
	// maxHeaders limits a record's headers before they are allocated. A dead letter has a few more
	// than a Kafka producer can write.
	maxHeaders = record.HardMaxHeaders + 16
	// maxCycles bounds the buckets of a load.
	maxCycles = 256
)

var errUnknownMethod = fmt.Errorf("%w: unknown method", ErrMalformed)

// encoder appends the fields of a message.
type encoder struct{ b []byte }

// call begins a request: the partition, and the trace that it belongs to.
func call(ctx context.Context, id plog.ID) *encoder {
	e := &encoder{b: make([]byte, 0, 256)}
	e.b = append(e.b, id.Topic[:]...)
	e.i64(int64(id.Partition))
	sc := trace.SpanContextFromContext(ctx)
	e.bool(sc.IsValid())
	if sc.IsValid() {
		t, s := sc.TraceID(), sc.SpanID()
		e.b = append(append(append(e.b, t[:]...), s[:]...), byte(sc.TraceFlags()))
	}
	return e
}

func (e *encoder) i64(v int64) { e.b = binary.AppendVarint(e.b, v) }

func (e *encoder) bool(v bool) {
	if v {
		e.b = append(e.b, 1)
	} else {
		e.b = append(e.b, 0)
	}
}

// bytes keeps nil and empty apart.
func (e *encoder) bytes(v []byte) {
	if v == nil {
		e.b = append(e.b, 0)
		return
	}
	e.b = binary.AppendUvarint(e.b, uint64(len(v))+1)
	e.b = append(e.b, v...)
}

func (e *encoder) str(s string) {
	e.b = binary.AppendUvarint(e.b, uint64(len(s))+1)
	e.b = append(e.b, s...)
}

func (e *encoder) opt(s *string) {
	e.bool(s != nil)
	if s != nil {
		e.str(*s)
	}
}

func (e *encoder) conditions(c *partition.Conditions) {
	plain := *c == partition.NoConditions
	e.bool(plain)
	if plain {
		return
	}
	e.i64(c.ExpectOffset)
	e.i64(c.IfKeyOffset)
	e.bool(c.IfKeyAbsent)
	e.opt(c.Fence)
}

func (e *encoder) offsets(o *partition.Offsets) {
	e.i64(o.LogStart)
	e.i64(o.HighWatermark)
	e.i64(o.LastStable)
	e.i64(o.LogEnd)
	e.i64(int64(o.LeaderEpoch))
}

func (e *encoder) appended(a *partition.Appended) {
	e.i64(a.Offset)
	e.i64(a.LastOffset)
	e.i64(a.Timestamp)
	e.bool(a.Duplicate)
	e.i64(int64(a.LeaderEpoch))
	e.i64(a.LogStart)
}

func (e *encoder) headers(list []record.HeaderKV) {
	e.i64(int64(len(list)))
	for i := range list {
		e.str(list[i].Key)
		e.bytes(list[i].Value)
	}
}

func (e *encoder) record(r *partition.RecordAppend) {
	e.bytes(r.Key)
	e.bytes(r.Value)
	e.headers(r.Headers)
	e.i64(r.Timestamp)
	e.i64(int64(r.Acks))
	e.conditions(&r.Cond)
	e.bool(r.Producer != nil)
	if p := r.Producer; p != nil {
		e.i64(p.ID)
		e.i64(int64(p.Epoch))
		e.i64(int64(p.Seq))
	}
	e.str(r.IdempotencyKey)
	e.b = append(e.b, r.BodyHash[:]...)
	e.i64(int64(r.Pin))
	e.owner(r.Owner)
}

// decoder reads what encoder wrote.
type decoder struct{ binread.Reader }

func newDecoder(b []byte) *decoder { return &decoder{binread.New(b)} }

// called reads what call wrote.
func (d *decoder) called(ctx context.Context) (context.Context, plog.ID) {
	var id plog.ID
	d.Fill(id.Topic[:])
	id.Partition = int32(d.Varint())
	if !d.Bool() {
		return ctx, id
	}
	var c trace.SpanContextConfig
	d.Fill(c.TraceID[:])
	d.Fill(c.SpanID[:])
	c.TraceFlags, c.Remote = trace.TraceFlags(d.Byte()), true
	return trace.ContextWithRemoteSpanContext(ctx, trace.NewSpanContext(c)), id
}

// bytes aliases the message.
func (d *decoder) bytes() []byte {
	n := d.UvarintMax(uint64(d.Len()))
	if n == 0 {
		return nil
	}
	return d.Take(int(n - 1))
}

func (d *decoder) str() string { return string(d.bytes()) }

func (d *decoder) opt() *string {
	if !d.Bool() {
		return nil
	}
	return new(d.str())
}

func (d *decoder) conditions() partition.Conditions {
	if d.Bool() {
		return partition.NoConditions
	}
	return partition.Conditions{
		ExpectOffset: d.Varint(), IfKeyOffset: d.Varint(), IfKeyAbsent: d.Bool(), Fence: d.opt(),
	}
}

func (d *decoder) offsets() partition.Offsets {
	return partition.Offsets{
		LogStart: d.Varint(), HighWatermark: d.Varint(), LastStable: d.Varint(), LogEnd: d.Varint(),
		LeaderEpoch: int32(d.Varint()),
	}
}

func (d *decoder) appended() partition.Appended {
	return partition.Appended{
		Offset: d.Varint(), LastOffset: d.Varint(), Timestamp: d.Varint(), Duplicate: d.Bool(),
		LeaderEpoch: int32(d.Varint()), LogStart: d.Varint(),
	}
}

func (d *decoder) headers() (list []record.HeaderKV) {
	if n := d.VarintIn(0, int64(min(maxHeaders, d.Len()))); n > 0 {
		list = make([]record.HeaderKV, n)
	}
	for i := range list {
		list[i] = record.HeaderKV{Key: d.str(), Value: d.bytes()}
	}
	return list
}

// record aliases the message.
func (d *decoder) record() (r partition.RecordAppend) {
	r.Key, r.Value, r.Headers = d.bytes(), d.bytes(), d.headers()
	r.Timestamp, r.Acks, r.Cond = d.Varint(), partition.Acks(d.Varint()), d.conditions()
	if d.Bool() {
		r.Producer = &partition.ProducerSeq{ID: d.Varint(), Epoch: int16(d.Varint()), Seq: int32(d.Varint())}
	}
	r.IdempotencyKey = d.str()
	d.Fill(r.BodyHash[:])
	r.Pin = partition.Pin(d.Varint())
	r.Owner = d.owner()
	return r
}

func (e *encoder) transaction(t *partition.Transaction) {
	e.str(t.ID)
	e.bool(t.Fresh)
	e.bool(t.Number != nil)
	if t.Number != nil {
		e.i64(int64(t.Number.Epoch))
		e.i64(t.Number.Offset)
	}
}

func (d *decoder) transaction() *partition.Transaction {
	t := &partition.Transaction{ID: d.str(), Fresh: d.Bool()}
	if d.Bool() {
		t.Number = &record.TxnNumber{Epoch: int32(d.Varint()), Offset: d.Varint()}
	}
	return t
}

// field is how a question or an answer travels.
type field[T any] struct {
	put func(*encoder, T)
	get func(*decoder) T
}

var (
	nothing = field[struct{}]{func(*encoder, struct{}) {}, func(*decoder) (none struct{}) { return none }}
	number  = field[int64]{(*encoder).i64, (*decoder).Varint}
	yes     = field[bool]{(*encoder).bool, (*decoder).Bool}
	blob    = field[[]byte]{(*encoder).bytes, (*decoder).bytes} // aliases the message
	text    = field[string]{(*encoder).str, (*decoder).str}

	offsetsField = field[partition.Offsets]{func(e *encoder, o partition.Offsets) { e.offsets(&o) }, (*decoder).offsets}
	readField    = field[Read]{
		func(e *encoder, r Read) {
			e.i64(r.Offset)
			e.i64(int64(r.MaxBytes))
			e.i64(int64(r.Isolation))
			e.i64(int64(r.Wait))
		},
		func(d *decoder) Read {
			return Read{
				Offset: d.Varint(), MaxBytes: int(d.Varint()), Isolation: partition.Isolation(d.Varint()), Wait: time.Duration(d.Varint()),
			}
		},
	}
	foundField = field[Found]{
		func(e *encoder, f Found) { e.offsets(&f.Offsets); e.bytes(f.Batches) },
		func(d *decoder) (f Found) { f.Offsets, f.Batches = d.offsets(), d.bytes(); return f },
	}
	atTimeField = field[AtTime]{
		func(e *encoder, a AtTime) { e.i64(a.Offset); e.i64(a.Timestamp); e.bool(a.OK) },
		func(d *decoder) AtTime { return AtTime{Offset: d.Varint(), Timestamp: d.Varint(), OK: d.Bool()} },
	}
	fenceField = field[Fence]{
		func(e *encoder, f Fence) { e.str(f.Token); e.opt(f.Expect) },
		func(d *decoder) Fence { return Fence{Token: d.str(), Expect: d.opt()} },
	}
	keyAtField = field[KeyAt]{
		func(e *encoder, k KeyAt) { e.i64(k.Offset); e.bool(k.Live) },
		func(d *decoder) KeyAt { return KeyAt{Offset: d.Varint(), Live: d.Bool()} },
	}
	keysField = field[Keys]{
		func(e *encoder, k Keys) { e.i64(k.From); e.blobs(k.Keys) },
		func(d *decoder) Keys { return Keys{From: d.Varint(), Keys: d.blobs()} },
	}
	keyStatesField = field[[]partition.KeyState]{(*encoder).keyStates, (*decoder).keyStates}
	pointField     = field[replica.Point]{
		func(e *encoder, p replica.Point) {
			e.i64(p.LogStart)
			e.i64(p.End)
			e.i64(int64(p.LeaderEpoch))
			e.bytes(p.State)
		},
		func(d *decoder) replica.Point {
			return replica.Point{LogStart: d.Varint(), End: d.Varint(), LeaderEpoch: int32(d.Varint()), State: d.bytes()}
		},
	}
	restoringField = field[Restoring]{
		func(e *encoder, r Restoring) { e.i64(r.Start); e.bytes(r.State) },
		func(d *decoder) Restoring { return Restoring{Start: d.Varint(), State: d.bytes()} },
	}
	idsField  = field[[]plog.ID]{(*encoder).ids, (*decoder).ids}
	loadField = field[telemetry.Load]{(*encoder).load, (*decoder).load}
)

func (e *encoder) blobs(list [][]byte) {
	e.i64(int64(len(list)))
	for _, b := range list {
		e.bytes(b)
	}
}

// blobs aliases the message.
func (d *decoder) blobs() (list [][]byte) {
	for range d.count() {
		list = append(list, d.bytes())
	}
	return list
}

func (e *encoder) keyStates(list []partition.KeyState) {
	e.i64(int64(len(list)))
	for _, k := range list {
		e.i64(k.Offset)
		e.bool(k.Live)
	}
}

func (d *decoder) keyStates() (list []partition.KeyState) {
	for range d.count() {
		list = append(list, partition.KeyState{Offset: d.Varint(), Live: d.Bool()})
	}
	return list
}

// count reads the length of a list whose elements take at least one byte each.
func (d *decoder) count() int64 { return d.VarintIn(0, int64(d.Len())) }

func (e *encoder) ids(ids []plog.ID) {
	e.i64(int64(len(ids)))
	for _, id := range ids {
		e.b = append(e.b, id.Topic[:]...)
		e.i64(int64(id.Partition))
	}
}

// ids are partitions; each takes 17 bytes at least.
func (d *decoder) ids() []plog.ID {
	ids := make([]plog.ID, d.VarintIn(0, int64(min(MaxYield, d.Len()/17))))
	for i := range ids {
		d.Fill(ids[i].Topic[:])
		ids[i].Partition = int32(d.Varint())
	}
	return ids
}

func (e *encoder) load(l telemetry.Load) {
	for _, v := range []int64{l.Records, l.Bytes, l.Read, int64(len(l.Cycles))} {
		e.i64(v)
	}
	for _, v := range l.Cycles {
		e.i64(v)
	}
	e.i64(l.Free)
	e.bool(l.Full)
}

func (d *decoder) load() telemetry.Load {
	l := telemetry.Load{Records: d.Varint(), Bytes: d.Varint(), Read: d.Varint()}
	l.Cycles = make([]int64, d.VarintIn(0, maxCycles))
	for i := range l.Cycles {
		l.Cycles[i] = d.Varint()
	}
	l.Free, l.Full = d.Varint(), d.Bool()
	return l
}
