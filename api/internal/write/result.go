package write

import (
	"context"
	"sort"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
)

// Result is the result of one record, or of one record batch that the client has built.
// It is final after Wait. Call Wait in the order of the records.
type Result struct {
	Line    int64 // in a streamed body, from 1; the caller sets it
	Repeats int64 // further lines that were rejected with the same error, see Merge
	Cost    int   // bytes that count toward the quota

	op        *appendOp // shared by the records of a batch
	timestamp int64
	delta     int32 // the record's index in op
	whole     bool  // it is the result of the whole batch
	ownTime   bool  // the client has set the timestamp; only in a keyed upload
	lineKey   bool  // the record was appended alone, with its own Idempotency-Key
}

// Rejected returns the result of a record that is not appended.
func Rejected(err error) Result { return Result{op: &appendOp{err: err, complete: true}} }

// Err is nil if the record was written.
func (r *Result) Err() error { return r.op.err }

// Partition is where the record was sent.
func (r *Result) Partition() int32 { return r.op.partition }

// SameAppend reports whether two results share one append, and therefore its error.
func (r *Result) SameAppend(other *Result) bool { return r.op == other.op }

// Merge counts next as a repeat of r if both are copies of one Rejected result and no line
// is between them.
func (r *Result) Merge(next *Result) bool {
	if !next.op.complete || r.op != next.op || r.Line+r.Repeats+1 != next.Line {
		return false
	}
	r.Repeats++
	return true
}

// Memory estimates the bytes that a record of the given size holds until its result is sent.
func (r *Result) Memory(size int) int64 {
	const resultBytes, appendOpBytes = 64, 512
	switch {
	case r.op.complete: // rejected
		return resultBytes
	case r.lineKey:
		return int64(size) + resultBytes + appendOpBytes
	}
	return int64(size) + resultBytes
}

// Ready reports whether the last attempt has its response.
func (r *Result) Ready() bool { return r.op.complete || r.op.ready() }

// Wait blocks until the result is final.
func (r *Result) Wait(ctx context.Context) {
	op := r.op
	op.wait(ctx)
	if op.appended.Lines == nil || op.err != nil {
		return
	}
	// The lines in this batch of a keyed upload have different results: switch to the record's span.
	spans := op.appended.Lines.Spans
	if op.spans == nil {
		op.spans = make([]appendOp, len(spans))
		for i := range spans {
			op.spans[i] = op.ofSpan(&spans[i])
		}
	}
	i := sort.Search(len(spans), func(i int) bool { return spans[i].Index > r.delta }) - 1
	r.op, r.delta = &op.spans[i], r.delta-spans[i].Index
	if spans[i].Duplicate && !r.ownTime {
		r.timestamp = spans[i].Timestamp
	}
}

func (op *appendOp) ofSpan(sp *partition.LineSpan) appendOp {
	a := partition.Appended{Offset: sp.Offset, Timestamp: op.appended.Timestamp, Duplicate: sp.Duplicate}
	switch {
	case sp.AppendTime:
		a.Timestamp = sp.Timestamp
	case sp.Duplicate:
		a.Timestamp = -1
	}
	return appendOp{partition: op.partition, pending: op.pending, appended: a, err: sp.Err, complete: true}
}

// AppendJSON appends a result without an error as schema BatchResultItem.
func (r *Result) AppendJSON(dst []byte, acks partition.Acks) []byte {
	a := r.op.appended
	a.Offset += int64(r.delta)
	if a.Timestamp < 0 || r.op.pending == nil {
		a.Timestamp = r.timestamp
	}
	dst = AppendJSON(dst, acks, r.op.partition, &a)
	if r.whole && acks != partition.AcksNone {
		dst = append(dst[:len(dst)-1], `,"last_offset":`...)
		dst = append(strconv.AppendInt(dst, a.LastOffset, 10), '}')
	}
	return dst
}

// AppendJSON appends a record's position as schema Produced. With acks=none the offset is
// unknown, and the schema is Accepted.
func AppendJSON(dst []byte, acks partition.Acks, number int32, a *partition.Appended) []byte {
	dst = strconv.AppendInt(append(dst, `{"partition":`...), int64(number), 10)
	if acks != partition.AcksNone {
		dst = strconv.AppendInt(append(dst, `,"offset":`...), a.Offset, 10)
		dst = strconv.AppendInt(append(dst, `,"timestamp":`...), a.Timestamp, 10)
		dst = strconv.AppendBool(append(dst, `,"duplicate":`...), a.Duplicate)
	}
	return append(dst, '}')
}

// Refund returns the cost of the records that were not stored. The results must be final.
func Refund(account quota.Account, results []Result) {
	var last *appendOp
	refund, free := 0, false
	for i := range results {
		if op := results[i].op; op != last {
			last, free = op, quota.NotStored(&op.appended, op.err)
		}
		if free {
			refund += results[i].Cost
		}
	}
	if refund > 0 {
		account.Charge(auth.ProducerByteRate, -refund)
	}
}

// waitAll charges a body that is not streamed, calls send, and returns the final results.
func waitAll(ctx context.Context, account quota.Account, cost int, send func() []Result) []Result {
	charged := account.ChargeWrite(cost)
	results := send()
	for i := range results {
		results[i].Wait(ctx)
	}
	if charged {
		Refund(account, results)
	}
	return results
}
