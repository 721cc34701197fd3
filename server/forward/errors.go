package forward

import (
	"errors"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/partition"
)

// Errors maps codes to the sentinel errors that other nodes recognize, as wireerr.Table does.
// A code is never reused, and 0 means "not in the table".
type Errors map[uint8]error

// encode returns the payload of an error response: the code, two details and the text.
func (t Errors) encode(err error) []byte {
	e := encoder{b: []byte{wireerr.Table(t).Code(err)}}
	a, b := detail(err)
	e.i64(a)
	e.i64(b)
	e.str(err.Error())
	return e.b
}

// decode reverses encode. An error whose code is not in the table matches unlisted.
func (t Errors) decode(b []byte, unlisted error) error {
	d := newDecoder(b)
	n := d.Byte()
	x, y := d.Varint(), d.Varint()
	text := d.str()
	if err := d.End(ErrMalformed); err != nil {
		return err
	}
	sentinel, ok := t[n]
	if !ok {
		return wireerr.New("leader: "+text, unlisted)
	}
	return wireerr.New(text, detailed(sentinel, x, y))
}

// detail returns the numeric fields of a typed error.
func detail(err error) (a, b int64) {
	var (
		notLeader *partition.NotLeaderError
		trimmed   *partition.OffsetTrimmedError
		beyond    *partition.OffsetBeyondEndError
		throttled *partition.ThrottledError
		conflict  *partition.OffsetConflictError
		key       *partition.KeyPreconditionError
		closed    *partition.StreamClosedError
		gap       *partition.SequenceGapError
	)
	switch {
	case errors.As(err, &notLeader):
		// The previous release reads only the lower half.
		return int64(notLeader.Leader), int64(notLeader.Resumed)<<32 | int64(uint32(notLeader.Epoch))
	case errors.As(err, &trimmed):
		return trimmed.Offset, trimmed.LogStart
	case errors.As(err, &beyond):
		return beyond.Offset, beyond.HighWatermark
	case errors.As(err, &throttled):
		return int64(throttled.RetryAfter), 0
	case errors.As(err, &conflict):
		return conflict.Expected, conflict.Current
	case errors.As(err, &key):
		return key.Current, 0
	case errors.As(err, &closed):
		return closed.Offset, 0
	case errors.As(err, &gap):
		return int64(gap.Expected), int64(gap.Got)
	}
	return 0, 0
}

// detailed reverses detail: it returns the typed error of a sentinel, if it has one.
func detailed(sentinel error, a, b int64) error {
	switch sentinel {
	case partition.ErrNotLeader:
		return &partition.NotLeaderError{Leader: int32(a), Epoch: int32(b), Resumed: max(int32(b>>32), 0)}
	case partition.ErrOffsetTrimmed:
		return &partition.OffsetTrimmedError{Offset: a, LogStart: b}
	case partition.ErrOffsetBeyondEnd:
		return &partition.OffsetBeyondEndError{Offset: a, HighWatermark: b}
	case partition.ErrThrottled:
		return &partition.ThrottledError{RetryAfter: time.Duration(a)}
	case partition.ErrOffsetConflict:
		return &partition.OffsetConflictError{Expected: a, Current: b}
	case partition.ErrKeyPrecondition:
		return &partition.KeyPreconditionError{Current: a}
	case partition.ErrStreamClosed:
		return &partition.StreamClosedError{Offset: a}
	case partition.ErrSequenceGap:
		return &partition.SequenceGapError{Expected: int32(a), Got: int32(b)}
	}
	return sentinel
}
