package queue

import (
	"context"
	"slices"

	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/record"
)

// The log returns erased records until they are purged. So a partition keeps the erasure markers that it may still
// need, and removes their records from every read. To the rest of the queue, those are gaps.

// markerSets has a partition's markers. Its sets are immutable, and each is less than half the size of the one before.
type markerSets []markerSet

type markerSet struct {
	*record.Erasures
	end int64 // the offset after its last marker
}

// with returns the sets and one with later markers.
func (m markerSets) with(added markerSet) markerSets {
	for ; len(m) > 0 && m[len(m)-1].Len() <= 2*added.Len(); m = m[:len(m)-1] {
		for _, key := range m[len(m)-1].Keys() {
			added.Add(key.Offset, &record.Erasure{Keys: []record.KeyDigest{key.Digest}})
		}
	}
	added.Keys() // It sorts them, so that later calls change nothing.
	return append(slices.Clip(m), added)
}

func (m markerSets) covers(key []byte, offset int64) bool {
	return slices.ContainsFunc(m, func(s markerSet) bool { return offset < s.end && s.Covers(key, offset) })
}

// filter returns batches without their erased records. It keeps a malformed batch, whose decoding reports the error.
func (m markerSets) filter(batches []byte) (out []byte) {
	if len(m) == 0 {
		return batches
	}
	for len(batches) > 0 {
		batch, rest, err := record.Split(batches)
		if err != nil {
			break
		}
		for _, s := range m {
			batch, _, _ = s.Filter(batch)
		}
		out, batches = append(out, batch...), rest
	}
	return append(out, batches...)
}

// refreshMarkers is refresh for a topic that may have markers, and otherwise does nothing.
func (p *ledPartition) refreshMarkers() error {
	if _, erases := p.l.logs.PurgedTo(p.topic, p.id.Index); !erases {
		return nil
	}
	return p.refresh()
}

// loadMarkers reads the markers that were committed since its last call, and drops those that are no longer needed.
func (p *ledPartition) loadMarkers(highWatermark int64) error {
	e := &p.erasure
	purged, erases := p.l.logs.PurgedTo(p.topic, p.id.Index)
	e.possible = erases
	if !erases {
		return nil
	}
	if purged != e.purged && e.purged < max(e.last, e.swept) { // The cache may have records that the purge has removed.
		p.cache.clear()
	}
	e.purged = purged
	// A sweep has removed the examined records of earlier markers, and a purge has removed all their records.
	floor := min(e.settled, max(p.state.Next(), purged))
	for len(e.markers) > 0 && e.markers[0].end <= floor {
		e.markers = slices.Clone(e.markers[1:])
	}
	for from := max(e.loaded, floor, p.logStart); from < highWatermark; from = e.loaded {
		set, next, err := p.readMarkers(from, highWatermark)
		if err != nil {
			return err
		}
		e.loaded = next
		if set.Len() > 0 {
			e.last, e.purge = set.end, e.purge || set.Purge && set.end > e.swept
			e.markers = e.markers.with(set)
			p.cache.clear()
		}
	}
	return nil
}

func (p *ledPartition) readMarkers(from, to int64) (set markerSet, next int64, err error) {
	ctx, cancel := context.WithTimeout(p.ctx, stateTimeout)
	defer cancel()
	set.Erasures, next, err = p.l.logs.Erasures(ctx, p.topic, p.id.Index, from, to)
	if err != nil {
		return set, from, err
	}
	for _, key := range set.Keys() {
		set.end = max(set.end, key.Offset+1)
	}
	return set, next, nil
}

// isErased also knows the markers that loadMarkers has dropped, so it applies to finished records.
func (p *ledPartition) isErased(offset int64) (erased bool, _ error) {
	at, found, err := p.locateIn(p.source(), offset)
	if !found {
		return err == nil, err
	}
	r, err := p.decode(at)
	for from, to := max(offset, p.erasure.purged), p.erasure.swept; err == nil && !erased && from < to; {
		var set markerSet
		set, from, err = p.readMarkers(from, to)
		erased = err == nil && set.Covers(r.Key, offset)
	}
	return erased, err
}

// dropIfErased cancels a job and forgets its error, unless its record can still be read.
func (p *ledPartition) dropIfErased(offset int64) (dropped bool, _ error) {
	_, found, err := p.locateIn(p.source(), offset)
	j := p.state.Job(delivery.Record{Offset: offset})
	if !found && err == nil && j.Letter.Exists() {
		_, found, err = p.readLetter(delivery.Item{Offset: offset, Letter: j.Letter, HasKey: j.HasKey})
	}
	if found || err != nil {
		return false, err
	}
	p.state.Erase(offset)
	p.erasure.inFlight = p.erasure.inFlight || j.State == delivery.Locked
	p.endLetterWait() // An acknowledgement may wait for the job's letter.
	return true, nil
}

// anticipateSweep applies the markers to a job that a request is about, and reports whether that has removed it.
// If the record cannot be read, the sweep follows.
func (p *ledPartition) anticipateSweep(offset int64) (dropped bool) {
	if e := &p.erasure; e.swept < e.last && offset < min(e.last, p.state.Next()) {
		dropped, _ = p.dropIfErased(offset)
	}
	return dropped
}
