package plog

import "github.com/chroniklog/chronik/storage/record"

// AbortedTransaction says that a producer's transactional batches from FirstOffset up
// to its abort marker at MarkerOffset are aborted.
type AbortedTransaction struct{ ProducerID, FirstOffset, MarkerOffset int64 }

// ReadWithAborted is Read with a limit at or below the last stable offset. It also lists
// the aborted transactions that have a batch or their marker in the result, in the order
// in which they first appear there.
//
// Kafka clients need exactly this list. They skip a listed producer's batches until they see its marker, so
// listing another transaction, whose marker compaction may have removed, would hide committed records. The
// order matters because KafkaJS takes at most one entry from the list per record.
func (l *Log) ReadWithAborted(from, limit int64, maxBytes int) ([]byte, []AbortedTransaction, error) {
	b, f, err := l.readStable(from, limit, maxBytes)
	if err != nil || len(f) == 0 {
		return b, nil, err
	}
	var list []AbortedTransaction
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
	if err != nil {
		return nil, nil, l.wrap("read", err)
	}
	return b, list, nil
}

// ReadCommitted is Read with a limit at or below the last stable offset, for readers that
// know nothing of transactions. Batches without records replace the aborted ones, and
// abort markers read as commit markers, because nothing is left for them to abort.
func (l *Log) ReadCommitted(from, limit int64, maxBytes int) ([]byte, error) {
	b, f, err := l.readStable(from, limit, maxBytes)
	if err != nil || len(f) == 0 {
		return b, err
	}
	out := make([]byte, 0, len(b))
	err = eachBatch(b, func(h *record.Header, batch []byte) {
		if f.aborted(h) {
			out = record.AppendHole(out, h.BaseOffset, h.NextOffset(), h.LeaderEpoch)
		} else if _, marker := abortedBy(h, batch); marker {
			out = append(out, asCommit(h, batch)...)
		} else {
			out = append(out, batch...)
		}
	})
	if err != nil {
		return nil, l.wrap("read", err)
	}
	return out, nil
}

// asCommit turns an abort marker into a commit marker.
func asCommit(h *record.Header, b []byte) []byte {
	m, _, _ := record.ParseMarker(b) // cannot fail: the caller has already parsed the marker with abortedBy
	m.Commit = true
	b = m.Batch(h.MaxTimestamp)
	record.Place(b, h.BaseOffset, h.LeaderEpoch)
	return b
}

// readStable reads batches, then the abort markers that apply to them. It starts over if
// a truncation, a trim or compaction may have removed a marker between the two steps,
// because aborted batches would then appear committed.
func (l *Log) readStable(from, limit int64, maxBytes int) ([]byte, abortIndex, error) {
	for {
		before := l.version()
		b, err := l.Read(from, limit, maxBytes)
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

// eachBatch calls fn for each of the whole batches in b.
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
