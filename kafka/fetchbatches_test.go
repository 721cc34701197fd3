package kafka_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// shapedLog builds a log with one batch per word of shape. A batch spans one offset unless the word gives N:
//
//	d    a record
//	d+N  a record, then N offsets of the same batch that compaction has emptied
//	eN   an empty batch of N offsets
//	f    a fence control record, as written by SetFence
//	tP   a record in a transaction of producer P
//	cP   the commit marker of producer P
//	aP   the abort marker of producer P
func shapedLog(shape string) (batches []byte, end int64) {
	now, first := time.Now().UnixMilli(), map[int64]int64{}
	for word := range strings.FieldsSeq(shape) {
		n, _ := strconv.ParseInt(word[1:], 10, 64) // n is 0 if the word has no number
		b, size := record.NewBuilder(record.CodecGzip), int64(1)
		var batch []byte
		switch word[0] {
		case 'd':
			b.Append(now, []byte("k"), []byte("v"), nil)
			b.SetLastOffset(n)
			batch, size = b.Build(nil), n+1
		case 'e':
			batch, size = record.AppendHole(nil, 0, n, 0), n
		case 'f':
			batch = record.FenceControl("token", now)
		case 't':
			if _, open := first[n]; !open {
				first[n] = end
			}
			b.SetTransactional()
			b.SetProducer(n, 0, int32(end))
			b.Append(now, []byte("k"), []byte("v"), nil)
			batch = b.Build(nil)
		default:
			m := record.Marker{ProducerID: n, Commit: word[0] == 'c', First: first[n], Stable: end + 1}
			delete(first, n)
			for _, other := range first {
				m.Stable = min(m.Stable, other)
			}
			batch = m.Batch(now)
		}
		record.Place(batch, end, 0)
		batches, end = append(batches, batch...), end+size
	}
	return batches, end
}

// restoreShape creates a topic with one partition that holds the batches of shapedLog(shape).
func (b *broker) restoreShape(t *testing.T, id byte, shape string) (topic string) {
	t.Helper()
	ctx, topic := t.Context(), fmt.Sprint("t", id)
	batches, end := shapedLog(shape)
	_, err := b.Broker.RestoreTopic(ctx, server.BackupTopic{
		ID: server.TopicID{1, id}, Name: topic, Partitions: 1, Born: 1, CreatedAt: time.Now(), Epochs: []int32{1},
	})
	if err == nil {
		_, err = b.Broker.RestorePartition(ctx, topic, 0, batches)
	}
	if err == nil {
		err = b.Broker.EndRestorePartition(ctx, topic, 0, end)
	}
	if err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the partition is readable", func() bool {
		o, err := b.Broker.LedLogs().Offsets(topic, 0)
		return err == nil && o.HighWatermark == end
	})
	return topic
}

// describeFetched summarizes a fetch result. It lists each batch as KIND@FIRST[..LAST], with
// its first and last offsets, and then each aborted transaction as [PRODUCER@FIRST]. KIND is a
// letter as in shapedLog, or p for a record.Placeholder.
func describeFetched(t *testing.T, p *kmsg.FetchResponseTopicPartition) string {
	t.Helper()
	var words []string
	for rest := p.RecordBatches; len(rest) > 0; {
		batch, after, err := record.Split(rest)
		if err == nil {
			err = record.CheckCRC(batch)
		}
		if err != nil {
			t.Fatal(err)
		}
		h, _ := record.ParseHeader(batch)
		m, marker, _ := record.ParseMarker(batch)
		_, fence, _ := record.ParseFence(batch)
		word := "d"
		switch {
		case h.Count == 0:
			word = "e"
		case fence:
			word = "f"
		case marker && m.Commit:
			word = fmt.Sprint("c", h.ProducerID)
		case marker:
			word = fmt.Sprint("a", h.ProducerID)
		case h.Control():
			word = "p"
		case h.Transactional():
			word = fmt.Sprint("t", h.ProducerID)
		}
		if word += fmt.Sprint("@", h.BaseOffset); h.LastOffsetDelta > 0 {
			word += fmt.Sprint("..", h.LastOffset())
		}
		words, rest = append(words, word), after
	}
	for _, a := range p.AbortedTransactions {
		words = append(words, fmt.Sprintf("[%d@%d]", a.ProducerID, a.FirstOffset))
	}
	return strings.Join(words, " ")
}

func TestFetchedBatches(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	if _, err := b.Broker.BeginRestore(t.Context(), "shapes", server.BackupMetadata{}); err != nil {
		t.Fatal(err)
	}
	r, topics := b.raw(t), map[string]string{}
	const aborts, gaps, tail, fences, thinned = "t1 t2 t1 a1 c2 t1 c1", "e2 e1 d e1 e3 d", "d e2 e2", "f d f f d f", "d+2 d+2"
	for _, c := range []struct {
		name, log   string
		from        int64
		version     int16 // the version of Fetch; 0 means 12
		oneBatch    bool
		sendsEpoch  bool
		uncommitted bool
		want        string
	}{
		{name: "aborted batches", log: aborts, want: "t1@0 t2@1 t1@2 a1@3 c2@4 t1@5 c1@6 [1@0]"},
		{name: "within an aborted transaction", log: aborts, from: 2, oneBatch: true, want: "t1@2 [1@0]"},
		{name: "oldest version", log: aborts, from: 2, version: 4, oneBatch: true, want: "t1@2 [1@0]"},
		{name: "at the abort marker", log: aborts, from: 3, want: "a1@3 c2@4 t1@5 c1@6 [1@0]"},
		{name: "after the abort marker", log: aborts, from: 4, want: "c2@4 t1@5 c1@6"},
		{name: "uncommitted", log: aborts, from: 2, oneBatch: true, uncommitted: true, want: "t1@2"},
		{name: "aborted batches for kafka-go", log: aborts, version: 10, want: "t2@1 a1@3 c2@4 t1@5 c1@6 [1@0]"},
		{name: "only aborted batches for kafka-go", log: aborts, from: 2, version: 10, oneBatch: true, want: "p@2"},
		{name: "uncommitted for kafka-go", log: aborts, version: 10, oneBatch: true, uncommitted: true, want: "t1@0"},

		{name: "empty batches", log: gaps, want: "d@3 d@8"},
		{name: "empty batches fill the limit", log: gaps, from: 4, oneBatch: true, want: "d@8"},
		{name: "empty batches before an abort", log: "e1 e1 t1 a1", oneBatch: true, want: "t1@2 [1@2]"},
		{name: "too many empty batches", log: strings.Repeat("e1 ", 20) + "d", oneBatch: true, want: "p@15"},
		{name: "before an empty end", log: tail, want: "d@0"},
		{name: "empty end", log: tail, from: 2, want: "p@4"},
		{name: "empty end for kafka-go", log: tail, from: 2, version: 10, want: "p@1..4"},
		{name: "empty end for Sarama", log: tail, from: 2, version: 10, sendsEpoch: true, want: "p@4"},
		{name: "empty end for kafka-python 2.0.2", log: tail, from: 2, version: 4, want: "e@2..4"},
		{name: "before an empty end for kafka-python 2.0.2", log: "e2 d e2 e2", version: 4, want: "d@2 e@3..4 e@5..6"},
		{name: "at the end", log: tail, from: 5, want: ""},
		{name: "empty up to an open transaction", log: "d e2 t1", from: 1, want: "p@2"},
		{name: "empty before an open transaction", log: "d e2 t1", from: 1, uncommitted: true, want: "t1@3"},

		{name: "fences", log: fences, want: "f@0 d@1 f@2 f@3 d@4 f@5"},
		{name: "fences for kafka-go", log: fences, version: 10, want: "d@1 d@4"},
		{name: "last fence for kafka-go", log: fences, from: 5, version: 10, want: "p@4..5"},
		{name: "only a fence for kafka-go", log: "f", version: 10, want: "p@-1..0"},

		{name: "the last batch ends at its record", log: thinned, want: "d@0..2 d@3"},
		{name: "after the records of a batch", log: thinned, from: 1, oneBatch: true, want: "d@3"},
		{name: "after the records of the last batch", log: thinned, from: 4, want: "p@5"},
	} {
		if topics[c.log] == "" {
			topics[c.log] = b.restoreShape(t, byte(len(topics)), c.log)
		}
		req := fetchFrom(topics[c.log], 0, c.from)
		req.MaxWaitMillis = 0
		if c.version != 0 {
			req.Version = c.version
		}
		if c.sendsEpoch {
			info, err := b.Broker.PartitionState(topics[c.log], 0)
			if err != nil {
				t.Fatal(err)
			}
			req.Topics[0].Partitions[0].CurrentLeaderEpoch = info.LeaderEpoch
		}
		if c.oneBatch {
			req.Topics[0].Partitions[0].PartitionMaxBytes = 1
		}
		if !c.uncommitted {
			req.IsolationLevel = 1
		}
		p := &r.ask(req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if got := describeFetched(t, p); got != c.want || p.ErrorCode != 0 {
			t.Errorf("%s: %q, error %d; want %q", c.name, got, p.ErrorCode, c.want)
		}
	}
}
