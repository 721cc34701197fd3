package plog

import (
	"errors"
	"io"

	"github.com/chroniklog/chronik/storage/segment"
)

// Stream reads batches of a segment while they are sent on; see segment.Stream.
// After an error what was read is worth nothing.
type Stream struct {
	*segment.Stream
	l    *Log
	view segment.Segment
	gen  uint64
}

// Stream has the batches that Read would return or, with committed, that
// ReadCommitted would. It is nil where these do as well, or better, and where there
// may be batches without records, which the caller could not leave out.
func (l *Log) Stream(from, limit int64, maxBytes int, committed bool) *Stream {
	l.mu.Lock()
	holes := l.cfg.Compact || from < l.purged.Load()
	if l.checkRange(from) != nil || l.tail.holds(from) || l.damaged || holes || committed && l.aborting {
		l.mu.Unlock()
		return nil
	}
	view, ok := l.find(from)
	gen := l.gen
	l.mu.Unlock()
	if !ok || l.prepare(&view, false) != nil {
		return nil
	}
	s := view.Stream(l.s.segFiles, from, limit, maxBytes)
	if s == nil {
		return nil
	}
	return &Stream{Stream: s, l: l, view: view, gen: gen}
}

// Read reads the next bytes. ErrCorrupt; io.EOF after the last. After a failure there
// are no more streams of the log, so that whoever asks again is told by Log.Read.
func (s *Stream) Read(p []byte) (int, error) {
	n, err := s.Stream.Read(p)
	switch {
	case errors.Is(err, io.EOF):
		return n, err
	case s.l.version().gen != s.gen:
		return 0, s.l.wrap("read", errCut)
	case err != nil:
		s.l.mu.Lock()
		s.l.damaged = true
		s.l.mu.Unlock()
		return 0, s.l.wrap("read", s.l.corrupted(&s.view, err))
	}
	return n, nil
}
