package kafka

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

//test:quick
func TestInsertLastBatches(t *testing.T) {
	t.Parallel()
	producer := func(id, offset int64, count int32) partition.ActiveProducer {
		return partition.ActiveProducer{
			ID: id, Epoch: 3, LastTimestamp: 5, LastBatchOffset: offset, LastBatchCount: count, Transaction: partition.NoOffset, CoordinatorEpoch: -1,
		}
	}
	transactional := producer(9, 1, 1)
	transactional.CoordinatorEpoch = 0
	for _, c := range []struct {
		name, log string // A word is a batch of records or a hole, with its first and last offsets.
		from      int64
		maxBytes  int
		producers []partition.ActiveProducer
		want      string // A number is the id of an inserted batch's producer.
	}{
		{name: "no gap", log: "d0-1 d2-2", want: "d0-1 d2-2"},
		{name: "gaps", log: "d2-2 d5-5", producers: []partition.ActiveProducer{producer(1, 4, 1), producer(2, 0, 2), producer(3, 2, 1), producer(4, 3, 1)},
			want: "2@0-1 d2-2 4@3-3 1@4-4 d5-5"},
		{name: "a hole", log: "d0-0 h1-4", producers: []partition.ActiveProducer{producer(1, 2, 2), producer(2, 5, 1)}, want: "d0-0 1@2-3 h1-4"},
		{name: "the size limit", log: "d3-3", maxBytes: 2 * record.HeaderLen,
			producers: []partition.ActiveProducer{producer(1, 0, 1), producer(2, 1, 1), producer(3, 2, 1)}, want: "1@0-0 2@1-1"},
		{name: "a limit below the first batch", log: "d1-1", maxBytes: 1, producers: []partition.ActiveProducer{producer(1, 0, 1)}, want: "1@0-0"},
		{name: "two holes", log: "h0-1 h2-3", producers: []partition.ActiveProducer{producer(1, 1, 2)}, want: "h0-1 1@1-2 h2-3"},
		{name: "around the fetch offset", log: "h0-5", from: 3, producers: []partition.ActiveProducer{producer(1, 0, 2), producer(2, 2, 2)}, want: "2@2-3 h0-5"},
		{name: "an overlap with records", log: "d0-0 d3-3", producers: []partition.ActiveProducer{producer(1, 0, 2)}, want: "d0-0 d3-3"},
		{name: "a transactional producer", log: "d2-2", producers: []partition.ActiveProducer{transactional}, want: "d2-2"},
	} {
		var batches []byte
		for word := range strings.FieldsSeq(c.log) {
			var first, last int64
			if _, err := fmt.Sscanf(word[1:], "%d-%d", &first, &last); err != nil {
				t.Fatal(err)
			}
			b := record.NewBuilder(record.CodecNone)
			b.Reset(first, 0)
			if word[0] == 'd' {
				b.Append(0, nil, nil, nil)
			}
			b.SetLastOffset(last)
			batches = b.Build(batches)
		}
		batches, err := insertLastBatches(batches, c.from, cmp.Or(c.maxBytes, 1000), func() ([]partition.ActiveProducer, error) {
			if c.producers == nil {
				t.Errorf("%s: the producers were listed", c.name)
			}
			return c.producers, nil
		})
		var got []string
		for err == nil && len(batches) > 0 {
			var h record.Header
			h, err = record.ParseHeader(batches)
			kind := "d"
			if isHole(&h) {
				kind = "h"
			} else if h.Count == 0 {
				kind = fmt.Sprint(h.ProducerID, "@")
				if h.ProducerEpoch != 3 || h.MaxTimestamp != -1 || (h.BaseSequence+h.LastOffsetDelta)<<1 != 0 { // The sequence wraps at 2^31.
					t.Errorf("%s: the batch has a wrong epoch, timestamp or sequence: %+v", c.name, h)
				}
			}
			got, batches = append(got, fmt.Sprintf("%s%d-%d", kind, h.BaseOffset, h.LastOffset())), batches[h.Size():]
		}
		if strings.Join(got, " ") != c.want || err != nil {
			t.Errorf("%s: %q, %v; want %q", c.name, got, err, c.want)
		}
	}
}
