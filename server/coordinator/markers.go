package coordinator

import (
	"sync"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
)

// markerReadBytes bounds one read of the log.
const markerReadBytes = 1 << 20

// markerReader follows a shard's log while offsets are undecided. Markers are the only
// records that the shard does not write itself: they come from transaction
// coordinators, from operators, and from the partition when it aborts an orphan.
// Reading them makes the shard agree with a later replay, regardless of their source.
type markerReader struct {
	reading sync.Mutex // one reader at a time; taken before shard.mu

	// Guarded by shard.mu once the shard has loaded.
	enabled    bool  // the log has been replayed
	next       int64 // no marker below this offset is still to be applied
	background bool  // a read that Tick started is running
}

// skipMarkers advances the reader to the high watermark if no offsets are undecided.
// Called with mu held, before transactional offsets are written.
func (s *shard) skipMarkers() {
	if len(s.undecided) > 0 {
		return
	}
	if o, err := s.c.o.Logs.Offsets(Topic, s.Partition); err == nil {
		s.markers.next = max(s.markers.next, o.HighWatermark)
	}
}

// startReadingMarkers finds the markers that nobody reports. Called with mu held.
func (s *shard) startReadingMarkers() {
	m := &s.markers
	if !m.enabled || m.background || len(s.undecided) == 0 {
		return
	}
	m.background = true
	s.Go(func() {
		s.readMarkers()
		s.mu.Lock()
		defer s.mu.Unlock()
		m.background = false
	})
}

// readMarkers applies the markers below the high watermark. After an error the offsets
// stay undecided until the next tick.
func (s *shard) readMarkers() {
	s.markers.reading.Lock()
	defer s.markers.reading.Unlock()
	o, err := s.c.o.Logs.Offsets(Topic, s.Partition)
	for more := true; more && err == nil; {
		more, err = s.readMarkersBetween(o.LogStart, o.HighWatermark)
	}
	if err != nil {
		s.c.o.Logger.Debug("transaction markers were not read", "partition", s.Partition, "error", err)
	}
}

// readMarkersBetween reads once, and reports whether it made progress.
func (s *shard) readMarkersBetween(start, end int64) (progress bool, err error) {
	s.mu.Lock()
	from, idle := max(s.markers.next, start), len(s.undecided) == 0
	s.mu.Unlock()
	if idle || from >= end {
		return false, nil
	}
	res, err := s.c.o.Logs.Read(s.c.shards.Context(), server.ReadRequest{
		Topic: Topic, Partition: s.Partition, Offset: from, MaxBytes: markerReadBytes,
	})
	if err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for rest := res.Batches; len(rest) > 0; {
		var batch []byte
		if batch, rest, err = record.Split(rest); err != nil {
			return false, err
		}
		h, err := record.ParseHeader(batch)
		if err == nil && h.Control() {
			err = s.applyMarker(batch, &h)
		}
		if err != nil {
			return false, err
		}
		s.markers.next = max(s.markers.next, h.NextOffset())
	}
	return s.markers.next > from, nil
}

// applyMarker takes the end of a transaction from a control batch. Called with mu held,
// or during the replay.
func (s *shard) applyMarker(batch []byte, h *record.Header) error {
	m, ok, err := record.ParseMarker(batch)
	if ok {
		s.decide(h.ProducerID, m.Commit, h.BaseOffset)
		s.forgetKept(h.ProducerID)
	}
	return err
}
