package compat

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// recipe describes how a log is written.
type recipe struct {
	name          string
	compacted     bool
	transactional bool // the log has transaction markers
	chronikOnly   bool
	write         func(*testing.T, *topicLog)
}

var (
	largeAbort = recipe{name: "3 MB", transactional: true, write: func(t *testing.T, l *topicLog) {
		l.begin(t, "before=1")
		l.end(t, kgo.TryCommit)
		l.begin(t, slices.Repeat([]string{"aborted=" + strings.Repeat("x", 1000)}, 3000)...) // clients fetch 1 MiB at a time
		l.end(t, kgo.TryAbort)
		l.begin(t, "after=1")
		l.end(t, kgo.TryCommit)
	}}
	abortsAtEnd = recipe{name: "at the end", transactional: true, write: func(t *testing.T, l *topicLog) {
		l.append(t, "before=1")
		for _, records := range []int{1, 1200} {
			l.begin(t, slices.Repeat([]string{"aborted=" + strings.Repeat("x", 1000)}, records)...)
			l.end(t, kgo.TryAbort)
		}
	}}
	openTransaction = recipe{name: "open", transactional: true, write: func(t *testing.T, l *topicLog) {
		l.append(t, "before=1")
		l.begin(t, "open=1", "open=2")
		l.append(t, "behind=1")
	}}
	// Compaction leaves gaps at the start, between batches and inside a batch.
	endsInTombstone = recipe{name: "tombstone last", compacted: true, write: func(t *testing.T, l *topicLog) {
		l.append(t, "a=1")
		l.append(t, "a=2", "b=1", "c=1")
		l.append(t, "d=1")
		l.append(t, "d=2")
		if l.brokers.chronik != nil { // Apache Kafka keeps tombstones while a log is idle
			l.append(t, "deleted=1")
			l.append(t, "deleted")
			l.expectRemoved("deleted=1", "deleted")
		}
		l.append(t, "a=3", "c=2", "d=3")
		l.expectRemoved("a=1", "a=2", "c=1", "d=1", "d=2")
		l.timestamp = time.Now() // Apache Kafka starts a new segment, so it can compact the previous one
		l.append(t, "last")
	}}
	endsInMarker = recipe{name: "marker last", compacted: true, transactional: true, write: func(t *testing.T, l *topicLog) {
		l.append(t, "a=1")
		l.begin(t, "a=2", "b=1")
		l.end(t, kgo.TryCommit)
		l.begin(t, "a=3")
		l.end(t, kgo.TryAbort)
		l.expectRemoved("a=1")
		if l.brokers.chronik != nil { // Apache Kafka does not compact the active segment
			l.removable = append(l.removable, l.aborted...)
		}
	}}
	trimmedInBatch = recipe{name: "inside a batch", write: func(t *testing.T, l *topicLog) {
		l.append(t, "a=1")
		l.append(t, "b=1", "c=1", "d=1", "e=1")
		l.trim(t, 3)
	}}
	trimmedToEnd = recipe{name: "to the end", write: func(t *testing.T, l *topicLog) {
		l.append(t, "a=1", "b=1")
		l.trim(t, 2)
	}}
	// Fences are first, last, and next to each other.
	withFences = recipe{name: "fences", chronikOnly: true, write: func(t *testing.T, l *topicLog) {
		l.fence(t, "first")
		l.append(t, "a=1")
		l.fence(t, "second")
		l.fence(t, "third")
		l.append(t, "b=1")
		l.fence(t, "last")
	}}
)

// logRecord is a record as drivers report it: a null key or value is empty.
type logRecord struct {
	offset     int64
	key, value string
}

func (r logRecord) String() string { return fmt.Sprintf("%d:%q=%.12q", r.offset, r.key, r.value) }

// isMarker reports whether the record has the key of an abort or a commit marker.
func (r logRecord) isMarker() bool { return r.key == "\x00\x00\x00\x00" || r.key == "\x00\x00\x00\x01" }

// topicLog is a topic with one partition and one replica, and a model of its content.
// Its methods take records as "key=value", or as "key" for a tombstone.
type topicLog struct {
	recipe
	topic     string
	brokers   *brokers
	timestamp time.Time   // of the records that are written
	producer  *kgo.Client // transactional

	committed, aborted, open []logRecord
	removable                []logRecord // by compaction
}

func (b *brokers) create(t *testing.T, topic string, r recipe) *topicLog {
	t.Helper()
	var configs map[string]*string
	if r.compacted {
		configs = map[string]*string{
			"cleanup.policy": new("compact"), "segment.ms": new("1000"),
			"delete.retention.ms": new("0"), "min.cleanable.dirty.ratio": new("0"),
		}
	}
	if _, err := b.admin.CreateTopic(t.Context(), 1, 1, configs, topic); err != nil {
		t.Fatalf("create %s: %v", topic, err)
	}
	return &topicLog{recipe: r, topic: topic, brokers: b, timestamp: time.Now().Add(-time.Minute)}
}

// visible returns the records that a read_committed consumer must receive.
func (l *topicLog) visible() []logRecord {
	records := slices.SortedFunc(slices.Values(l.committed), func(a, b logRecord) int { return cmp.Compare(a.offset, b.offset) })
	return slices.DeleteFunc(records, func(r logRecord) bool { return len(l.open) > 0 && r.offset > l.open[0].offset })
}

func (l *topicLog) produce(t *testing.T, producer *kgo.Client, records []string) (written []logRecord) {
	t.Helper()
	var batch []*kgo.Record
	for _, text := range records {
		key, value, hasValue := strings.Cut(text, "=")
		r := &kgo.Record{Topic: l.topic, Key: []byte(key), Timestamp: l.timestamp}
		if hasValue {
			r.Value = []byte(value)
		}
		batch = append(batch, r)
	}
	if err := producer.ProduceSync(t.Context(), batch...).FirstErr(); err != nil {
		t.Fatalf("produce to %s: %v", l.topic, err)
	}
	for _, r := range batch {
		written = append(written, logRecord{r.Offset, string(r.Key), string(r.Value)})
	}
	return written
}

func (l *topicLog) append(t *testing.T, records ...string) {
	t.Helper()
	l.committed = append(l.committed, l.produce(t, l.brokers.client, records)...)
}

// begin starts a transaction and writes the records in it.
func (l *topicLog) begin(t *testing.T, records ...string) {
	t.Helper()
	if l.producer == nil {
		l.producer = l.brokers.connect(t, kgo.TransactionalID(l.topic), kgo.TransactionTimeout(15*time.Minute))
	}
	if err := l.producer.BeginTransaction(); err != nil {
		t.Fatalf("begin a transaction on %s: %v", l.topic, err)
	}
	l.open = l.produce(t, l.producer, records)
}

func (l *topicLog) end(t *testing.T, how kgo.TransactionEndTry) {
	t.Helper()
	if err := l.producer.EndTransaction(t.Context(), how); err != nil {
		t.Fatalf("end the transaction on %s: %v", l.topic, err)
	}
	l.transactionEnded(how)
}

func (l *topicLog) transactionEnded(how kgo.TransactionEndTry) {
	if how == kgo.TryCommit {
		l.committed = append(l.committed, l.open...)
	} else {
		l.aborted = append(l.aborted, l.open...)
	}
	l.open = nil
}

// expectRemoved notes committed records that compaction must remove.
func (l *topicLog) expectRemoved(records ...string) {
	for _, text := range records {
		key, value, _ := strings.Cut(text, "=")
		i := slices.IndexFunc(l.committed, func(r logRecord) bool { return r.key == key && r.value == value })
		l.removable = append(l.removable, l.committed[i])
		l.committed = slices.Delete(l.committed, i, i+1)
	}
}

func (l *topicLog) trim(t *testing.T, before int64) {
	t.Helper()
	resp, err := l.brokers.admin.DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: l.topic, At: before}}.Offsets())
	if err := errors.Join(err, resp.Error()); err != nil {
		t.Fatalf("trim %s: %v", l.topic, err)
	}
	l.committed = slices.DeleteFunc(l.committed, func(r logRecord) bool { return r.offset < before })
}

func (l *topicLog) fence(t *testing.T, token string) {
	t.Helper()
	if _, err := l.brokers.chronik.Nodes[0].Broker.SetFence(t.Context(), l.topic, 0, token, nil); err != nil {
		t.Fatal(err)
	}
}
