package main

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// searches tells whether only some records are wanted: the nodes look for them.
func (c ConsumeCmd) searches() bool { return c.Key != nil || c.Where != "" }

// query is the read that gives what the flags ask for.
func (c ConsumeCmd) query(from start) (url.Values, error) {
	q := url.Values{}
	if c.Key != nil {
		q.Set("key", *c.Key)
	}
	if c.Where != "" {
		q.Set("where", c.Where)
	}
	if c.Decode {
		q.Set("value", client.ValueDecoded)
	}
	if c.Follow {
		q.Set("follow", "true")
	}
	switch {
	case from.latest:
		q.Set("from", "latest")
	case from.offset != nil && c.Partition < 0:
		return nil, usagef("--from %s: each partition has its own offsets: choose one with --partition, or search all "+
			"with --since", c.From)
	case from.offset != nil:
		q.Set("offset", strconv.FormatInt(*from.offset, 10))
	case from.tail > 0:
		q.Set("tail", strconv.FormatInt(from.tail, 10))
	case !from.time.IsZero():
		q.Set("from", from.time.UTC().Format(time.RFC3339Nano))
	}
	if !from.until.IsZero() {
		q.Set("until", from.until.UTC().Format(time.RFC3339Nano))
	}
	return q, nil
}

// search prints what the nodes find. When the answer breaks off it goes on where
// that was, and prints nothing twice. A read of one partition may resume by offset, so it needs topicID.
func (r *reader) search(ctx context.Context, topicID string) error {
	query, err := r.cmd.query(r.start)
	if err != nil {
		return err
	}
	if topicID != "" {
		query.Set("topic_id", topicID)
	}
	s := searcher{r: r, query: query, printed: map[client.TopicPartition]int64{}}
	for !s.over {
		err := r.patience.Do(ctx, func(context.Context) error {
			query.Del("limit")
			if r.cmd.Follow && (query.Has("tail") || query.Get("from") == "latest") {
				// A busy stream reports no position before it ends, and a retry without one would start at a later end.
				query.Set("limit", "1")
			} else if n := r.sink.left(); n >= 0 {
				query.Set("limit", strconv.FormatInt(max(n, 1), 10))
			}
			err := r.api.Lines(ctx, r.cmd.Topics, int32(r.cmd.Partition), query, s.line)
			if s.failed != nil || ctx.Err() != nil {
				return nil // nothing that another try would mend
			}
			return err
		})
		switch {
		case s.failed != nil:
			return s.failed
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			return err
		}
	}
	if n := s.searched.Failed; n > 0 && !r.cmd.Quiet {
		r.sink.progress.clear()
		fmt.Fprintf(r.streams.Err, "chronik: %d of %d records could not be evaluated and were skipped; first error: %s\n",
			n, s.searched.Records, s.searched.FirstFailure)
	}
	return nil
}

// searcher is a search that goes on through several answers.
type searcher struct {
	r        *reader
	query    url.Values
	printed  map[client.TopicPartition]int64 // where the records end that were printed
	searched client.Searched                 // by the last answer
	status   client.StreamStatus             // as reported so far
	over     bool
	warned   bool  // of a mismatch of types
	failed   error // to print
}

func (s *searcher) noteStatus(found client.StreamStatus) {
	if found.MayBeTruncated && !s.status.MayBeTruncated { // also with --quiet, like records that were missed
		s.status.MayBeTruncated = true
		s.r.sink.progress.clear()
		printWarnings(s.r.streams, client.ErrTruncated.Error()+" by retention, a trim or compaction")
	}
	if found.Closed && !s.status.Closed && !s.r.cmd.Quiet {
		s.status.Closed = true
		s.r.sink.progress.clear()
		fmt.Fprintf(s.r.streams.Err, "chronik: %v\n", client.ErrStreamClosed)
	}
}

// line takes a line of an answer.
func (s *searcher) line(l *client.Line) error {
	place := l.Heartbeat
	if l.End != nil {
		place = l.End
		s.over = l.End.Reason == "tail" || l.End.Reason == "end" || l.End.Reason == "closed" || s.r.sink.done()
	}
	if place != nil {
		for _, name := range []string{"offset", "from", "tail"} {
			s.query.Del(name)
		}
		if s.r.cmd.Partition >= 0 && place.Cursor == "" {
			s.query.Set("offset", strconv.FormatInt(place.NextOffset, 10))
		} else {
			s.query.Set("cursor", place.Cursor)
		}
		s.searched = place.Search
		s.noteStatus(place.StreamStatus)
		if mismatch := place.Search.TypeMismatch; mismatch != "" && !s.warned && !s.r.cmd.Quiet {
			s.warned = true
			s.r.sink.progress.clear()
			printWarnings(s.r.streams, printable(mismatch))
		}
		for _, missed := range *cmp.Or(place.Notices, &[]client.Notice{}) {
			missed.Topic = cmp.Or(missed.Topic, s.r.cmd.Topics[0])
			if missed.RewoundFrom != 0 { // new records have the offsets of printed ones
				s.printed[missed.TopicPartition] = missed.Offset
			}
			s.r.sink.progress.clear()
			printWarnings(s.r.streams, missed.Error())
		}
		return nil
	}
	l.Topic = cmp.Or(l.Topic, s.r.cmd.Topics[0]) // a read of one topic omits it
	at := client.TopicPartition{Topic: l.Topic, Partition: l.Partition}
	if l.Offset < s.printed[at] {
		return nil
	}
	s.printed[at] = l.Offset + 1
	s.failed = s.r.sink.page([]client.GroupRecord{l.GroupRecord})
	if !s.r.cmd.searches() && s.r.sink.done() {
		s.r.sink.full() // stops the readers of other partitions; a search still needs its last line
	}
	return s.failed
}
