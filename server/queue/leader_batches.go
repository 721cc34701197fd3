package queue

import "github.com/chroniklog/chronik/storage/record"

// batchSelection collects the records that a Kafka consumer has locked, by stored batch.
type batchSelection struct {
	parts []batchPart
	runs  []Run
}

// batchPart is the locked records of one stored batch, or one record from its dead letter.
type batchPart struct {
	located          // the first record
	spans   [][]byte // of adjacent encoded records
	size    int
	last    int64
}

// cost returns the bytes that a record adds to the response, at most.
func (s *batchSelection) cost(r located) int {
	switch {
	case r.batch == nil:
		return record.HeaderLen + r.size()
	case s.continues(r):
		return 0
	}
	return r.batch.header.Size()
}

// continues reports whether a record is in the same batch as the previous one.
func (s *batchSelection) continues(r located) bool {
	return r.batch != nil && len(s.parts) > 0 && s.parts[len(s.parts)-1].batch == r.batch
}

func (s *batchSelection) add(a acquired) {
	if last := len(s.runs) - 1; last >= 0 && s.runs[last].Last+1 == a.Offset && s.runs[last].Count == a.Count {
		s.runs[last].Last = a.Offset
	} else {
		s.runs = append(s.runs, Run{First: a.Offset, Last: a.Offset, Count: a.Count})
	}
	if !s.continues(a.located) {
		s.parts = append(s.parts, batchPart{located: a.located})
	}
	part := &s.parts[len(s.parts)-1]
	if len(part.spans) > 0 && part.last+1 == a.Offset {
		span := &part.spans[len(part.spans)-1]
		*span = (*span)[:len(*span)+len(a.encoded)] // the record follows it in the batch's body
	} else {
		part.spans = append(part.spans, a.encoded)
	}
	part.size, part.last = part.size+len(a.encoded), a.Offset
}

// encode returns batches that contain the records. A stored batch is sent as it is, unless the
// records are a small part of it. Consecutive batches of one read are not copied.
func (s *batchSelection) encode(epoch int32) (data []byte) {
	const slack = 1 << 10 // a batch this small is never worth rebuilding
	rebuild := s.mayOverlap()
	var aliased *storedBatch // the first batch of data, while data is a part of its chunk
	for _, part := range s.parts {
		switch b := part.batch; {
		case b == nil:
			r, builder := part.restored, record.NewBuilder(record.CodecNone)
			builder.Reset(r.Offset, epoch)
			builder.Append(r.Timestamp, r.Key, r.Value, r.Headers)
			data, aliased = builder.Build(data), nil
		case rebuild || b.header.Size() > 2*part.size+slack:
			data, aliased = record.AppendSubset(data, b.header, part.spans), nil
		case data == nil:
			data, aliased = b.raw(), b
		case aliased != nil && b.chunk == aliased.chunk && b.position == aliased.position+len(data):
			end := b.position + b.header.Size()
			data = b.chunk.data[aliased.position:end:end]
		default:
			data, aliased = append(data, b.raw()...), nil
		}
	}
	return data
}

// mayOverlap reports whether a stored batch could span the offsets of another part: a record that
// compaction has removed from it, or a second read of the same batch.
func (s *batchSelection) mayOverlap() bool {
	for i, part := range s.parts {
		if part.batch == nil || i > 0 && part.batch.header.BaseOffset < s.parts[i-1].batch.header.NextOffset() {
			return true
		}
	}
	return false
}
