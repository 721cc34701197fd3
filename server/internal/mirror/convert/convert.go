// Package convert turns what a read_committed Fetch returns for a partition into batches that continue a local
// log at the same offsets. It drops aborted batches and markers, and fills every gap with a hole. The package is pure.
package convert

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/internal/mirror/txncut"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	atLength = 8
	atMagic  = 16
	// maxGap limits a hole, which needs a batch for every 2^31 offsets, and a segment for every 2^32.
	maxGap = 1 << 44
	// nodeMarks are the attribute bits that give a meaning to the headers of a batch's records.
	nodeMarks = partition.MarkUpload | record.MarkStream
)

// Input is one partition of a Fetch response.
type Input struct {
	Batches  []byte // Convert changes them in place
	Aborted  []kmsg.FetchResponseTopicPartitionAbortedTransaction
	From     int64 // the fetch offset, which is the end of the local log
	Epoch    int32 // the source's leader epoch before From
	MaxBatch int   // in bytes
	// Chronik keeps the fence records, erasure markers and attribute bits that only a node writes. In another
	// broker's log, a client may have written them.
	Chronik bool
	// Producers keeps the sequences of idempotent producers, so that a standby recognizes their retries. It also
	// gives committed transactions the stamps of package txncut.
	Producers bool
	// Omit, if set, selects batches that become holes. Erasure markers stay, because they apply to the other batches.
	Omit func(*record.Header) bool
}

// Output covers the offsets from Input.From to Next-1.
type Output struct {
	Batches  [][]byte
	Next     int64
	Epochs   []mirrorspec.Epoch // that begin in this range
	Producer int64              // the highest producer id, or -1
	Gaps     bool               // the source lacks offsets in this range
}

type converter struct {
	in       Input
	out      Output
	covered  int64 // the end of out.Batches
	aborting map[int64]bool
}

// Convert returns an error for a corrupt or oversized batch, together with the output up to that batch.
func Convert(in Input) (Output, error) {
	c := converter{in: in, out: Output{Next: in.From, Producer: record.NoProducerID}, covered: in.From}
	c.in.Aborted = slices.SortedFunc(slices.Values(in.Aborted), func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	err := c.run()
	c.fill(c.out.Next)
	if err != nil {
		err = fmt.Errorf("the batch at offset %d: %w", c.out.Next, err)
	}
	if c.out.Size() < len(in.Batches)/2 { // the log keeps recent batches in memory, and with them the whole response
		for i, batch := range c.out.Batches {
			c.out.Batches[i] = bytes.Clone(batch)
		}
	}
	return c.out, err
}

// Size returns the bytes of the batches.
func (o *Output) Size() (size int) {
	for _, batch := range o.Batches {
		size += len(batch)
	}
	return size
}

func (c *converter) run() error {
	for rest := c.in.Batches; len(rest) > atMagic; {
		size := int(int32(binary.BigEndian.Uint32(rest[atLength:]))) + record.LogOverhead
		switch {
		case size <= atMagic:
			return record.ErrLength
		case size > c.in.MaxBatch:
			return fmt.Errorf("%w: it has %d bytes, and the limit is %d", record.ErrTooLarge, size, c.in.MaxBatch)
		case size > len(rest): // a response may end inside a batch
			return nil
		}
		batch, err := rest[:size:size], error(nil)
		if batch[atMagic] < 2 {
			batch, err = upgrade(batch)
		}
		if err == nil {
			err = c.batch(batch)
		}
		if err != nil {
			return err
		}
		rest = rest[size:]
	}
	return nil
}

func (c *converter) batch(batch []byte) error {
	h, err := record.Validate(batch, record.Limits{MaxBatchBytes: c.in.MaxBatch, Stored: true})
	switch {
	case err != nil:
		return err
	case h.BaseOffset < 0 || h.NextOffset() < 0 || h.BaseOffset-c.covered > maxGap:
		return fmt.Errorf("%w: it claims to begin at offset %d", record.ErrOffsets, h.BaseOffset)
	}
	keep, err := c.keeps(batch, &h)
	keep = keep && (c.in.Omit == nil || isErasure(batch) || !c.in.Omit(&h))
	stamp := c.in.Producers && h.Transactional()
	switch {
	case err != nil:
		return err
	case h.NextOffset() <= c.in.From:
		return nil
	case h.BaseOffset < c.out.Next && c.out.Next > c.in.From:
		return fmt.Errorf("%w: it overlaps the previous batch", record.ErrOffsets)
	case keep && h.BaseOffset < c.in.From:
		if batch, err = cut(batch, &h, c.in.From, c.in.MaxBatch); err != nil {
			return err
		}
	}
	if h.LeaderEpoch != c.in.Epoch {
		c.in.Epoch = h.LeaderEpoch
		c.out.Epochs = append(c.out.Epochs, mirrorspec.Epoch{Epoch: h.LeaderEpoch, Start: c.out.Next})
	}
	c.out.Gaps = c.out.Gaps || h.BaseOffset > c.out.Next || h.Count <= h.LastOffsetDelta || h.Control() && h.ProducerID < 0
	c.out.Next, c.out.Producer = h.NextOffset(), max(c.out.Producer, h.ProducerID)
	if keep {
		marks := int16(0)
		if c.in.Chronik {
			marks = nodeMarks
		}
		producer := h.ProducerID
		h, _ = record.ParseHeader(batch) // it may have been cut
		if c.in.Producers {
			record.DetachKeepingProducer(batch, h, marks)
		} else {
			record.Detach(batch, h, marks)
		}
		if stamp {
			txncut.Stamp(batch, producer)
		}
		c.fill(h.BaseOffset)
		c.out.Batches, c.covered = append(c.out.Batches, batch), c.out.Next
	} else if stamp {
		c.stampCommit(batch, &h)
	}
	return nil
}

// stampCommit gives a commit marker a hole of its own.
func (c *converter) stampCommit(batch []byte, h *record.Header) {
	if m, ok, _ := record.ParseMarker(batch); ok && m.Commit && h.BaseOffset >= c.covered { // Only Chronik's markers have a number.
		c.fill(h.BaseOffset)
		c.fill(h.NextOffset())
		txncut.StampCommit(c.out.Batches[len(c.out.Batches)-1], &m)
	}
}

// keeps follows the transactions as Kafka's consumer does, so it must see every batch in order.
func (c *converter) keeps(batch []byte, h *record.Header) (bool, error) {
	for ; len(c.in.Aborted) > 0 && c.in.Aborted[0].FirstOffset <= h.LastOffset(); c.in.Aborted = c.in.Aborted[1:] {
		if c.aborting == nil {
			c.aborting = map[int64]bool{}
		}
		c.aborting[c.in.Aborted[0].ProducerID] = true
	}
	switch {
	case h.Count == 0: // It may have the epoch and sequence of a producer whose records are deleted.
		return c.in.Producers && !h.Transactional() && h.ProducerID >= 0 && h.BaseSequence >= 0, nil
	case !h.Control():
		return !h.Transactional() || !c.aborting[h.ProducerID], nil
	case !h.Transactional():
		_, fence, err := record.ParseFence(batch)
		return c.in.Chronik && (fence && err == nil || isErasure(batch)), nil
	}
	var r record.Reader
	var marker record.Record
	if _, err := r.Reset(batch, 0); err != nil || !r.Next(&marker) || len(marker.Key) < 4 {
		return false, errors.New("it is an invalid transaction marker")
	}
	if kmsg.ControlRecordKeyType(binary.BigEndian.Uint16(marker.Key[2:])) == kmsg.ControlRecordKeyTypeAbort {
		delete(c.aborting, h.ProducerID)
	}
	return false, nil
}

func isErasure(batch []byte) bool {
	_, ok, _ := record.ParseErasure(batch)
	return ok
}

func (c *converter) fill(to int64) {
	c.out.Batches = append(c.out.Batches, holes(c.covered, to)...)
	c.covered = to
}

// Holes returns the batches without records that span the offsets from … to-1.
func Holes(from, to int64) ([][]byte, error) {
	if to-from > maxGap {
		return nil, fmt.Errorf("the gap from offset %d to %d exceeds the limit of 2^44 offsets", from, to)
	}
	return holes(from, to), nil
}

func holes(from, to int64) (batches [][]byte) {
	for all := record.AppendHole(nil, from, to, -1); len(all) > 0; all = all[record.HeaderLen:] {
		batch := all[:record.HeaderLen:record.HeaderLen]
		h, _ := record.ParseHeader(batch) // it was just built
		record.Detach(batch, h, 0)
		batches = append(batches, batch)
	}
	return batches
}

// cut returns a batch without its offsets below from.
func cut(batch []byte, h *record.Header, from int64, maxBatch int) ([]byte, error) {
	var r record.Reader
	if _, err := r.Reset(batch, 0); err != nil {
		return nil, err
	}
	b := record.NewBuilder(h.Codec())
	b.Reset(from, h.LeaderEpoch)
	b.AddAttributes(h.Attributes & nodeMarks) // otherwise the leader's headers would count as a client's
	if h.LogAppendTime() {
		b.SetAppendTime(h.MaxTimestamp)
	}
	for rec := (record.Record{}); r.Next(&rec); {
		if rec.Offset >= from {
			b.AppendAt(rec.Offset, rec.Timestamp, rec.Key, rec.Value, rec.Headers)
		}
	}
	if b.Count() == 0 {
		b.SetCodec(record.CodecNone)
		b.Reset(from, h.LeaderEpoch)
	}
	if h.BaseSequence >= 0 && !h.Transactional() { // a standby needs the producer's epoch and sequence
		b.SetProducer(h.ProducerID, h.ProducerEpoch, int32((int64(h.BaseSequence)+from-h.BaseOffset)&math.MaxInt32))
	}
	b.SetLastOffset(h.LastOffset())
	if batch = b.Build(nil); len(batch) > maxBatch {
		return nil, record.ErrTooLarge
	}
	return batch, r.Err()
}
