package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"

	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/transactions"
)

// comparedRecords bounds the stored records that differsFromLegacy reads.
const comparedRecords = 16

// beginTransaction begins t, or finds its earlier attempt.
//
// Release 227633b stored neither an owner nor a fingerprint. A different body with the id of
// such a transaction may be another user's request or a reformatted retry, which must not be
// applied again. It is accepted only if the stored records show that it is not a retry.
func (s *Server) beginTransaction(ctx context.Context, t *transaction, r transactions.Request) (transactions.Begun, error) {
	begun, err := s.transactions.Begin(ctx, r)
	if !errors.Is(err, transactions.ErrOtherRequest) || r.Owner == "" || !s.differsFromLegacy(ctx, t) {
		return begun, err
	}
	r.Distinct = true
	return s.transactions.Begin(ctx, r)
}

// differsFromLegacy reports whether a committed transaction without an owner has t's id and
// provably other records.
func (s *Server) differsFromLegacy(ctx context.Context, t *transaction) bool {
	d, err := s.lookUp(ctx, transactions.Lookup{ID: t.id, Exact: true})
	var stored []shownRecord
	if err != nil || !d.Request.Committed || json.Unmarshal(d.Request.Answer, &stored) != nil {
		return false
	}
	if len(stored) != len(t.records) {
		return true
	}
	for i := range stored {
		if rec := &t.records[i]; rec.Topic != stored[i].Topic || rec.Partition != anyPartition && rec.Partition != stored[i].Partition {
			return true
		}
	}
	b, ok := s.broker.(keyScoper)
	for i := 0; ok && i < min(len(stored), comparedRecords); i++ {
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
