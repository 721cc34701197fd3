package partition

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/chroniklog/chronik/storage/record"
)

// MaxIdempotencyKey is the maximum length of an Idempotency-Key, in bytes.
const MaxIdempotencyKey = 255

// errKeyUseUnknown is retryable: the metadata that allows the append is on its way to this leader.
var errKeyUseUnknown = fmt.Errorf("%w: the leader has yet to learn that the topic's keys can end", ErrOffsetNotAvailable)

// Verdict is the result of checking an append. Unless Final reports true, the caller stages the append.
type Verdict struct {
	// Duplicate is set if the append was already applied. Answer then holds the original result.
	Duplicate bool
	Answer    Appended
	// Err, if not nil, is the reason why the append is rejected.
	Err error
	// Cites delays the response until the records that justify it are committed. The caller must not return
	// the duplicate or the error before the high watermark reaches this offset. Zero means no delay.
	Cites int64
	// NeedKey is set if the append has a condition on a key that is not in memory. The caller must
	// look the key up in the log, and pass the result to CheckLastRecord.
	NeedKey bool
	// NeedCoordinator is set if the transaction coordinator must confirm that the batch's
	// transaction is open. The caller then repeats the check.
	NeedCoordinator bool
}

// Final reports whether the verdict stops the append from being staged.
func (v *Verdict) Final() bool { return v.Duplicate || v.Err != nil || v.NeedKey || v.NeedCoordinator }

func reject(err error, cites int64) Verdict { return Verdict{Err: err, Cites: cites} }

// CheckRecord decides whether a record may be appended, without changing the state. now is a lower bound of
// the current time in Unix milliseconds; producers and idempotency keys that have expired by then are ignored.
// known is the result of looking up the record's key in the log, or nil. Only key conditions use it.
func (s *State) CheckRecord(now int64, a *RecordAppend, known *KnownKey) Verdict {
	if err := cmp.Or(s.checkLeaderAt(now, a.Pin), s.checkNotMirrored()); err != nil {
		return reject(err, 0)
	}
	if err := s.validRecord(a); err != nil {
		return reject(err, 0)
	}
	if a.Producer != nil {
		if v := s.checkSequence(now, a.Producer, a.Count(), a.Rejected); v.Final() {
			return v
		}
		if p := s.producers.byID[a.Producer.ID]; p != nil && p.txnFirst != NoOffset {
			return reject(ErrInTransaction, p.txnFirst+1)
		}
	}
	if a.IdempotencyKey != "" {
		if v := s.checkIdempotency(now, a); v.Final() {
			return v
		}
	}
	if err := s.checkCapacity(a.Acks); err != nil {
		return reject(err, 0)
	}
	if a.Stream && !s.cfg.Ends {
		return reject(errKeyUseUnknown, 0)
	}
	mayBeClosed := s.cfg.Ends && a.Key != nil
	if a.Cond == NoConditions {
		return Verdict{NeedKey: mayBeClosed}
	}
	if v := s.checkConditions(&a.Cond); v.Final() {
		return v
	}
	if a.Cond.Key.Check != KeyAny || mayBeClosed {
		return Verdict{NeedKey: true}
	}
	return s.checkKey(&a.Cond, a.Key, known)
}

// CheckBatch is like CheckRecord for a batch that a client built. A retried bulk upload may mix new and already stored
// records. The verdict is then not final and has Answer.Lines, and the caller must call a.KeepNew before staging.
func (s *State) CheckBatch(now int64, a *BatchAppend) Verdict {
	if err := cmp.Or(s.checkLeaderAt(now, a.Pin), s.checkNotMirrored()); err != nil {
		return reject(err, 0)
	}
	if err := s.validBatch(a); err != nil {
		return reject(err, 0)
	}
	if a.Upload != nil {
		if v, known := s.checkUpload(now, a); known {
			return v
		}
	}
	if h := &a.Header; h.ProducerID >= 0 {
		seq := ProducerSeq{ID: h.ProducerID, Epoch: h.ProducerEpoch, Seq: h.BaseSequence}
		v := s.checkSequence(now, &seq, h.Count, a.Rejected)
		if !s.cfg.LogAppendTime {
			v.Answer.Timestamp = -1
		}
		if v.Duplicate || errors.Is(v.Err, ErrStaleEpoch) {
			return v
		}
		if in := s.checkTransaction(a); in.Final() {
			return in
		}
		if v.Final() {
			return v
		}
	}
	if err := s.checkCapacity(a.Acks); err != nil {
		return reject(err, 0)
	}
	if a.Cond == NoConditions {
		return Verdict{}
	}
	return s.checkConditions(&a.Cond)
}

func (s *State) validRecord(a *RecordAppend) error {
	if len(a.IdempotencyKey) > MaxIdempotencyKey {
		return fmt.Errorf("%w: Idempotency-Key of %d bytes, at most %d are allowed",
			ErrInvalidAppend, len(a.IdempotencyKey), MaxIdempotencyKey)
	}
	if s.cfg.Compact && a.Key == nil {
		return fmt.Errorf("%w: the topic is compacted, send a key", record.ErrNullKey)
	}
	if !s.cfg.Compact && (a.Cond.IfKeyOffset >= 0 || a.Cond.IfKeyAbsent) {
		return ErrNotCompacted
	}
	if err := cmp.Or(validSequence(a.Producer), a.validKeyCondition()); err != nil {
		return err
	}
	size, check := a.Size(), a.Cond.Key.Check
	if size > s.cfg.MaxMessageBytes && check != KeyExpiredAt && (check != KeyDecidedAt || size > MaxDecidedBytes) {
		return fmt.Errorf("%w: the record is %d bytes, max.message.bytes is %d",
			record.ErrTooLarge, size, s.cfg.MaxMessageBytes)
	}
	return nil
}

// Size estimates the bytes of a batch that holds only this record, for comparison with max.message.bytes. The
// sizes added below are upper bounds. Their slack covers the 16 bytes of a.Owner, so those are not added.
func (a *RecordAppend) Size() int {
	size := record.HeaderLen + record.RecordSize(a.Key, a.Value, a.Headers)
	for i := range a.Next {
		size += record.RecordSize(a.Key, a.Next[i].Value, a.Next[i].Headers)
	}
	if a.IdempotencyKey != "" {
		size += idempotencyHeaderSize(a.IdempotencyKey)
	}
	return size
}

func (s *State) validBatch(a *BatchAppend) error {
	h := &a.Header
	allowed := int16(knownAttributes)
	if a.Upload != nil {
		allowed |= MarkUpload // a retried batch may already have the upload bits set
	}
	if !a.Unchecked {
		allowed |= record.MarkStream
	}
	switch {
	case !a.Unchecked && ofStream(h) && !s.cfg.Ends:
		return errKeyUseUnknown
	case a.Upload != nil && (a.Upload.count != h.Count || h.ProducerID >= 0):
		return fmt.Errorf("%w: the batch does not match its manifest", ErrInvalidAppend)
	case h.Control() || h.Transactional() != (a.Transaction != nil) || h.Transactional() && h.ProducerID < 0:
		return ErrTransactional
	case len(a.Batch) != h.Size() || h.Count <= 0:
		return fmt.Errorf("%w: the header does not describe the batch of %d bytes", ErrInvalidAppend, len(a.Batch))
	case h.Attributes&^allowed != 0:
		return fmt.Errorf("%w: unknown batch attributes %#x", ErrInvalidAppend, uint16(h.Attributes))
	case len(a.Batch)-a.Uncounted() > s.cfg.MaxMessageBytes:
		return fmt.Errorf("%w: the batch is %d bytes, max.message.bytes is %d",
			record.ErrTooLarge, len(a.Batch), s.cfg.MaxMessageBytes)
	case a.Cond.onKey():
		return fmt.Errorf("%w: key conditions apply to single records", ErrInvalidAppend)
	}
	if h.ProducerID < 0 || h.Transactional() && h.BaseSequence == record.NoSequence {
		return nil
	}
	return validSequence(&ProducerSeq{ID: h.ProducerID, Epoch: h.ProducerEpoch, Seq: h.BaseSequence})
}

func validSequence(p *ProducerSeq) error {
	if p != nil && (p.ID < 0 || p.Epoch < 0 || p.Seq < 0) {
		return fmt.Errorf("%w: producer id %d, epoch %d and sequence %d must not be negative",
			ErrInvalidAppend, p.ID, p.Epoch, p.Seq)
	}
	return nil
}

// checkMinISR rejects an acks=all append while the committed ISR is smaller than min.insync.replicas.
func (s *State) checkMinISR(acks Acks) error {
	if acks == AcksAll && len(s.isr.committed) < s.cfg.MinISR && !s.mutation.NoMinISR {
		return fmt.Errorf("%w: %d in sync, min.insync.replicas is %d",
			ErrNotEnoughReplicas, len(s.isr.committed), s.cfg.MinISR)
	}
	return nil
}

// checkCapacity throttles an append if the key index already holds its maximum of uncommitted writes. It
// also rejects an acks=all append if the ISR is too small.
func (s *State) checkCapacity(acks Acks) error {
	if len(s.keys.pending) >= s.keys.max && s.keys.pending[0].Offset >= s.hw {
		return &ThrottledError{RetryAfter: time.Second}
	}
	return s.checkMinISR(acks)
}

// checkConditions checks an append's fence token and expected offset (expect_offset) against the partition's.
func (s *State) checkConditions(c *Conditions) Verdict {
	if c.Fence != nil && *c.Fence != s.fence.token {
		return reject(ErrFenced, s.fence.offset+1)
	}
	if c.ExpectOffset != NoOffset && c.ExpectOffset != s.end {
		return reject(&OffsetConflictError{Expected: c.ExpectOffset, Current: s.end}, s.end)
	}
	return Verdict{}
}

// CheckFirst checks c for an append to a partition that does not exist yet, by treating that partition as empty.
func (c *Conditions) CheckFirst() error {
	if c.Key.Check != KeyAny && c.Key.Check != KeyOpen && c.Key.Offset != NoOffset {
		return &KeyPreconditionError{Current: NoOffset}
	}
	var empty State
	v := empty.checkConditions(c)
	return v.Err
}

// StageRecord assigns the next offset to a record that passed CheckRecord, and updates the producer,
// idempotency and key state. now is an upper bound of the current time in Unix milliseconds, and timestamp
// is the record's stored timestamp.
func (s *State) StageRecord(now int64, a *RecordAppend, timestamp int64) (offset int64) {
	offset = s.end
	s.end += int64(a.Count())
	if a.Producer != nil {
		s.producers.append(now, a.Producer, span{base: offset, count: a.Count(), timestamp: timestamp})
	}
	if a.IdempotencyKey != "" {
		s.idem.put(idemEntry{
			key: a.IdempotencyKey, owner: a.entryOwner(), hash: a.BodyHash, offset: offset, timestamp: timestamp, at: now,
		})
	}
	if s.keys.active && a.Key != nil {
		s.keys.stage(HashKey(a.Key), KeyState{Offset: offset, Live: a.Value != nil}, record.NoProducerID)
	}
	return offset
}

// StageBatch assigns offsets to a batch that passed CheckBatch, and returns its base offset. now is an
// upper bound of the current time in Unix milliseconds, and timestamp is the batch's largest stored
// timestamp. keys is the result of HashKeys for the batch; it is needed only if IndexesKeys reports true.
func (s *State) StageBatch(now int64, h *record.Header, timestamp int64, keys []BatchKey) (base int64) {
	base = s.end
	s.end += int64(h.LastOffsetDelta) + 1
	s.trackProducer(now, h, span{base: base, count: h.Count, timestamp: timestamp})
	s.stageKeys(base, h, keys)
	return base
}

func (s *State) stageKeys(base int64, h *record.Header, keys []BatchKey) {
	if !s.keys.active {
		return
	}
	producer := record.NoProducerID
	if h.Transactional() {
		producer = h.ProducerID
	}
	for i := range keys {
		s.keys.stage(keys[i].Hash, KeyState{Offset: base + int64(keys[i].Delta), Live: keys[i].Live}, producer)
	}
}

// trackProducer adds a batch to its producer's recent batches, and opens a transaction if the batch begins one.
func (s *State) trackProducer(now int64, h *record.Header, b span) {
	if h.ProducerID < 0 {
		return
	}
	if h.BaseSequence >= 0 {
		s.producers.append(now, &ProducerSeq{ID: h.ProducerID, Epoch: h.ProducerEpoch, Seq: h.BaseSequence}, b)
	}
	if h.Transactional() {
		s.beginTxn(s.producers.markActive(now, h.ProducerID, h.ProducerEpoch), b.base)
	}
}

// nextSequence returns the sequence that follows count records starting at seq. Sequences wrap at 2^31.
func nextSequence(seq, count int32) int32 {
	return int32((int64(seq) + int64(count)) & math.MaxInt32)
}
