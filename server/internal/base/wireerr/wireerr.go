// Package wireerr carries an error from one node to another as a code and a text. The
// code stands for one sentinel error. The receiver gets an error with the same text that
// matches this sentinel and nothing else that the original wrapped.
//
// Package forward writes both into a binary message, and package transactions into JSON.
package wireerr

import "errors"

// ErrOutcomeUnknown means that a request may have been applied. Package partition exports it.
var ErrOutcomeUnknown = errors.New("outcome unknown")

// Table maps codes to sentinel errors. Code 0 means "not in the table". A code is never
// reused, because nodes of different releases run in one cluster.
type Table map[uint8]error

// Code returns the lowest code whose sentinel err matches, or 0. If the table has
// ErrOutcomeUnknown, that takes precedence: its cause alone would claim that
// nothing was applied.
func (t Table) Code(err error) (lowest uint8) {
	for code, sentinel := range t {
		switch {
		case !errors.Is(err, sentinel):
		case sentinel == ErrOutcomeUnknown:
			return code
		case lowest == 0 || code < lowest:
			lowest = code
		}
	}
	return lowest
}

// Narrow returns an error with err's text that matches only ErrOutcomeUnknown
// or one sentinel of t, or err itself if it matches neither. Call it before err is encoded
// with a larger table, where one of its causes might have a lower code.
func (t Table) Narrow(err error) error {
	if errors.Is(err, ErrOutcomeUnknown) {
		return New(err.Error(), ErrOutcomeUnknown)
	}
	if code := t.Code(err); code != 0 {
		return New(err.Error(), t[code])
	}
	return err
}

// New returns an error that has exactly this text and wraps cause.
func New(text string, cause error) error { return &remoteError{text, cause} }

type remoteError struct {
	text  string
	cause error
}

func (e *remoteError) Error() string { return e.text }
func (e *remoteError) Unwrap() error { return e.cause }
