package plog

import "github.com/chroniklog/chronik/storage/record"

// AbortedTransaction says that a producer's transactional batches from FirstOffset up
// to its abort marker at MarkerOffset are aborted.
type AbortedTransaction struct{ ProducerID, FirstOffset, MarkerOffset int64 }

// ReadWithAborted is Read with a limit at or below the last stable offset. It also lists
// the aborted transactions that have a batch or their marker in the result, in the order
// in which they first appear there.
//
// The list must have no extra entries. A Kafka client skips a listed producer's batches until it sees the abort
// marker. If compaction has removed the marker of an extra entry, the client would skip committed records too.
// The order matters for KafkaJS, which does not sort the list and takes at most one entry from it per record.
func (l *Log) ReadWithAborted(from, limit int64, maxBytes int) ([]byte, []AbortedTransaction, error) {
	b, f, err := l.readStable(from, limit, maxBytes, nil)
	if err != nil || len(f) == 0 {
		return b, nil, err
	}
	list, err := f.list(b)
	if err != nil {
		return nil, nil, l.wrap("read", err)
	}
	return b, list, nil
}

// ListAborted selects and orders the transactions that ReadWithAborted would return with these batches.
func ListAborted(batches []byte, aborted []AbortedTransaction) ([]AbortedTransaction, error) {
	if len(aborted) == 0 {
		return nil, nil
	}
	return indexOf(aborted).list(batches)
}

// HideAborted returns the batches as ReadCommitted would.
func HideAborted(batches []byte, aborted []AbortedTransaction) ([]byte, error) {
	if len(aborted) == 0 {
		return batches, nil
	}
	return indexOf(aborted).hide(batches)
}

// indexOf needs each producer's transactions in offset order.
func indexOf(aborted []AbortedTransaction) abortIndex {
	list := make([]abortedTxn, len(aborted))
	for i, a := range aborted {
		list[i] = abortedTxn{producer: a.ProducerID, first: a.FirstOffset, marker: a.MarkerOffset}
	}
	return newAbortIndex(list)
}

func (f abortIndex) list(b []byte) (list []AbortedTransaction, err error) {
	listed := map[int64]bool{} // marker offsets of the transactions that are already in list
	err = eachBatch(b, func(h *record.Header, batch []byte) {
		a, ok := f.lookup(h)
		if !ok {
			a, ok = abortedBy(h, batch)
		}
		if ok && a.first < a.marker && !listed[a.marker] { // as in Kafka, transactions without records are omitted
			listed[a.marker] = true
			list = append(list, AbortedTransaction{ProducerID: a.producer, FirstOffset: a.first, MarkerOffset: a.marker})
		}
	})
	return list, err
}

// ReadCommitted is Read for readers that know nothing of transactions. limit must not exceed the last
// stable offset. Aborted batches are replaced by empty ones. Abort markers then have nothing left to
// abort, so they are returned as commit markers.
func (l *Log) ReadCommitted(from, limit int64, maxBytes int) ([]byte, error) {
	return l.readCommitted(from, limit, maxBytes, nil)
}

func (l *Log) readCommitted(from, limit int64, maxBytes int, admit func(size int) bool) ([]byte, error) {
	b, f, err := l.readStable(from, limit, maxBytes, admit)
	if err != nil || len(f) == 0 {
		return b, err
	}
	b, err = f.hide(b)
	return b, l.wrap("read", err)
}

func (f abortIndex) hide(b []byte) ([]byte, error) {
	out := make([]byte, 0, len(b))
	err := eachBatch(b, func(h *record.Header, batch []byte) {
		if f.aborted(h) {
			out = record.AppendHole(out, h.BaseOffset, h.NextOffset(), h.LeaderEpoch)
		} else if _, marker := abortedBy(h, batch); marker {
			out = append(out, asCommit(h, batch)...)
		} else {
			out = append(out, batch...)
		}
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

func asCommit(h *record.Header, b []byte) []byte {
	m, _, _ := record.ParseMarker(b) // cannot fail: the caller has already parsed the marker with abortedBy
	m.Commit = true
	b = m.Batch(h.MaxTimestamp)
	record.Place(b, h.BaseOffset, h.LeaderEpoch)
	return b
}

// readStable reads batches, and then looks up the abort markers that apply to them. A truncation, a
// trim or compaction may remove a marker between these two steps. Aborted batches would then appear
// committed, so readStable starts over if that may have happened.
func (l *Log) readStable(from, limit int64, maxBytes int, admit func(size int) bool) ([]byte, abortIndex, error) {
	for {
		before := l.version()
		b, err := l.read(nil, from, limit, maxBytes, admit)
		if err != nil || len(b) == 0 || !before.hasAborts {
			return b, nil, err
		}
		l.s.opts.pause("markers")
		f, err := l.abortIndexFor(b)
		if err != nil {
			return nil, nil, l.wrap("read", err)
		}
		if l.version() == before && l.StartOffset() <= from {
			return b, f, nil
		}
	}
}

// abortIndexFor looks up the aborted transactions that overlap the batches in b.
func (l *Log) abortIndexFor(b []byte) (abortIndex, error) {
	first, next := int64(-1), int64(-1) // offset range of the transactional batches
	err := eachBatch(b, func(h *record.Header, _ []byte) {
		if h.Transactional() {
			if first < 0 {
				first = h.BaseOffset
			}
			next = h.NextOffset()
		}
	})
	if err != nil || first < 0 {
		return nil, err
	}
	list, err := l.abortedIn(first, next)
	return newAbortIndex(list), err
}

// logVersion is a value that changes whenever a truncation, a reset or compaction removes batches from a log.
type logVersion struct {
	gen, rewrites uint64
	hasAborts     bool // the log may contain abort markers
}

func (l *Log) version() logVersion {
	l.mu.Lock()
	defer l.mu.Unlock()
	return logVersion{gen: l.gen, rewrites: l.rewrites, hasAborts: l.hasAborts}
}

func eachBatch(b []byte, fn func(h *record.Header, batch []byte)) (err error) {
	var h record.Header
	for ; len(b) > 0; b = b[h.Size():] {
		if h, err = record.ParseHeader(b); err != nil {
			return err
		}
		fn(&h, b[:h.Size()])
	}
	return nil
}
