package backup

import (
	"cmp"
	"io"
	"maps"
	"slices"
	"sort"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/storage/record"
)

// A gap may have had transaction markers. Without them, aborted records would look committed, and an open transaction
// would block read_committed consumers forever. So a gap gets a new marker for each transaction that ended in it. The
// footers of objects tell the outcome. A transaction whose outcome is unknown is aborted, and reported.

// transactionStart identifies a transaction by its first intact batch.
type transactionStart struct{ producer, first int64 }

// outcome is zero if it is unknown.
type outcome struct {
	committed bool
	aborted   logobject.Aborted
}

// unmarked is a transaction up to a gap that has no offset left for its marker.
type unmarked struct {
	until int64
	outcome
}

const lostMarker = "a transaction is not restored, because its marker is lost"

// gapWriter writes the intact batches of a log, and records its gaps.
type gapWriter struct {
	*damagedLog
	out io.Writer

	next     int64         // the offsets below it are written or lost
	last     record.Header // of the last written batch
	unfilled *Gap          // the gap after that batch
	damage   error         // the first, even if it has cost no record

	producers producers
	outcomes  map[int64]outcome             // of the open transactions, by producer
	crossed   map[int64][]int64             // the starts of a producer's transactions that have reached a gap since its last marker
	unmarked  map[transactionStart]unmarked // found by this read
	omitting  map[int64]unmarked            // by producer

	footer  *logobject.Footer
	aborted map[int64][]logobject.Aborted // of footer, by producer
}

func newGapWriter(out io.Writer, d *damagedLog) *gapWriter {
	d.gaps = nil
	return &gapWriter{
		damagedLog: d, out: out, next: d.log.Start, producers: producers{}, outcomes: map[int64]outcome{},
		crossed: map[int64][]int64{}, unmarked: map[transactionStart]unmarked{}, omitting: map[int64]unmarked{},
	}
}

// lose gives up the remaining offsets below to, unless cause is nil.
func (w *gapWriter) lose(to int64, cause error) {
	w.damage = cmp.Or(w.damage, cause)
	if cause == nil || to <= w.next {
		return
	}
	if w.unfilled == nil {
		w.unfilled = &Gap{Offsets: &storestatus.Span{First: w.next}, Reason: reasonOf(cause)}
	}
	w.unfilled.Offsets.Last, w.next = to-1, to
}

// skip passes the offsets that compaction has removed.
func (w *gapWriter) skip(to int64) { w.next = max(w.next, to) }

// add ignores a batch that it has already written. footer may be nil.
func (w *gapWriter) add(batch []byte, h *record.Header, footer *logobject.Footer) error {
	if h.NextOffset() <= w.next {
		return nil
	}
	if err := w.fill(); err != nil {
		return err
	}
	if m, marker, _ := record.ParseMarker(batch); marker { // write reports an invalid one
		for _, first := range w.crossed[m.ProducerID] {
			if m.First <= first {
				w.ending[transactionStart{m.ProducerID, first}], w.learned = true, true
			}
		}
		delete(w.crossed, m.ProducerID)
	} else if h.Transactional() && w.isUnmarked(h) {
		return w.addUnmarked(batch, h)
	} else if h.Transactional() {
		w.outcomes[h.ProducerID] = w.outcomeOf(h, footer)
	}
	w.next = h.NextOffset()
	return w.write(batch, h)
}

func (w *gapWriter) isUnmarked(h *record.Header) bool {
	if u, ok := w.omitted[transactionStart{h.ProducerID, h.BaseOffset}]; ok {
		w.omitting[h.ProducerID] = u
	}
	return h.BaseOffset < w.omitting[h.ProducerID].until
}

// addUnmarked needs no marker, because it leaves a batch out or takes it out of its transaction.
func (w *gapWriter) addUnmarked(batch []byte, h *record.Header) error {
	w.next = h.NextOffset()
	switch u := w.omitting[h.ProducerID]; {
	case u.committed:
		batch = slices.Clone(batch)
		record.ClearTransactional(batch)
		plain, err := record.ParseHeader(batch)
		return cmp.Or(err, w.write(batch, &plain))
	case u.aborted.MarkerOffset == 0:
		w.doubt(h.BaseOffset, u.until, lostMarker)
	}
	return nil
}

// doubt reports the offsets from first to next-1, although records are restored there.
func (w *gapWriter) doubt(first, next int64, reason string) {
	if n := len(w.gaps); n > 0 && w.gaps[n-1].Reason == reason && first <= w.gaps[n-1].Offsets.Last+1 {
		joined := w.gaps[n-1].Offsets
		joined.First, joined.Last = min(joined.First, first), max(joined.Last, next-1)
		return
	}
	w.gaps = append(w.gaps, Gap{Offsets: &storestatus.Span{First: first, Last: next - 1}, Partial: true, Reason: reason})
}

func (w *gapWriter) write(batch []byte, h *record.Header) error {
	w.last = *h
	if h.Control() {
		delete(w.outcomes, h.ProducerID)
	}
	_, err := w.out.Write(batch)
	return cmp.Or(err, w.producers.apply(batch, h))
}

func (w *gapWriter) outcomeOf(h *record.Header, footer *logobject.Footer) outcome {
	if footer == nil || h.BaseOffset >= footer.Stable {
		return w.outcomes[h.ProducerID]
	}
	if footer != w.footer {
		w.footer, w.aborted = footer, map[int64][]logobject.Aborted{}
		for _, a := range footer.Aborted {
			w.aborted[a.ProducerID] = append(w.aborted[a.ProducerID], a)
		}
	}
	list := w.aborted[h.ProducerID]
	if i := sort.Search(len(list), func(i int) bool { return list[i].MarkerOffset > h.BaseOffset }); i < len(list) && list[i].FirstOffset <= h.BaseOffset {
		return outcome{aborted: list[i]}
	}
	return outcome{committed: true}
}

// markersFor returns the markers of the transactions that may have ended in a gap, aborts first.
func (w *gapWriter) markersFor(gap storestatus.Span) []record.Marker {
	var aborts, commits []record.Marker
	stable := w.producers.lastStable(gap.First)
	for _, id := range slices.Sorted(maps.Keys(w.outcomes)) {
		p, later, o := w.producers[id], w.state[id], w.outcomes[id]
		stillOpen := later.open && later.first <= p.first
		if stillOpen && gap.Last < w.since || o.aborted.MarkerOffset > gap.Last || w.ending[transactionStart{id, p.first}] {
			continue
		}
		w.crossed[id] = append(w.crossed[id], p.first)
		m := record.Marker{
			ProducerID: id, ProducerEpoch: p.epoch, First: p.first, Number: p.number,
			CoordinatorEpoch: -1, Stable: stable, Commit: o.committed && !stillOpen,
		}
		if m.Commit {
			commits = append(commits, m)
			continue
		}
		aborts = append(aborts, m)
		if o.aborted.MarkerOffset == 0 {
			w.doubt(p.first, gap.First, lostMarker)
		}
	}
	return append(aborts, commits...)
}

// fill ends the current gap.
func (w *gapWriter) fill() error {
	gap := w.unfilled
	if gap == nil {
		return nil
	}
	for i, m := range w.markersFor(*gap.Offsets) {
		offset := gap.Offsets.First + int64(i)
		if offset > gap.Offsets.Last { // some of them have ended in a later gap
			w.unmarked[transactionStart{m.ProducerID, m.First}] = unmarked{gap.Offsets.First, outcome{m.Commit, w.outcomes[m.ProducerID].aborted}}
			w.producers[m.ProducerID] = producer{number: m.Number}
			delete(w.outcomes, m.ProducerID)
			continue
		}
		batch := m.Batch(w.last.MaxTimestamp)
		record.Place(batch, offset, w.last.LeaderEpoch)
		h, err := record.ParseHeader(batch)
		if err := cmp.Or(err, w.write(batch, &h)); err != nil {
			return err
		}
	}
	w.gaps, w.unfilled = append(w.gaps, *gap), nil
	return nil
}

func (w *gapWriter) finish() error {
	if err := w.fill(); err != nil {
		return err
	}
	if len(w.gaps) == 0 && w.damage != nil {
		w.gaps = []Gap{{Reason: reasonOf(w.damage)}}
	}
	if !w.learned && len(w.unmarked) > 0 { // otherwise the next read needs fewer markers
		maps.Copy(w.omitted, w.unmarked)
		w.learned = true
	}
	return nil
}
