package model

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
)

const growthWebhook = "growth-webhook"

// withGrowthEndpoint starts the webhook's endpoint, and allows the nodes to reach it.
func (r *run) withGrowthEndpoint() servertest.Option {
	if !r.uses("growth") {
		return all()
	}
	m := &r.growth
	m.written, m.delivered = map[string]int32{}, map[[2]string]bool{}
	m.endpoint = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Connection", "close") // idle connections would count as leaked goroutines
		value, err := io.ReadAll(req.Body)
		if err != nil {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		r.noteGrowthDelivery(growthWebhook, string(value))
	}))
	r.t.Cleanup(m.endpoint.Close)
	return servertest.WithConfig(func(c *config.Config) { c.PushAllow = []string{m.endpoint.Listener.Addr().String()} })
}

// newGrowthReaders returns every kind of reader except mirrors, which add-partitions and mirror check together.
func (r *run) newGrowthReaders() []growthReader {
	future := r.clock.now().Add(time.Minute).UTC().Format(time.RFC3339)
	r.createGrowthQueue(growthWebhook, object{"push": object{"url": r.growth.endpoint.URL}})
	return []growthReader{
		r.groupReader("growth-latest", "latest", false), r.groupReader("growth-time", future, false), r.groupReader("growth-absent", "latest", true),
		r.pageReader("from=latest&wait=0.1"), r.pageReader("from=" + future), r.pageReader("tail=0"),
		r.streamReader("sse"), r.streamReader("ndjson"), r.queueReader("growth-queue"), r.shareReader("growth-share"),
		{name: growthWebhook, read: func(context.Context, int32) ([]feedRecord, error) { return nil, nil }},
	}
}

// groupReader leaves its group after each poll if it is absent.
func (r *run) groupReader(name, from string, absent bool) growthReader {
	const id = "http.00000000-0000-4000-8000-000000000001"
	body := object{"topics": []string{growing}, "from": from, "member": id, "wait_ms": 100, "limit": 1000}
	return growthReader{name: name, absent: absent, read: func(ctx context.Context, node int32) ([]feedRecord, error) {
		var page struct {
			Generation int32
			Ack        string
			Records    []feedRecord
		}
		err := r.cluster.send(ctx, node, "POST /v1/groups/"+name+"/poll", toJSON(body), jsonType).decode(&page)
		delete(body, "ack")
		switch {
		case page.Generation == 0:
			err = cmp.Or(err, errors.New("it has no assignment"))
		case page.Ack != "":
			body["ack"] = page.Ack
		case absent:
			err = r.cluster.send(ctx, node, "DELETE /v1/groups/"+name+"/members/"+id, "").err()
		}
		return page.Records, err
	}}
}

// pageReader repeats its start with each cursor, as the client libraries do.
func (r *run) pageReader(query string) growthReader {
	cursor := ""
	return growthReader{name: "the cursor with " + query, read: func(ctx context.Context, node int32) ([]feedRecord, error) {
		var page struct {
			Cursor  string
			Records []feedRecord
		}
		err := r.cluster.send(ctx, node, "GET "+growingPath+"/records?"+query+cursor, "").decode(&page)
		if err == nil {
			cursor = "&cursor=" + page.Cursor
		}
		return page.Records, err
	}}
}

// streamReader breaks its connection after a moment, and resumes at the last position that it got.
func (r *run) streamReader(format string) growthReader {
	cursor := ""
	return growthReader{name: "the " + format + " stream", read: func(ctx context.Context, node int32) (records []feedRecord, err error) {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		url := "http://" + r.cluster.httpAddrs[node-1] + growingPath + "/records?from=latest&follow&format=" + format
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		switch {
		case err != nil:
			return nil, err
		case cursor == "":
		case format == "sse":
			req.Header.Set("Last-Event-ID", cursor)
		default:
			req.URL.RawQuery += "&limit=20&cursor=" + cursor // the last line has the next cursor
		}
		resp, err := r.cluster.transport.RoundTrip(req)
		if err != nil {
			return nil, err
		}
		defer resp.Body.Close()
		for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
			var line struct {
				Value, Cursor  string
				Records        []feedRecord
				Heartbeat, End struct{ Cursor string }
			}
			if json.Unmarshal([]byte(strings.TrimPrefix(lines.Text(), "data: ")), &line) == nil {
				records = append(append(records, line.Records...), feedRecord{Value: line.Value})
				cursor = cmp.Or(line.Cursor, line.Heartbeat.Cursor, line.End.Cursor, cursor)
			}
		}
		if cursor == "" {
			return records, errors.New("it has no position: " + resp.Status)
		}
		return records, nil
	}}
}

func (r *run) createGrowthQueue(name string, settings object) {
	settings["topics"], settings["from"], settings["dead_letter_topic"] = []string{growing}, "latest", nil
	settings["max_deliveries"], settings["backoff_ms"] = 100, []int{0}
	r.await(name+" is created", func() error {
		return r.cluster.send(r.ctx, 1, "PUT /v1/queues/"+name, toJSON(settings), jsonType).err()
	})
}

func (r *run) queueReader(name string) growthReader {
	r.createGrowthQueue(name, object{"lock_ms": 1000})
	receipts := []string{}
	return growthReader{name: name, read: func(ctx context.Context, node int32) (records []feedRecord, err error) {
		var page struct {
			Records []struct{ Value, Receipt string }
		}
		body := toJSON(object{"limit": 100, "wait_ms": 100, "accept": receipts})
		err = r.cluster.send(ctx, node, "POST /v1/queues/"+name+"/receive", body, jsonType).decode(&page)
		receipts = receipts[:0]
		for _, job := range page.Records {
			records, receipts = append(records, feedRecord{Value: job.Value}), append(receipts, job.Receipt)
		}
		return records, err
	}}
}

// shareReader accepts the records of each poll with the next.
func (r *run) shareReader(name string) growthReader {
	r.createGrowthQueue(name, object{"lock_ms": 1000})
	connect := sync.OnceValue(func() *kgo.Client { // after the goroutines were counted
		return r.cluster.kafka(kgo.WithContext(r.ctx), kgo.ShareGroup(name), kgo.ConsumeTopics(growing), kgo.FetchMaxWait(200*time.Millisecond),
			kgo.MetadataMaxAge(time.Second))
	})
	closeOnce := sync.OnceFunc(func() { connect().Close() })
	r.t.Cleanup(closeOnce)
	return growthReader{name: name, started: true, close: closeOnce, read: func(ctx context.Context, _ int32) (records []feedRecord, err error) {
		ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		connect().PollFetches(ctx).EachRecord(func(record *kgo.Record) { records = append(records, feedRecord{Value: string(record.Value)}) })
		return records, nil
	}}
}
