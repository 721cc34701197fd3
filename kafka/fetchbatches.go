package kafka

import (
	"context"
	"math"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// This file removes empty batches from Fetch responses, because clients mishandle them. KafkaJS and librdkafka advance
// their position only when they see a record, and kafka-go panics or starts over. If a read finds nothing but empty
// batches, the response has a record.Placeholder instead, which moves the client past them.
//
// Kafka rarely sends empty batches, but a Chronik log can hold them. Replication and restores write them to fill the
// gaps left by compaction, and earlier releases left one at the end of an idle compacted log.

// fromKafkaGo reports whether the client is kafka-go's Reader. That client would deliver aborted batches and Chronik's
// fence control records to the application, so its responses must omit both. It is recognized by sending Fetch version
// 10 without a leader epoch. Sarama and Java clients do send an epoch in that version.
func (f *fetch) fromKafkaGo(p *fetchPart) bool { return f.version == 10 && p.currentEpoch < 0 }

// fetchWithoutPlaceholders is the Fetch version of kafka-python 2.0.2, which would deliver a record.Placeholder as a
// message. This version gets empty batches instead, which that client skips if the response also has a record.
const fetchWithoutPlaceholders = 4

// maxSkippingReads limits how often one partition is read in search of a batch that can be sent.
const maxSkippingReads = 16

// readBatches reads the batches to send for a partition. Unless the client is at the end of the
// readable log, they include at least one record or marker, so that the client's position advances.
func (f *fetch) readBatches(ctx context.Context, read readFunc, p *fetchPart, req server.ReadRequest) (server.ReadResult, error) {
	from, mirror := req.Offset, f.call.clientID == mirrorClientID && !f.oldMirror
	for reads := 1; ; reads++ {
		found, err := read(ctx, req)
		if err == nil && mirror {
			found.Batches, err = insertLastBatches(found.Batches, req.Offset, req.MaxBytes, func() ([]partition.ActiveProducer, error) {
				return f.k.logs.ActiveProducers(req.Topic, req.Partition)
			})
		}
		if err != nil || len(found.Batches) == 0 {
			return found, err
		}
		s := selection{from: req.Offset, end: found.Offsets.HighWatermark, kafkaGo: f.fromKafkaGo(p), aborted: found.Aborted}
		s.keepsEmpty, s.mirror = f.version == fetchWithoutPlaceholders, mirror
		if req.Isolation == partition.ReadCommitted {
			s.end = min(s.end, found.Offsets.LastStable)
		}
		if found.Batches, err = s.apply(found.Batches); err != nil || len(found.Batches) > 0 {
			return found, err
		}
		if s.next >= s.end || s.skippedAborted || reads == maxSkippingReads {
			found.Batches, found.Aborted = s.placeholder(from), nil
			if s.keepsEmpty {
				found.Batches = record.AppendHole(nil, from, s.next, s.epoch)
			}
			return found, nil
		}
		req.Offset = s.next
	}
}

// selection chooses which batches of one read are sent to the client.
type selection struct {
	from, end  int64 // the offset at which the read began, and the end offset of the readable log
	kafkaGo    bool
	mirror     bool
	keepsEmpty bool                      // send all batches unchanged, starting at the first one with a record
	aborted    []plog.AbortedTransaction // aborted transactions that start after the current batch
	markers    map[int64]int64           // by producer id, the marker offset of its latest aborted transaction

	next           int64 // the offset after the last batch seen
	epoch          int32 // the leader epoch of the last batch seen
	skippedAborted bool
}

// apply returns the batches to send. It copies the input only if some batches are omitted or changed.
func (s *selection) apply(batches []byte) ([]byte, error) {
	var out []byte
	unchanged := 0 // batches[unchanged:at] is to be sent as it is
	for at := 0; at < len(batches); {
		h, err := record.ParseHeader(batches[at:])
		if err != nil {
			return nil, err
		}
		batch := batches[at : at+h.Size()]
		s.next, s.epoch = h.NextOffset(), h.LeaderEpoch
		last, send := s.choose(&h, batch)
		if send && s.keepsEmpty {
			return batches[at:], nil
		}
		if !send || last < h.LastOffset() {
			out = append(out, batches[unchanged:at]...)
			unchanged = at + len(batch)
			if send {
				out = record.AppendShortened(out, batch, last)
			}
		}
		at += len(batch)
	}
	if len(out) == 0 {
		return batches[unchanged:], nil
	}
	return append(out, batches[unchanged:]...), nil
}

// choose reports whether to send a batch, and returns the last offset that its header should state.
func (s *selection) choose(h *record.Header, batch []byte) (last int64, send bool) {
	switch {
	case s.mirror: // A standby derives a producer's sequence from the header, even if the records are removed.
		return h.LastOffset(), !isHole(h)
	case h.Count == 0, s.kafkaGo && h.Control() && !h.Transactional():
		return 0, false
	case s.kafkaGo && s.isAborted(h):
		s.skippedAborted = true
		return 0, false
	case h.Count > h.LastOffsetDelta, h.BaseOffset >= s.from && h.NextOffset() < s.end:
		return h.LastOffset(), true
	}
	// Compaction has removed records from this batch, so the offset range in its header may extend past its last
	// record. Skip the batch if it has no record at or after the fetch offset. If it is the last readable batch, end
	// its range at its last record. The client then fetches again, and gets a placeholder for the remaining offsets.
	last = lastRecord(h, batch)
	if h.NextOffset() < s.end {
		return h.LastOffset(), last >= s.from
	}
	return last, last >= s.from
}

// isAborted reports whether a batch belongs to an aborted transaction. Call it in offset order.
func (s *selection) isAborted(h *record.Header) bool {
	for ; len(s.aborted) > 0 && s.aborted[0].FirstOffset <= h.BaseOffset; s.aborted = s.aborted[1:] {
		if s.markers == nil {
			s.markers = map[int64]int64{}
		}
		s.markers[s.aborted[0].ProducerID] = s.aborted[0].MarkerOffset
	}
	return h.Transactional() && h.BaseOffset < s.markers[h.ProducerID]
}

// lastRecord returns the offset of a batch's last record. If the batch cannot be decoded, it returns
// the last offset in the header, so the batch is sent unchanged and the client reports the error.
func lastRecord(h *record.Header, batch []byte) (offset int64) {
	var r record.Reader
	_, err := r.Reset(batch, 0) // no size limit: the batch was checked when it was produced
	for rec := (record.Record{}); r.Next(&rec); {
		offset = rec.Offset
	}
	if err != nil || r.Err() != nil {
		return h.LastOffset()
	}
	return offset
}

// placeholder returns a batch that advances the client's position, currently from, past the omitted batches.
//
// kafka-go would deliver the placeholder's record as a message. To avoid that, the record is put at from-1: kafka-go
// skips records below its fetch offset, and continues after their batch. This is not done after aborted batches,
// because kafka-go delivers transaction markers as messages anyway.
func (s *selection) placeholder(from int64) []byte {
	last := s.next - 1
	if s.kafkaGo && !s.skippedAborted {
		return record.Placeholder(from-1, min(last, from-2+math.MaxInt32), s.epoch)
	}
	return record.Placeholder(last, last, s.epoch)
}
