package copier

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/chroniklog/chronik/server/internal/mirror/convert"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/storage/record"
)

// A fence token, and a producer's epoch and sequence, outlast the records that have set them. So a standby that skips
// deleted records asks for them. It writes the fence record and each producer's last batch, emptied, at their offsets.

// readTokens returns the fence tokens of a standby's partitions that need a hole. Each has a token or an error.
func (x *preparation) readTokens(broker int32) map[*part]*feed.Token {
	tokens := map[*part]*feed.Token{}
	parts := slices.DeleteFunc(slices.Collect(maps.Keys(x.holeTo)), func(p *part) bool { return !p.Standby })
	for chunk := range slices.Chunk(parts, feed.MaxTokens) {
		var req feed.Request
		for _, p := range chunk {
			req.Cluster, req.Tokens = p.Source.ClusterID, append(req.Tokens, feed.LogID{Topic: p.Source.TopicID, Partition: p.Number})
		}
		res, err := feed.Call(x.ctx, x.o.Client.At(broker), req)
		if err == nil && len(res.Tokens) != len(chunk) {
			err = errors.New("the response omits it")
		}
		for i, p := range chunk {
			if err != nil {
				tokens[p] = &feed.Token{Error: err.Error()}
			} else {
				tokens[p] = &res.Tokens[i]
			}
		}
	}
	return tokens
}

// fillGap returns the batches for the deleted offsets from … to-1. token may be nil. now is in Unix milliseconds.
func fillGap(from, to int64, token *feed.Token, now int64) (batches [][]byte, _ error) {
	if token == nil {
		return convert.Holes(from, to)
	} else if token.Error != "" {
		return nil, fmt.Errorf("read the fence token and the producers at the source: %s", token.Error)
	}
	kept := batchesOf(token, now)
	for _, offset := range slices.Sorted(maps.Keys(kept)) {
		record.Place(kept[offset], offset, -1)
		h, err := record.ParseHeader(kept[offset])
		if err != nil || offset < from || offset >= to || h.NextOffset() > to {
			continue
		}
		holes, err := convert.Holes(from, offset)
		if err != nil {
			return nil, err
		}
		batches, from = append(append(batches, holes...), kept[offset]), h.NextOffset()
	}
	holes, err := convert.Holes(from, to)
	return append(batches, holes...), err
}

// Restate returns batches that repeat a token from the offset at on. It omits a fence whose record is not below start.
func Restate(token *feed.Token, start, at, now int64) (batches []byte) {
	kept := batchesOf(token, now)
	if token.Offset >= start {
		delete(kept, token.Offset)
	}
	for _, offset := range slices.Sorted(maps.Keys(kept)) {
		record.Place(kept[offset], at, -1)
		if h, err := record.ParseHeader(kept[offset]); err == nil && offset >= 0 {
			batches, at = append(batches, kept[offset]...), h.NextOffset()
		}
	}
	return batches
}

// batchesOf returns the batches that set a token, by their original offsets.
func batchesOf(token *feed.Token, now int64) map[int64][]byte {
	batches := map[int64][]byte{token.Offset: record.FenceControl(string(token.Value), now)}
	for _, p := range token.Producers {
		batches[p.Offset] = emptyBatch(p)
	}
	return batches
}

// emptyBatch returns a producer's batch without its records, as Kafka's compaction leaves it. The batch has no
// timestamp, because a search by time must find a record for the log's highest timestamp.
func emptyBatch(p feed.LastBatch) []byte {
	b := record.NewBuilder(record.CodecNone)
	b.Reset(0, -1)
	b.SetProducer(p.Producer, p.Epoch, p.Sequence)
	b.SetLastOffset(int64(max(p.Count, 1)) - 1)
	batch := b.Build(nil)
	h, _ := record.ParseHeader(batch) // it was just built
	record.DetachKeepingProducer(batch, h, 0)
	return batch
}
