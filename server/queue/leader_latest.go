package queue

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/record"
)

// With Settings.LatestPerKey, the topic's key index decides whether a job has a successor, so the result depends neither
// on the backlog nor on memory. Each delivery and each lookup of a job asks it. A scan does that too, only to correct the counts.

const (
	// latestTimeout limits the search for a successor, which holds the partition. It is slow only while the index is being built.
	latestTimeout = 500 * time.Millisecond
	// maxUnmatched limits the later records of a key that are searched for one that passes the filter.
	maxUnmatched = 1000
	// The scans of a node take 1/latestShare of a processor, after a burst of latestBurst/latestShare.
	latestShare = 10
	latestBurst = time.Second
)

// latestScan is the progress of a pass over the available records.
type latestScan struct {
	next    int64
	end     int64 // of the log when the pass began
	running bool
}

// repeat makes another pass follow, because a job that the last pass had to leave may be available now.
func (s *latestScan) repeat() { s.end = -1 }

// superseded reports whether a record that waits for a delivery is to be skipped. An operator has asked for a redriven one.
func (p *ledPartition) superseded(offset int64, redrives int, r located) (later bool, _ error) {
	if s := &p.queue.Settings; !s.LatestPerKey || s.Paused || redrives > 0 || r.batch == nil || r.summary(offset).Key == 0 ||
		p.l.o.Mutation.KeepsSuperseded {
		return false, nil
	}
	own, err := p.decode(r)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(p.ctx, latestTimeout)
	defer cancel()
	req := server.ReadRequest{
		Topic: p.topic, Partition: p.id.Index, Offset: offset + 1, MaxBytes: 1, Isolation: p.isolation(), ByKey: true, Key: string(own.Key),
	}
	unmatched := 0
	err = scanLog(ctx, p.l.o.Cluster, req, p.end, func(rec *record.Record) bool {
		later = rec.Key != nil && bytes.Equal(rec.Key, own.Key)
		if later && p.filter != nil {
			p.filter.prepare(rec.Offset + 1)
			later = p.filter.evaluate(rec).result == deliverRecord
			unmatched++
		}
		return !later && unmatched < maxUnmatched
	}, nil)
	if err != nil && unmatched == 0 { // Otherwise a retry would be as slow, and delivering the job loses nothing.
		return false, fmt.Errorf("latest_per_key cannot search the topic's key index yet: %w", err)
	}
	return later, nil
}

// supersede skips an examined record if it is superseded, and reports whether it did.
func (p *ledPartition) supersede(it delivery.Item, r located) (bool, error) {
	later, err := p.superseded(it.Offset, it.Redrives, r)
	if later {
		p.state.Supersede(r.summary(it.Offset))
	}
	return later, err
}

// skipSuperseded continues the pass, or starts one if the log has grown.
func (p *ledPartition) skipSuperseded(x *examination) {
	scan, began := &p.latest, time.Now()
	if p.queue.Settings.Paused || !p.queue.Settings.LatestPerKey {
		*scan = latestScan{}
		return
	}
	if p.l.latestDebt.Load() > began.Add(latestBurst).UnixNano() {
		return
	}
	if !scan.running && scan.end != p.end {
		*scan = latestScan{end: p.end, running: true}
	}
	for slice := (timeSlice{length: backgroundSlice}); !slice.step(); {
		it, ok := p.state.NextAvailable(scan.next)
		if !ok {
			x.ready = max(x.ready, 1)
			_ = p.examine(x) // A failure becomes LastFailure.
			it, ok = p.state.NextAvailable(scan.next)
		}
		if !ok {
			scan.running = false
			break
		}
		r, found, err := p.locateIn(p.source(), it.Offset)
		if found {
			_, err = p.supersede(it, r)
		}
		scan.next = it.Offset + 1
		if err != nil { // The record's delivery reports it.
			break
		}
	}
	p.l.latestDebt.Store(max(p.l.latestDebt.Load(), began.UnixNano()) + int64(latestShare*time.Since(began)))
}
