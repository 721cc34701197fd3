package partition

import (
	"cmp"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/storage/record"
)

// The records of one key are a stream. Its last record decides whether it is closed and when it expires. An expiry
// takes effect only through an erasure marker, so no later write can bring an expired history back.

// ClosedHeader marks the record that closes a stream. It counts only in a batch with record.MarkStream.
const ClosedHeader = "chronik-closed"

// StateHeader begins the names of the headers in which a protocol keeps the state of a stream. They too count only in such a batch.
const StateHeader = "chronik-stream"

// KeyStream is the committed state of a key's stream in one partition.
type KeyStream struct {
	Start           int64 // the key's records below this offset are erased
	ErasedAt        int64 // the time of that erasure, in Unix milliseconds, or 0
	Last            int64 // the offset of its last record, or NoOffset
	Closed, Expires bool
	HighWatermark   int64 // of the lookup
}

// StreamHeaders returns a copy of the headers of a record for a batch with record.MarkStream. It omits those that
// a client has copied from another record, which would take effect there.
func StreamHeaders(headers []record.HeaderKV) []record.HeaderKV {
	return slices.DeleteFunc(slices.Clone(headers), func(h record.HeaderKV) bool {
		return isExpiry(h) || h.Key == ClosedHeader || strings.HasPrefix(h.Key, StateHeader)
	})
}

// Closing returns the headers of a record that closes its stream.
func Closing(headers []record.HeaderKV) []record.HeaderKV {
	return append(slices.Clip(headers), record.HeaderKV{Key: ClosedHeader, Value: []byte("true")})
}

func ofStream(h *record.Header) bool { return h.Attributes&record.MarkStream != 0 }

func closes(h *record.Header, r *record.Record) bool {
	return ofStream(h) && slices.ContainsFunc(r.Headers, func(h record.HeaderKV) bool { return h.Key == ClosedHeader })
}

// StreamExpiry returns when the history that ends with a record is erased. late is plog.Log.LateArrivalOf.
func (c Config) StreamExpiry(last *LastRecord, late func(offset int64) int64) int64 {
	switch ttl := c.KeyTTL.Milliseconds(); {
	case last.Offset == NoOffset, c.Compact:
		return Never
	case last.OfStream && last.Expiry != Never:
		return last.Expiry
	case ttl == 0:
		return Never
	default:
		since := last.Timestamp
		if arrived := late(last.Offset); since < arrived-ttl/2 { // a backfill must not expire while it is written
			since = arrived
		}
		return since + min(ttl, Never-max(since, 0))
	}
}

// InOpenTransaction reports whether a record belongs to a transaction that has not ended.
func (s *State) InOpenTransaction(last *LastRecord) bool {
	open, _ := s.TransactionAt(last.Producer, last.Offset)
	return open && last.Transactional
}

// CheckOpen rejects an append to a closed stream.
func CheckOpen(last *LastRecord) Verdict {
	if last.Closed {
		return reject(&StreamClosedError{Offset: last.Offset}, last.Offset+1)
	}
	return Verdict{}
}

// RejectKeys gives the new records of an upload's batch the rejections of their keys. accepted comes from CheckBatch.
func (s *State) RejectKeys(a *BatchAppend, accepted Verdict, rejections map[string]Verdict, maxDecompressed int) Verdict {
	v, spans := Verdict{Cites: accepted.Cites}, []LineSpan{{Count: a.Header.Count}}
	if accepted.Answer.Lines != nil {
		spans = accepted.Answer.Lines.Spans
	}
	var reader record.Reader
	var rec record.Record
	_, err := reader.Reset(a.Batch, maxDecompressed)
	results, next := new(LineResults), s.end
	for _, span := range spans {
		for i := int32(0); i < span.Count && err == nil && reader.Next(&rec); i++ {
			sp := span
			sp.Index, sp.Offset = span.Index+i, span.Offset+int64(i)
			if rejection, ok := rejections[string(rec.Key)]; sp.isNew() && ok && rec.Key != nil {
				sp, v.Cites = LineSpan{Index: sp.Index, Err: rejection.Err}, max(v.Cites, rejection.Cites)
			} else if sp.isNew() {
				sp.Offset = next
				next++
			}
			results.add(sp)
		}
	}
	if err := cmp.Or(err, reader.Err()); err != nil {
		return reject(err, 0)
	}
	return s.answerLines(v, results, next)
}

// CheckErasure decides whether an erasure marker may be appended. A fence token does not prevent that.
func (s *State) CheckErasure(now int64) error {
	if err := cmp.Or(s.checkLeaderAt(now, 0), s.checkNotMirrored()); err != nil {
		return err
	}
	if !s.cfg.Erases {
		return errKeyUseUnknown
	}
	return s.checkMinISR(AcksAll)
}

// StageErasure assigns the next offset to a marker that has passed CheckErasure.
func (s *State) StageErasure() (offset int64) {
	s.end++
	return s.end - 1
}
