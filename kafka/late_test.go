package kafka_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/servertest"
)

// maintained makes the node check every 10 ms whether retention or compaction has work to do.
func maintained() servertest.Option {
	return servertest.WithConfig(func(c *config.Config) { c.RetentionCheckInterval = 10 * time.Millisecond })
}

// get sends an HTTP GET request to the node, and returns the status and body of the response.
func (b *broker) get(t *testing.T, path string) (int, string) {
	t.Helper()
	resp, err := b.Client.Get(b.URL + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// readOn fetches partition 0 from offset from up to offset end, maxBytes at a time. It returns
// the record values by offset, with "" for a tombstone.
func (r *raw) readOn(topic string, from, end int64, maxBytes int32) map[int64]string {
	r.t.Helper()
	got := map[int64]string{}
	for next := from; next < end; {
		req := fetchFrom(topic, 0, next)
		req.Topics[0].Partitions[0].PartitionMaxBytes = maxBytes
		p := r.ask(req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if p.ErrorCode != 0 || len(p.RecordBatches) == 0 {
			r.t.Fatalf("%s from %d: stuck at %d of %d, error %d", topic, from, next, end, p.ErrorCode)
		}
		for rest := p.RecordBatches; len(rest) > 0; {
			one, left, err := record.Split(rest)
			if err != nil {
				r.t.Fatal(err)
			}
			var reader record.Reader
			h, err := reader.Reset(one, 1<<20)
			if err != nil {
				r.t.Fatal(err)
			}
			for rec := (record.Record{}); !h.Control() && reader.Next(&rec); {
				if rec.Offset >= from {
					got[rec.Offset] = string(rec.Value)
				}
			}
			next, rest = max(next, h.NextOffset()), left
		}
	}
	return got
}

// A producer may write a record whose timestamp is already older than retention.ms. The node acknowledges that record,
// so it must stay readable, even after the next retention check.
func TestLateRecordsStay(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{}, maintained())
	r := b.raw(t)
	b.topic(t, "late", 1, map[string]string{"retention.ms": "3600000"})
	b.topic(t, "short", 1, map[string]string{"retention.ms": "1"})
	at := time.Now().Add(-48 * time.Hour).Truncate(time.Second)
	build := record.NewBuilder(record.CodecNone)
	build.Append(at.UnixMilli(), nil, []byte("by kafka"), nil)
	wantCode(t, produced(r.ask(produceTo(9, "late", 0, build.Build(nil)))).ErrorCode, nil)
	resp, err := b.Client.Post(fmt.Sprintf("%s/v1/topics/late/records?timestamp=%d", b.URL, at.Unix()), "text/plain",
		strings.NewReader("by http"))
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusCreated {
		t.Fatal(resp.Status)
	}
	// Wait until retention has deleted from the topic "short" three times. The first retention
	// check may have begun before the late records were written, but the later ones have seen them.
	ctx := within(t, 20*time.Second)
	for pass := range int64(3) {
		r.put("short", 0, "x")
		for gone := int64(0); gone <= pass; {
			// This fetch at the end of the log finds no records, and serves as a 100 ms sleep.
			r.ask(fetchFrom("short", 0, pass+1))
			o, err := b.Broker.LedLogs().Offsets("short", 0)
			if err != nil || ctx.Err() != nil {
				t.Fatalf("retention has not passed: %+v, %v", o, err)
			}
			gone = o.LogStart
		}
	}
	got := r.readOn("late", 0, 2, 1<<20)
	if got[0] != "by kafka" || got[1] != "by http" {
		t.Errorf("fetched %v", got)
	}
	_, body := b.get(t, "/v1/topics/late/partitions/0/records")
	if n := strings.Count(body, fmt.Sprintf(`"timestamp":%d,`, at.UnixMilli())); n != 2 {
		t.Errorf("%d of 2 records over HTTP: %s", n, body)
	}
}
