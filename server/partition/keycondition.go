package partition

import (
	"fmt"

	"github.com/chroniklog/chronik/storage/record"
)

// KeyCheck is the kind of a KeyCondition.
type KeyCheck uint8

const (
	// KeyAny is no condition.
	KeyAny KeyCheck = iota
	// KeyLastAt requires that the key's last record has the offset, or with NoOffset that there is none.
	KeyLastAt
	// KeyContinues is KeyLastAt for a partition that must not start the key. It fails with ErrLayoutChanged instead.
	KeyContinues
	// KeyProbe never holds. Its error has the offset of the key's last record, even if that has expired.
	KeyProbe
	// KeyExpiredAt requires that the key's last record has the offset, although it has expired.
	KeyExpiredAt
	// KeyOpen requires only what every append does: that the key's stream is not closed.
	KeyOpen
	// KeyDecidedAt is KeyLastAt for a sender that has read that record, and has applied the rules of its own protocol. It
	// passes in a closed stream, and its batch may exceed max.message.bytes up to MaxDecidedBytes.
	KeyDecidedAt
)

// MaxDecidedBytes limits an append with KeyDecidedAt, whose records must be stored together.
const MaxDecidedBytes = 16 << 20

// KeyCondition is a condition on the last record of an append's key, on any topic.
type KeyCondition struct {
	Check  KeyCheck
	Offset int64
	// Layout, unless zero, must be the topic's. The sender has chosen the partition by it.
	Layout Layout
}

func (c *Conditions) onKey() bool {
	return c.IfKeyOffset >= 0 || c.IfKeyAbsent || c.Key.Check != KeyAny
}

// LastRecord describes the last record of a key. Its Offset is NoOffset if there is none.
type LastRecord struct {
	KeyState
	Expiry        int64
	Transactional bool
	Producer      int64
	Timestamp     int64 // the highest of its batch
	// OfStream is set if its batch has record.MarkStream, and Closed if it also closes the stream.
	OfStream, Closed bool
}

// NoRecord describes a key without a record.
func NoRecord() LastRecord { return LastRecord{KeyState: KeyState{Offset: NoOffset}} }

// LastRecordOf describes a record of the batch h.
func LastRecordOf(h *record.Header, r *record.Record) LastRecord {
	return LastRecord{KeyState{r.Offset, r.Value != nil}, ExpiryOf(r), h.Transactional(), h.ProducerID, h.MaxTimestamp, ofStream(h), closes(h, r)}
}

// TransactionAt reports whether a producer's transactional record belongs to its open transaction. If not,
// markerEnd is after the record's marker, or 0 if the marker is old.
func (s *State) TransactionAt(producer, offset int64) (open bool, markerEnd int64) {
	p := s.producers.byID[producer]
	if p == nil {
		return false, 0
	}
	return p.txnFirst != NoOffset && p.txnFirst <= offset, p.markerEnd
}

// CheckLastRecord completes a CheckRecord whose verdict is NeedKey. last is the key's last record that is not
// aborted, including staged ones. now is the wall clock.
func (s *State) CheckLastRecord(now int64, c *Conditions, last LastRecord) Verdict {
	if l := c.Key.Layout; l != (Layout{}) && l != s.cfg.Layout || c.Key.Check == KeyContinues && last.Offset == NoOffset {
		return reject(ErrLayoutChanged, 0)
	}
	if v := CheckOpen(&last); v.Final() && c.Key.Check != KeyProbe && c.Key.Check != KeyExpiredAt && c.Key.Check != KeyDecidedAt {
		return v
	}
	if !c.onKey() || c.Key.Check == KeyOpen {
		return Verdict{}
	}
	if s.InOpenTransaction(&last) {
		return reject(ErrKeyInTransaction, last.Offset+1)
	}
	current := last.Offset
	if s.cfg.Compact && last.Expiry <= now || c.Key.Check == KeyAny && !last.Live {
		current = NoOffset
	}
	var holds bool
	switch c.Key.Check {
	case KeyAny:
		holds = (!c.IfKeyAbsent || current == NoOffset) && (c.IfKeyOffset < 0 || c.IfKeyOffset == current)
	case KeyProbe:
		current = last.Offset
	case KeyLastAt, KeyContinues, KeyDecidedAt: // a reader of the key's history sees the tombstone of an expiry as its last record
		holds = c.Key.Offset == current || c.Key.Offset == last.Offset && !last.Live
	case KeyExpiredAt:
		holds = s.cfg.Compact && (c.Key.Offset == last.Offset || s.mutation.ExpireAnyValue)
	}
	switch {
	case holds:
		return Verdict{}
	case current == NoOffset || s.Undecided(s.end): // the result may depend on a marker
		return reject(&KeyPreconditionError{Current: current}, s.end)
	}
	return reject(&KeyPreconditionError{Current: current}, current+1)
}

// NextRecord is a further record of a RecordAppend, with the same key.
type NextRecord struct {
	Value     []byte
	Headers   []record.HeaderKV
	Timestamp int64 // like RecordAppend.Timestamp
}

// Count is the number of records in the append.
func (a *RecordAppend) Count() int32 { return int32(1 + len(a.Next)) }

func (a *RecordAppend) validKeyCondition() error {
	if a.Cond.Key.Check != KeyAny && a.Key == nil {
		return fmt.Errorf("%w: a condition on a key requires a key", ErrInvalidAppend)
	}
	for _, n := range a.Next {
		if next := (RecordAppend{Headers: n.Headers}); a.IdempotencyKey != "" && next.ImitatesIdempotency() {
			return fmt.Errorf("%w: the header %s is reserved", ErrInvalidAppend, IdempotencyHeader)
		}
	}
	return nil
}
