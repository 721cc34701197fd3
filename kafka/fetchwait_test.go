package kafka_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
)

// A fetch returns with less than MinBytes if its response cannot grow: it has reached MaxBytes
// or the limit of each partition, or the next batch does not fit.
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
		// The wait is longer than the test connection's deadline, so the test fails if the fetch waits.
		req.MinBytes, req.MaxBytes, req.MaxWaitMillis = tt.least, tt.most, 300_000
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

// While a fetch waits for MinBytes, each append makes the node read only the new records, not the earlier ones again.
func TestWaitingFetchReadsWhatIsNew(t *testing.T) {
	t.Parallel()
	const records = 50
	b := start(t, kafka.Limits{})
	b.topic(t, "t", 2, nil)
	producer, r := b.raw(t), b.raw(t)
	value := strings.Repeat("x", 932) // a record with this value makes a batch of at least 1000 bytes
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
