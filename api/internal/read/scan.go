package read

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/storage/record"
)

// scanRound is how long a Scan evaluates records before it checks whether others need the CPU.
const scanRound = 5 * time.Millisecond

// Scan is one page of a search whose records the caller reads itself. It has the limits of any other search.
type Scan struct {
	state   searchState
	query   search.Query
	filters map[string]*search.Filter // by topic
	stop    time.Time
	matched bool
	busy    time.Duration // in this round
}

// NewScan starts a page. The caller calls Close.
func (e *Engine) NewScan(query search.Query) *Scan {
	return &Scan{state: searchState{engine: e}, query: query, filters: map[string]*search.Filter{}, stop: e.Now().Add(e.Scans.pageTime)}
}

// Match evaluates a record. One that is nil or cannot be evaluated does not match, and counts as failed.
// After an error, the record has not been evaluated.
func (s *Scan) Match(ctx context.Context, topic string, partition int32, offset int64, rec *record.Record) (found bool, err error) {
	state, engine := &s.state, s.state.engine
	if state.Records >= smallSearch && !state.isScan {
		if err := state.begin(ctx); err != nil {
			return false, err
		}
	}
	if s.filters[topic] == nil {
		s.filters[topic] = s.query.Filter(topic)
	}
	if state.hasSlot {
		if err := state.takeCore(ctx); err != nil {
			return false, err
		}
		defer state.freeCore()
	}
	start, failure := engine.Now(), errRecordGone
	if state.Records++; rec != nil {
		found, failure = s.filters[topic].Match(partition, rec)
	}
	if failure != nil {
		state.countFailure(topic, partition, offset, failure)
	}
	end := engine.Now()
	if s.busy += end.Sub(start); state.hasSlot && s.busy >= scanRound {
		state.yield(ctx, s.busy, end)
		s.busy = 0
	}
	if found && !s.matched {
		s.matched, s.stop = true, end.Add(afterFirstMatch)
	}
	return found, nil
}

// Over reports whether the page has used its time.
func (s *Scan) Over() bool { return !s.state.engine.Now().Before(s.stop) || s.state.engine.Draining() }

// Close frees the scan's slot, and returns its work.
func (s *Scan) Close() SearchStats {
	s.state.release()
	return s.state.SearchStats
}
