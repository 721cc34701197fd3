package kafka

import (
	"cmp"
	"math"
	"slices"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// A producer's epoch and sequence outlast the records that compaction or an erasure removes, but a standby learns them
// only from batches. So a mirror gets each producer's last batch, without records, in the gap that the batch has left.

// isHole reports whether a batch only spans offsets.
func isHole(h *record.Header) bool { return h.Count == 0 && h.BaseSequence < 0 }

// insertLastBatches returns the batches of a read that began at an offset, with the last batches that they lack.
// An inserted batch precedes the hole that it overlaps. It calls list only if offsets are missing.
func insertLastBatches(batches []byte, from int64, maxBytes int, list func() ([]partition.ActiveProducer, error)) ([]byte, error) {
	var out []byte
	var producers []partition.ActiveProducer
	listed, copied, sentEnd := false, 0, int64(0)
	for at := 0; at < len(batches); {
		h, err := record.ParseHeader(batches[at:])
		if err != nil {
			return nil, err
		}
		gapEnd := h.BaseOffset
		if isHole(&h) {
			gapEnd = h.NextOffset()
		}
		if from < gapEnd && !listed {
			producers, err = list()
			if err != nil {
				return nil, err
			}
			producers, listed = byLastBatch(producers), true
		}
		for ; len(producers) > 0 && lastOffsetOf(&producers[0]) < gapEnd; producers = producers[1:] {
			if p := &producers[0]; lastOffsetOf(p) >= from && p.LastBatchOffset >= sentEnd {
				out, copied = appendLastBatch(append(out, batches[copied:at]...), p, h.LeaderEpoch), at
			}
		}
		if !isHole(&h) {
			from, sentEnd = h.NextOffset(), h.NextOffset()
		}
		at += h.Size()
	}
	if out == nil {
		return batches, nil
	}
	return firstBatches(append(out, batches[copied:]...), maxBytes), nil
}

// firstBatches returns the first of some valid batches, and as many others as fit into maxBytes.
func firstBatches(batches []byte, maxBytes int) []byte {
	for at := 0; at < len(batches); {
		h, _ := record.ParseHeader(batches[at:])
		if at > 0 && at+h.Size() > maxBytes {
			return batches[:at]
		}
		at += h.Size()
	}
	return batches
}

// byLastBatch sorts producers by offset. It omits transactional producers, which a standby does not continue.
func byLastBatch(producers []partition.ActiveProducer) []partition.ActiveProducer {
	producers = slices.DeleteFunc(producers, func(p partition.ActiveProducer) bool {
		return p.LastBatchCount == 0 || p.Transaction != partition.NoOffset || p.CoordinatorEpoch >= 0
	})
	slices.SortFunc(producers, func(a, b partition.ActiveProducer) int { return cmp.Compare(a.LastBatchOffset, b.LastBatchOffset) })
	return producers
}

func lastOffsetOf(p *partition.ActiveProducer) int64 {
	return p.LastBatchOffset + int64(p.LastBatchCount) - 1
}

// appendLastBatch omits the timestamp, because a search by time must find a record for a log's highest timestamp.
func appendLastBatch(dst []byte, p *partition.ActiveProducer, leaderEpoch int32) []byte {
	b := record.NewBuilder(record.CodecNone)
	b.Reset(p.LastBatchOffset, leaderEpoch)
	b.SetProducer(p.ID, p.Epoch, (p.LastSequence-p.LastBatchCount+1)&math.MaxInt32)
	b.SetLastOffset(lastOffsetOf(p))
	return b.Build(dst)
}
