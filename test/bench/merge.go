package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"github.com/chroniklog/chronik/test/internal/proc"
)

// mergeBatch is the number of records in a batch of about 900 KB.
const mergeBatch = 3400

// mergeTopics have one large batch per partition, all from the same few seconds.
func mergeTopics() []backlog {
	return []backlog{
		{name: "48", partitions: 48, batch: mergeBatch, codec: "producer"},
		{name: "200", partitions: 200, batch: mergeBatch, codec: "producer"},
	}
}

type mergeRead struct{ name, query string }

func mergeReads() []mergeRead {
	return []mergeRead{
		{"order=time, one stream", "order=time&format=ndjson"},
		{"order=time, pages of 1,000", "order=time&limit=1000"},
		{"order=newest, one stream", "order=newest&format=ndjson"},
		{"order=newest, pages of 1,000", "order=newest&limit=1000"},
	}
}

func (r mergeRead) metric(t backlog) string {
	return "merge " + t.name + " " + r.name + " read/returned"
}

func mergeGoals() (list []goal) {
	for _, t := range mergeTopics() {
		what := fmt.Sprintf("%s partitions with 900 KB batches, bytes read over bytes returned: ", t.name)
		for _, r := range mergeReads() {
			list = append(list, goal{id: "merge", what: what + r.name, over: r.metric(t), want: 3, atMost: true})
			what = "… "
		}
	}
	return append(list, goal{
		id: "merge", what: "order=newest&limit=10 on 200 zstd partitions, extra memory, MB", over: "merge newest MB",
		want: 32, atMost: true, unit: "MB",
	})
}

// merges reads topics by time. Counters need no rounds. Each round of the memory measurement
// starts the node again, because a process keeps the memory that it has used once.
func (b *bench) merges(ctx context.Context, _ servers) error {
	node, err := b.startNode(ctx, "merge")
	if err != nil {
		return err
	}
	defer func() { node.kill() }()
	topics := mergeTopics()
	compressed := backlog{name: "zstd", partitions: 200, batch: mergeBatch, codec: "zstd"}
	if b.short {
		compressed.batch = mergeBatch / 4
	}
	if err := writeInterleaved(ctx, node, compressed); err != nil {
		return err
	}
	for _, t := range topics {
		if err := writeInterleaved(ctx, node, t); err != nil {
			return err
		}
		for _, r := range mergeReads() {
			ratio, err := mergeAmplification(ctx, node, t, r.query)
			if err != nil {
				return fmt.Errorf("%s: %w", r.metric(t), err)
			}
			b.add(r.metric(t), ratio)
		}
	}
	for range b.rounds {
		node.stop()
		restarted, err := b.startNode(ctx, "merge")
		if err != nil {
			return err
		}
		node = restarted
		extra, err := newestPageMemory(ctx, node, compressed.name)
		if err != nil {
			return err
		}
		b.add("merge newest MB", extra/1e6)
	}
	return nil
}

// writeInterleaved writes the same timestamps to every partition, so a merge needs all batches at once.
func writeInterleaved(ctx context.Context, node *process, t backlog) error {
	config := fmt.Sprintf(`{"name":%q,"partitions":%d,"configs":{"compression.type":%q}}`, t.name, t.partitions, t.codec)
	if err := post(ctx, node, "/v1/topics", "application/json", []byte(config)); err != nil {
		return err
	}
	c, first := rand.New(rand.NewPCG(1, 2)), time.Now().Add(-time.Minute).UnixMilli()
	body := []byte(`{"records":[`)
	for i := range int64(t.batch) {
		body = fmt.Appendf(body, `{"timestamp":%d,"json":%s},`, first+i, event(c))
	}
	body = append(body[:len(body)-1], "]}"...)
	for p := range t.partitions {
		if err := post(ctx, node, fmt.Sprintf("/v1/topics/%s/batches?partition=%d", t.name, p), "application/json", body); err != nil {
			return err
		}
	}
	return nil
}

// mergeAmplification reads a whole topic, and returns the bytes that the node reads per byte of the responses.
func mergeAmplification(ctx context.Context, node *process, t backlog, query string) (float64, error) {
	before, err := logBytesRead(ctx, node)
	if err != nil {
		return 0, err
	}
	returned, records := 0, 0
	for more, cursor := true, ""; more; {
		body, err := send(ctx, http.MethodGet, "http://"+node.address+"/v1/topics/"+t.name+"/records?"+query+cursor, "", nil)
		if err != nil {
			return 0, err
		}
		returned, records = returned+len(body), records+countRecords(body)
		more, cursor = bytes.Contains(body, []byte(`"more":true`)), "&cursor="+lastString(body, "cursor")
	}
	if records != t.partitions*t.batch {
		return 0, fmt.Errorf("got %d records, want %d", records, t.partitions*t.batch)
	}
	after, err := logBytesRead(ctx, node)
	return (after - before) / float64(returned), err
}

// newestPageMemory returns by how many bytes a page of the ten newest records raises the node's resident memory at its peak.
func newestPageMemory(ctx context.Context, node *process, topic string) (float64, error) {
	url := "http://" + node.address + "/v1/topics/" + topic + "/records?"
	if _, err := send(ctx, http.MethodGet, url+"from=latest", "", nil); err != nil { // opens the partitions
		return 0, err
	}
	before, peak, err := peakMemory(node, func() error {
		page, err := send(ctx, http.MethodGet, url+"order=newest&limit=10", "", nil)
		if err == nil && countRecords(page) != 10 {
			err = fmt.Errorf("got %d records, want 10", countRecords(page))
		}
		return err
	})
	return max(peak-before, 0), err
}

// peakMemory returns the node's resident bytes before work, and their maximum during it.
func peakMemory(node *process, work func() error) (before, peak float64, err error) {
	const resetPeak = "5"
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", node.PID()), []byte(resetPeak), 0); err != nil {
		return 0, 0, err
	}
	before = float64(residentBytes(node.PID()))
	if err := work(); err != nil {
		return 0, 0, err
	}
	_, highest, err := proc.Memory(node.PID())
	return before, float64(highest), err
}
