package kafka_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
)

// An answer that can't grow is due, however many bytes the client would wait
// for: of the answer's limit, of a partition's, or where the next batch doesn't
// fit any more.
func TestFullAnswerIsNotHeldBack(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	b.topic(t, "t", 2, nil)
	r := b.raw(t)
	for range 4 {
		r.put("t", 0, strings.Repeat("x", 500))
	}
	for _, tt := range []struct {
		name                string
		least, most, ofPart int32
		full                bool
	}{
		{"least above most", 1 << 20, 1000, 1 << 20, true},
		{"batches don't fill it", 1100, 1100, 1 << 20, true},
		{"one partition gives no more", 1100, 1 << 20, 1100, true},
		{"others could have more", 5000, 1 << 20, 1100, false},
		{"everything is there and it is too little", 5000, 1 << 20, 1 << 20, false},
	} {
		req := fetchFrom("t", 0, 0)
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, fetchTopic("t", 1, 0).Partitions...)
		req.Topics[0].Partitions[0].PartitionMaxBytes = tt.ofPart
		req.MinBytes, req.MaxBytes, req.MaxWaitMillis = tt.least, tt.most, 300_000 // beyond the connection's deadline
		if !tt.full {
			req.MaxWaitMillis = 300
		}
		began := time.Now()
		resp := r.ask(req).(*kmsg.FetchResponse)
		took := time.Since(began)
		waited := took >= time.Duration(req.MaxWaitMillis)*time.Millisecond
		if got := len(resp.Topics[0].Partitions[0].RecordBatches); got < 500 || tt.full == waited {
			t.Errorf("%s: %d bytes after %v", tt.name, got, took)
		}
	}
}

// A client that waits for many small records doesn't have those that are there
// read again for each new one.
func TestWaitingFetchReadsWhatIsNew(t *testing.T) {
	t.Parallel()
	const records = 50
	b := start(t, kafka.Limits{})
	b.topic(t, "t", 2, nil)
	producer, r := b.raw(t), b.raw(t)
	value := strings.Repeat("x", 932) // a batch of 1000 bytes, or a few more
	before := b.readBytes(t)
	req := fetchFrom("t", 0, 0)
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, fetchTopic("t", 1, 0).Partitions...)
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis = records*1000, 1<<20, waitForever
	id := r.send(req)
	for i := range records {
		producer.put("t", int32(i%2), value)
	}
	got := 0
	for _, p := range r.receive(req, id).(*kmsg.FetchResponse).Topics[0].Partitions {
		got += len(p.RecordBatches)
	}
	if got < records*1000 {
		t.Errorf("%d bytes, want %d", got, records*1000)
	}
	if n := b.readBytes(t) - before; n > 3*got {
		t.Errorf("%d bytes were read for an answer of %d", n, got)
	}
}
