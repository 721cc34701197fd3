package client

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"time"
)

// testWriter is a writer of a new topic, past its beginning.
func testWriter(t *testing.T, spec TopicSpec, o ProduceOptions) *Writer {
	t.Helper()
	topic := testTopic(t, AppOptions{}, spec)
	w := NewWriter(&Retrier{Client: topic.app.client, For: time.Minute}, topic.name, o)
	if n, err := w.Write(t.Context(), numbers(0, 1)); n != 1 || err != nil {
		t.Fatalf("%d written, %v", n, err)
	}
	return w
}

// numbers are records from begin on and before end.
func numbers(begin, end int) (records []OutRecord) {
	for i := begin; i < end; i++ {
		records = append(records, OutRecord{Value: fmt.Append(nil, i)})
	}
	return records
}

// consumed are the values of the writer's topic, with spaces between.
func consumed(t *testing.T, w *Writer) string {
	t.Helper()
	return storedValues(t, NewApp(w.api, AppOptions{}).Topic(w.topic))
}

func written(records []OutRecord) string {
	values := make([]string, len(records))
	for i := range records {
		values[i] = string(records[i].Value)
	}
	return strings.Join(values, " ")
}

// An answer is lost, and what is sent again is cut otherwise than the first
// time: the partition takes each record once.
func TestWriterRepeats(t *testing.T) {
	w := testWriter(t, TopicSpec{}, ProduceOptions{Partition: -1})
	all := numbers(0, 5000)
	for _, step := range []struct{ lostFrom, end int }{
		{1, 40}, {1, 40}, {1, 60}, {30, 61}, {61, 2500}, {61, 2500}, {70, 2600}, {2599, 5000},
	} {
		w.newGroup(0, nil).sequence.next = int32(step.lostFrom - 1) // the first record had no number
		if n, err := w.Write(t.Context(), all[step.lostFrom:step.end]); err != nil || n != step.end-step.lostFrom {
			t.Fatalf("%+v: %d written, %v", step, n, err)
		}
		if got := consumed(t, w); got != written(all[:step.end]) {
			t.Fatalf("%+v: the log has %.300s", step, got)
		}
	}
}

// A record may have as many bytes as the topic allows, and no more, wherever it
// stands in the input.
func TestWriterMeasures(t *testing.T) {
	spec := TopicSpec{Configs: map[string]string{"max.message.bytes": "1000"}}
	largest := OutRecord{Value: make([]byte, 1000)}
	for recordSize(&largest) > 1000 {
		largest.Value = largest.Value[1:]
	}
	larger := OutRecord{Value: append(largest.Value, 0)}
	w := testWriter(t, spec, ProduceOptions{Partition: -1})
	for i, tc := range []struct {
		records []OutRecord
		written int
	}{
		{[]OutRecord{larger}, 0}, {[]OutRecord{largest}, 1}, {[]OutRecord{largest, larger, largest}, 1},
	} {
		for _, w := range []*Writer{w, NewWriter(w.retrier, w.topic, w.options)} {
			n, err := w.Write(t.Context(), tc.records)
			if n != tc.written || IsRecordError(err) != (n < len(tc.records)) {
				t.Errorf("%d: %d written, %v", i, n, err)
			}
		}
	}
	if ends := perPartition(t, w, w.topic); ends[0] != 5 {
		t.Errorf("the log ends at %d", ends[0])
	}
}

// What a leader acknowledged alone may be lost with it: the numbers go on where
// the partition expects none.
func TestWriterGoesOnAfterALoss(t *testing.T) {
	w := testWriter(t, TopicSpec{}, ProduceOptions{Partition: -1, Acks: "leader"})
	all := numbers(0, 3000)
	if _, err := w.Write(t.Context(), all[1:10]); err != nil {
		t.Fatal(err)
	}
	s := w.newGroup(0, nil).sequence
	s.next += 5
	if n, err := w.Write(t.Context(), all[10:]); err != nil || n != len(all)-10 || s.epoch != 1 {
		t.Errorf("%d written, %v, epoch %d", n, err, s.epoch)
	}
	if got := consumed(t, w); got != written(all) {
		t.Errorf("the log has %.300s", got)
	}
}

// Keys go where every client has them go, also after partitions were added, and
// what has none stays together.
func TestWriterSpreads(t *testing.T) {
	spec := TopicSpec{Partitions: 5}
	w := testWriter(t, spec, ProduceOptions{Partition: -1})
	var keyed []OutRecord
	for i := range 2000 {
		keyed = append(keyed, OutRecord{Key: fmt.Append(nil, i%100), Value: fmt.Append(nil, i)})
	}
	for _, partitions := range []int{5, 7} {
		reference := testTopic(t, AppOptions{}, TopicSpec{Partitions: int32(partitions)}).name
		if partitions == 7 {
			check(t, w.api.Call(t.Context(), "POST", Path("topics", w.topic, "partitions"), map[string]int{"count": 7}, nil))
			w.described = time.Time{}
		}
		before := perPartition(t, w, w.topic)
		if n, err := w.Write(t.Context(), keyed); err != nil || n != len(keyed) {
			t.Fatalf("%d written, %v", n, err)
		}
		for i := range 100 { // as the node places them
			_, err := w.api.Append(t.Context(), reference, keyed[i], "", w.options)
			if err != nil {
				t.Fatal(err)
			}
		}
		after, direct := perPartition(t, w, w.topic), perPartition(t, w, reference)
		for p := range after {
			if after[p]-before[p] != 20*direct[p] {
				t.Errorf("of %d partitions, %d got %d records, want %d", partitions, p, after[p]-before[p], 20*direct[p])
			}
		}
	}
}

func TestWriterUsesTheTopicsPartitioner(t *testing.T) {
	spec := TopicSpec{Partitions: 7, Configs: map[string]string{"chronik.partitioner": "crc32"}}
	w := testWriter(t, spec, ProduceOptions{Partition: -1})
	var records []OutRecord
	want := perPartition(t, w, w.topic)
	for i := range 2000 {
		key := fmt.Append(nil, i%10)
		records = append(records, OutRecord{Key: key, Value: key})
		want[crc32.ChecksumIEEE(key)%7]++
	}
	if _, err := w.Write(t.Context(), records); err != nil {
		t.Fatal(err)
	}
	if got := perPartition(t, w, w.topic); !slices.Equal(got, want) {
		t.Errorf("records per partition: %v, want %v", got, want)
	}
}

// perPartition is where the partitions of a topic end.
func perPartition(t *testing.T, w *Writer, topic string) (ends []int64) {
	t.Helper()
	all, err := w.api.Partitions(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		ends = append(ends, p.HighWatermark)
	}
	return ends
}
