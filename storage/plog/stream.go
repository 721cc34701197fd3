package plog

import (
	"errors"
	"io"

	"github.com/chroniklog/chronik/storage/segment"
)

// Stream reads a segment's batches incrementally, so that they can be sent without buffering;
// see segment.Stream. After an error, the caller must discard all bytes read so far.
type Stream struct {
	*segment.Stream
	l    *Log
	view segment.Segment
	gen  uint64
}

// Stream returns a stream of the batches that Read would return, or that ReadCommitted would if committed is set.
// If it returns nil, the caller must use those methods instead. It returns nil if streaming has no advantage. It
// also does so if the range may have aborted or empty batches, because a stream cannot filter them out.
func (l *Log) Stream(from, limit int64, maxBytes int, committed bool) *Stream {
	l.mu.Lock()
	// Empty batches lie below the purged offset, but for what was stored before Open that may be only an estimate.
	holes := from < l.purged.Load() || l.cfg.Compact && from < l.replayedFrom
	if l.checkRange(from) != nil || l.tail.holds(from) || l.streamFailed || holes || committed && l.hasAborts {
		l.mu.Unlock()
		return nil
	}
	view, ok := l.find(from)
	gen := l.gen
	l.mu.Unlock()
	if !ok || l.prepareIndex(&view, false) != nil {
		return nil
	}
	s := view.Stream(l.s.segFiles, from, limit, maxBytes)
	if s == nil {
		return nil
	}
	return &Stream{Stream: s, l: l, view: view, gen: gen}
}

// Read implements io.Reader, and can return ErrCorrupt. After a read error, Log.Stream returns nil
// for this log, so that a retry uses Log.Read, which detects the error before any bytes are sent.
func (s *Stream) Read(p []byte) (int, error) {
	n, err := s.Stream.Read(p)
	switch {
	case errors.Is(err, io.EOF):
		return n, err
	case s.l.version().gen != s.gen:
		return 0, s.l.wrap("read", errTruncated)
	case err != nil:
		s.l.mu.Lock()
		s.l.streamFailed = true
		s.l.mu.Unlock()
		return 0, s.l.wrap("read", s.l.reportCorrupt(&s.view, err))
	}
	return n, nil
}
