package api

import (
	"context"
	"encoding/base64"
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
			w, r := httptest.NewRecorder(), get(fmt.Sprintf("/v1/topics/t/keys?limit=%d%s", tt.limit, cursor))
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
				w, r := httptest.NewRecorder(), get("/v1/topics/t/"+path+cursor)
				handler.ServeHTTP(w, r)
				if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || w.Code != 200 {
					t.Fatalf("%s, page %d: %s", path, round, w.Body)
				}
				cursor = "&cursor=" + page.Cursor
			}
			if raw, err := base64.RawURLEncoding.DecodeString(page.Cursor); err != nil || (raw[0] == 1) != mixed {
				t.Errorf("%s, mixed %v: cursor %s, %v", path, mixed, page.Cursor, err)
			}
		}
	}
}
