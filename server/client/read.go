package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	pageRecords = 1000
	// followWait is the long poll of a follower.
	followWait = 20 * time.Second
	// scanWait is how long a node holds the page of a search while nothing matches.
	scanWait = 30 * time.Second
)

// ReadOptions select records.
type ReadOptions struct {
	// From is earliest, latest, or a time such as 2026-01-31T12:00:00Z or -1h. The default is earliest for Read, and
	// latest for Follow.
	From      string
	Cursor    string // of a Record; overrides From
	Partition *int32 // nil: all
	Where     string // a search expression; records on which it fails are skipped and reported to OnError
	// Tail starts this many records before the end of a key, or offsets before the end of each partition, instead of From.
	Tail int64
	// RequireComplete makes the read of a key fail with [ErrTruncated] if the beginning of its history may be gone.
	RequireComplete bool
	// Status, unless nil, is filled in as the read of a key proceeds.
	Status *StreamStatus

	order string
}

// StreamStatus is what a read has found out about a key's stream.
type StreamStatus struct {
	Closed bool `json:"closed,omitempty"` // the read has reached the end of a closed stream
	// MayBeTruncated means that retention, a trim or compaction may have removed the first records.
	MayBeTruncated bool `json:"may_be_truncated,omitempty"`
}

// ErrTruncated is [StreamStatus.MayBeTruncated] as an error. If a read has neither RequireComplete nor Status,
// [AppOptions.OnError] gets it, once for each topic.
var ErrTruncated = errors.New("the beginning of the key's history may have been deleted")

// Read iterates over the records up to the end of the topic. An error is the last element.
// [AppOptions.OnError] gets each [Missed] range that a page reports, and a node's warning that the read may skip records.
func (t *TopicHandle) Read(ctx context.Context, o ReadOptions) iter.Seq2[*Record, error] {
	return t.records(ctx, nil, o, false)
}

// Follow iterates over records as they are written, and reconnects without a gap or a duplicate. It ends after a
// permanent error, or without an error when ctx ends.
func (t *TopicHandle) Follow(ctx context.Context, o ReadOptions) iter.Seq2[*Record, error] {
	return t.records(ctx, nil, o, true)
}

func (t *TopicHandle) records(ctx context.Context, key *KeyHandle, o ReadOptions, follow bool) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		r := reading{topic: t, path: Path("topics", t.name, "records"), query: t.readQuery(key != nil), follow: follow, options: o}
		if o.Partition != nil {
			r.path = partitionPath(t.name, *o.Partition, "records")
		}
		if key != nil {
			if key.err != nil {
				yield(nil, key.err)
				return
			}
			r.query.Set("key", key.key)
		}
		if o.Tail != 0 {
			r.query.Set("tail", strconv.FormatInt(o.Tail, 10))
		} else if o.From != "" || follow {
			r.query.Set("from", cmp.Or(o.From, "latest"))
		}
		// A page has only the cursor after it, so the first one must not have a record before its last.
		for name, value := range map[string]string{"cursor": o.Cursor, "where": o.Where, "order": o.order, "limit": "1"} {
			if value != "" {
				r.query.Set(name, value)
			}
		}
		if err := r.run(ctx, yield); err != nil && (!follow || ctx.Err() == nil) {
			yield(nil, err)
		}
	}
}

func (t *TopicHandle) readQuery(byKey bool) url.Values {
	query := url.Values{"format": {"json"}}
	if t.options.Decode {
		query.Set("value", ValueDecoded)
	}
	if byKey && t.options.KeySchema != 0 {
		query.Set("key_schema", versionName(t.options.KeySchema))
	}
	return query
}

// reading is one iteration. It reads whole pages, so a retry never repeats a record.
type reading struct {
	topic   *TopicHandle
	path    string
	query   url.Values
	options ReadOptions
	follow  bool
	warned  bool // every page repeats its warnings
}

type recordPage struct {
	Records  []GroupRecord
	Cursor   string
	More     bool
	Search   Searched
	Missed   []Notice
	Warnings []string
	StreamStatus
}

func (r *reading) run(ctx context.Context, yield func(*Record, error) bool) error {
	name := r.topic.name
	for {
		page, err := r.page(ctx)
		if err != nil {
			return err
		}
		r.reportSkips(&page)
		if err := r.noteStatus(page.StreamStatus); err != nil {
			return err
		}
		for i := range page.Records {
			record, err := newRecord(&page.Records[i], name)
			if err != nil {
				return err
			}
			record.Cursor = r.query.Get("cursor")
			if i == len(page.Records)-1 {
				record.Cursor = cmp.Or(page.Cursor, record.Cursor)
			}
			if !yield(record, nil) {
				return nil
			}
		}
		switch {
		case !r.follow && !page.More, r.follow && page.Closed:
			return nil
		case page.Cursor == "":
			return fmt.Errorf("topic %s has too many partitions to follow at once: set Partition", name)
		case r.follow: // Only a request with a cursor may wait, because its retry would otherwise start at a later end.
			r.query.Set("wait", followWait.String())
		}
		r.query.Set("cursor", page.Cursor)
		r.query.Set("limit", strconv.Itoa(pageRecords))
	}
}

func (r *reading) noteStatus(found StreamStatus) error {
	s := r.options.Status
	if s != nil {
		s.Closed, s.MayBeTruncated = s.Closed || found.Closed, s.MayBeTruncated || found.MayBeTruncated
	}
	if !found.MayBeTruncated {
		return nil
	}
	err := fmt.Errorf("topic %s: %w; keep histories in a topic with retention.ms=-1 and no compaction", r.topic.name, ErrTruncated)
	if r.options.RequireComplete {
		return err
	}
	if s == nil {
		r.topic.app.reportOnce("read "+r.topic.name, err)
	}
	return nil
}

// reportSkips tells OnError about the records that a page has skipped, and warns once if later pages may skip some.
func (r *reading) reportSkips(page *recordPage) {
	name, report := r.topic.name, r.topic.app.options.OnError
	if s := page.Search; s.Failed > 0 {
		report(fmt.Errorf("%d records of topic %s could not be evaluated and were skipped: %s", s.Failed, name, s.FirstFailure))
	}
	for _, missed := range page.Missed {
		missed.Topic = name
		report(missed.reported())
	}
	if len(page.Warnings) > 0 && !r.warned {
		r.warned = true
		report(fmt.Errorf("reading topic %s: %s", name, strings.Join(page.Warnings, "; ")))
	}
}

func (r *reading) page(ctx context.Context) (page recordPage, err error) {
	a := r.topic.app
	var wait time.Duration
	if r.query.Has("where") || r.query.Has("key") {
		wait = scanWait
	}
	fetch := func(ctx context.Context) (err error) {
		page, err = callFor[recordPage](ctx, a.client, http.MethodGet, r.path+"?"+r.query.Encode(), nil)
		return err
	}
	if !r.follow {
		err = a.retryLong(ctx, wait, fetch)
		return page, err
	}
	err = a.background.Do(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, max(wait, followWait)+a.attemptTime())
		defer cancel()
		return fetch(ctx)
	})
	return page, err
}
