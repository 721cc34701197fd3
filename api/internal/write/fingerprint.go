package write

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"

	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/transactions"
)

// TransactionDigests returns the hash of a body's bytes and, if the transaction has an id, its
// fingerprint, which ignores whitespace, field order and escapes. Both are stored, so their
// input must not change between releases.
func TransactionDigests(body []byte, t *recordjson.Transaction, encoding Encoding) (hash, fingerprint [16]byte) {
	sum := sha256.Sum256(body)
	if hash = [16]byte(sum[:]); t.ID == "" {
		return hash, fingerprint
	}
	b := binary.AppendVarint(nil, int64(len(t.Records)))
	for i := range t.Records {
		rec := &t.Records[i]
		kind, value := byte('b'), rec.Value
		if rec.Document {
			if canonical, err := recordjson.Canonical(value); err == nil {
				kind, value = 'j', canonical
			}
		}
		key := rec.Key
		if encoding.Key != 0 && rec.KeyJSON != nil {
			key, _ = recordjson.Canonical(rec.KeyJSON) // the parser has validated it
		}
		sum := BodyHash(key, value, encoding.AsSent(rec.Delay.AsSent(rec.Headers)), -1)
		b = appendSized(append(append(b, kind), sum[:]...), rec.Topic)
		b = binary.AppendVarint(binary.AppendVarint(b, int64(rec.Partition)), rec.Timestamp)
	}
	if c := t.Commit; c != nil {
		if c.Ack != nil {
			b = appendSized(append(b, 'a'), *c.Ack)
		}
		if c.Records != nil {
			b = binary.AppendVarint(append(b, 'r'), *c.Records)
		}
		if c.Group != nil {
			b = appendSized(append(b, 'g'), *c.Group)
		}
		for _, o := range c.Offsets {
			b = appendSized(append(b, 'o'), o.Topic)
			b = binary.AppendVarint(binary.AppendVarint(b, int64(o.Partition)), o.Offset)
		}
	}
	sum = sha256.Sum256(b)
	return hash, [16]byte(sum[:])
}

func appendSized(dst []byte, s string) []byte {
	return append(binary.AppendVarint(dst, int64(len(s))), s...)
}

// comparedRecords limits the stored records that DiffersFrom reads.
const comparedRecords = 16

// DiffersFrom reports whether d is committed and provably has other records than t. It is
// for transactions that were stored without a fingerprint.
func (t *Transaction) DiffersFrom(ctx context.Context, d *transactions.Description) bool {
	var stored []transactions.Location
	if !d.Request.Committed || json.Unmarshal(d.Request.Answer, &stored) != nil {
		return false
	}
	if len(stored) != len(t.records) {
		return true
	}
	for i := range stored {
		rec := &t.records[i]
		if rec.Topic != stored[i].Topic || rec.Partition != server.AnyPartition && rec.Partition != stored[i].Partition {
			return true
		}
	}
	b := t.w.Broker.owners
	for i := 0; b != nil && i < min(len(stored), comparedRecords); i++ {
		rec, at := &t.records[i], server.TransactionRecord{
			Topic: stored[i].Topic, Partition: stored[i].Partition, Offset: stored[i].Offset,
			ProducerID: d.Producer.ID, ProducerEpoch: d.Producer.Epoch,
		}
		same := func(key, value []byte) bool {
			return bytes.Equal(key, rec.Key) && recordjson.SameValue(value, rec.Value)
		}
		if b.RecordDiffers(ctx, at, same) {
			return true
		}
	}
	return false
}
