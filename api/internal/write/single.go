package write

import (
	"context"
	"crypto/sha256"
	"encoding/binary"

	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

// Single is the write of one record.
type Single struct {
	partition.RecordAppend
	Topic     string
	Partition int32
	Account   quota.Account
	Cost      int               // bytes that count toward the quota
	AsOf      int64             // if positive, when the client got the offset in its condition on the key, in Unix milliseconds
	History   *server.Takeovers // of the topic; required with AsOf
}

// Wait completes a write that the caller has begun and charged. pending and err are what
// the broker returned. It retries if the leader has changed, and refunds a write that stored
// nothing. It does not allocate unless it retries.
func (w *Writer) Wait(ctx context.Context, s *Single, pending *replica.Pending, err error) (a partition.Appended, retried bool, _ error) {
	if err == nil {
		a, err = w.await(ctx, pending)
	}
	if idempotent := s.IdempotencyKey != "" || s.Producer != nil; err != nil && retryable(err, idempotent) {
		http1.Leave(ctx)
		topic, number, rec := s.Topic, s.Partition, s.RecordAppend // copied, so that s stays on the stack
		op := &appendOp{idempotent: idempotent, err: err, send: func(partition.Pin, partition.Link) (*replica.Pending, error) {
			return w.Broker.BeginRecord(ctx, topic, number, rec) // not pinned: there is no order to keep
		}}
		q := &sendQueue{w: w, topic: topic, partition: number, open: []*appendOp{op}}
		q.wait(ctx, op)
		a, retried, err = op.appended, true, op.err
	}
	s.Account.SettleWrite(s.Cost, &a, err)
	return a, retried, err
}

// BodyHash distinguishes the retry of an idempotent request from another request with the
// same key. It covers the parts of a record that the client chose. Each part is preceded by
// its length, so no two records have the same input, and null differs from empty. The hash
// is stored with the record, so its input must not change.
func BodyHash(key, value []byte, headers []record.HeaderKV, timestamp int64) (sum [16]byte) {
	h := sha256.New()
	var n [8]byte
	part := func(b []byte) {
		binary.LittleEndian.PutUint64(n[:], nullableLen(b))
		h.Write(n[:])
		h.Write(b)
	}
	part(key)
	part(value)
	for i := range headers {
		part([]byte(headers[i].Key))
		part(headers[i].Value)
	}
	if timestamp != -1 {
		binary.LittleEndian.PutUint64(n[:], uint64(timestamp))
		h.Write(n[:])
	}
	copy(sum[:], h.Sum(nil))
	return sum
}

// nullableLen is 0 for nil, and otherwise one more than the length.
func nullableLen(b []byte) uint64 {
	if b == nil {
		return 0
	}
	return uint64(len(b)) + 1
}
