package read

import "errors"

// Errors of the Broker and the Authorizer are returned unchanged. These are the engine's own.
var (
	// ErrTopicRecreated means that the topic has a different id than the read or its cursor.
	ErrTopicRecreated = errors.New("the topic was deleted and re-created")
	// ErrTooManyPartitions means that the read needs a cursor for more than MaxPartitions.
	ErrTooManyPartitions = errors.New("too many partitions for one read")
	// ErrMaySkip means that a trim has made the cursor of a wide topic inexact.
	ErrMaySkip = errors.New("the topic was trimmed, so records could be skipped")
	// ErrTooManyScans means that no slot of the ScanLimiter became free in time.
	ErrTooManyScans = errors.New("too many searches are running")
	// ErrTooManyOpenScans means that the ScanLimiter stayed at its limit of started scans, paused ones included.
	ErrTooManyOpenScans = errors.New("too many searches are open")
	// ErrUnreadable means that a stored batch cannot be decoded.
	ErrUnreadable = errors.New("a stored batch cannot be decoded")
	// ErrRebalanced interrupts the wait of a group member.
	ErrRebalanced = errors.New("the member's assignment has changed")

	// ErrBadCursor means that Options.Cursor cannot be decoded.
	ErrBadCursor = errors.New("invalid cursor")
	// ErrCursorMismatch means that the cursor belongs to a different read. The next four are
	// the mismatches that a client can fix by sending the cursor with another kind of read.
	ErrCursorMismatch  = errors.New("the cursor belongs to a different read")
	ErrCursorOfSeveral = errors.New("the cursor belongs to several topics")
	ErrCursorOfTopic   = errors.New("the cursor belongs to a single topic")
	ErrCursorOfKeys    = errors.New("the cursor belongs to a key listing")
	ErrCursorOrder     = errors.New("the cursor has a different order")
)

var errRecordGone = errors.New("the record can no longer be read")

// Error adds details to one of the errors above.
type Error struct {
	Err        error
	Topic      string // if the error concerns one
	Partitions int32  // of Topic, for ErrTooManyPartitions
	Order      Order  // of the cursor, for ErrCursorOrder
	Reason     string // for ErrBadCursor and ErrCursorMismatch; clients see it
	Cause      error  // for ErrUnreadable
}

func (e *Error) Error() string { return e.Err.Error() }

// Unwrap leaves out Cause: an error of package record would blame the client's input.
func (e *Error) Unwrap() error { return e.Err }

func unreadable(err error) error {
	if err == nil {
		return nil
	}
	return &Error{Err: ErrUnreadable, Cause: err}
}
