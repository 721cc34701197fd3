package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// eagerLog is a partition that is compacted after every write.
type eagerLog struct {
	*logBroker
	keys   []string // by offset
	latest map[string]int64
	value  []byte
	mixed  bool
}

func (l *eagerLog) ExtendedCursors() bool { return !l.mixed }

func (l *eagerLog) put(key string) {
	l.latest[key], l.keys = int64(len(l.keys)), append(l.keys, key)
}

func (l *eagerLog) TopicLimits(server.Topic) server.TopicLimits {
	return server.TopicLimits{Compacted: true}
}

func (l *eagerLog) Offsets(context.Context, string, int32) (partition.Offsets, error) {
	end := int64(len(l.keys))
	return partition.Offsets{HighWatermark: end, LastStable: end, LogEnd: end}, nil
}

func (l *eagerLog) KeyOffset(_ context.Context, _ string, _ int32, key []byte) (int64, bool, error) {
	return l.latest[string(key)], true, nil
}

func (l *eagerLog) Read(ctx context.Context, r server.ReadRequest) (res server.ReadResult, err error) {
	b := record.NewBuilder(record.CodecNone)
	for at := r.Offset; at < int64(len(l.keys)) && len(res.Batches) < r.MaxBytes; at++ {
		if l.latest[l.keys[at]] == at {
			b.Reset(at, 0)
			b.Append(1, []byte(l.keys[at]), l.value, nil)
			res.Batches = append(res.Batches, b.Build(nil)...)
		}
	}
	res.Offsets, _ = l.Offsets(ctx, r.Topic, 0)
	topic, err := l.Topic(r.Topic)
	res.TopicID = topic.ID
	return res, err
}

// Compaction removes the records that a listing has yet to read; their keys are listed anyway.
func TestKeysListingOutlastsCompaction(t *testing.T) {
	for _, tt := range []struct{ keys, limit, valueBytes int }{{600, 50, 1}, {24, 23, 200_000}} {
		l := &eagerLog{logBroker: newLogBroker(t), latest: map[string]int64{}, value: []byte(strings.Repeat("v", tt.valueBytes))}
		l.add("t", 1)
		handler, seen, cursor := testHandler(t, l, nil), map[string]bool{}, ""
		for pages, more := 0, true; more; pages++ {
			for i := range 1200 {
				l.put(fmt.Sprint("k", i%tt.keys))
			}
			w, r := httptest.NewRecorder(), getRequest(fmt.Sprintf("/v1/topics/t/keys?limit=%d%s", tt.limit, cursor))
			r.Host = "127.0.0.1:8080"
			handler.ServeHTTP(w, r)
			var page struct {
				Records []struct{ Key string }
				Cursor  string
				More    bool
			}
			if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || w.Code != 200 || pages > 5+tt.keys/tt.limit {
				t.Fatalf("page %d: status %d, %v: %.300s", pages, w.Code, err, w.Body)
			}
			for _, rec := range page.Records {
				seen[rec.Key] = true
			}
			cursor, more = "&cursor="+page.Cursor, page.More
		}
		if len(seen) != tt.keys {
			t.Errorf("%d keys of %d", len(seen), tt.keys)
		}
	}
}

// A cluster with nodes of an earlier release issues only cursors that those accept.
func TestCursorsOfAMixedCluster(t *testing.T) {
	for _, mixed := range []bool{false, true} {
		for _, path := range []string{"keys?limit=5", "records?order=newest&tail=100&limit=5"} {
			l := &eagerLog{logBroker: newLogBroker(t), latest: map[string]int64{}, value: []byte("v"), mixed: mixed}
			l.add("t", 1)
			handler, cursor := testHandler(t, l, nil), ""
			var page struct{ Cursor string }
			for round := range 4 {
				for i := range 1200 {
					l.put(fmt.Sprint("k", i%50))
				}
				w, r := httptest.NewRecorder(), getRequest("/v1/topics/t/"+path+cursor)
				r.Host = "127.0.0.1:8080"
				handler.ServeHTTP(w, r)
				if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || w.Code != 200 {
					t.Fatalf("%s, page %d: %s", path, round, w.Body)
				}
				cursor = "&cursor=" + page.Cursor
			}
			if c, err := parseCursor("cursor", page.Cursor); err != nil || (c.extra == nil) != mixed {
				t.Errorf("%s, mixed %v: cursor %+v, %v", path, mixed, c, err)
			}
		}
	}
}

// These cursors are in the format of release 227633b.
func TestReleasedCursors(t *testing.T) {
	for text, want := range map[string]string{
		"AQS_lZ_0zxRP2ITJj2DeUmP6AAMRERCvMCK-":       "newest false [17 17 16] <nil>",
		"AQu_lZ_0zxRP2ITJj2DeUmP6AQMeCgAegYmo1w":     " true [30 10 0] <nil>",
		"AQzgA0-unNlJ7JRe63hZHrhhAAEUADkL7ig":        " true [] &{0 1 10 0}",
		"AQfgA0-unNlJ7JRe63hZHrhhkKTBjNZoAiAA6z9oFg": "newest false [] &{1798262237448 2 16 0}",
	} {
		c, err := parseCursor("cursor", text)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%v %v %v %v", c.order, c.keys, c.places[0].next, c.mark); got != want {
			t.Errorf("%s is %q, want %q", text, got, want)
		}
	}
}

// Scans that each keep the lowest hashes return every key once.
func TestLowestKeys(t *testing.T) {
	const keys = 700
	seen, scans, padding := 0, 0, strings.Repeat("x", 16<<10)
	for after, more := (partition.KeyHash{}), true; more; scans++ {
		l := lowestKeys{after: after, keys: map[partition.KeyHash][]byte{}}
		for i := range keys + 100 {
			l.add(fmt.Append(nil, i%keys, padding))
		}
		kept := l.prune()
		seen, after, more = seen+len(kept), kept[len(kept)-1].hash, l.limit != nil
	}
	if seen != keys || scans != 3 {
		t.Errorf("%d keys in %d scans, want %d in 3", seen, scans, keys)
	}
}
