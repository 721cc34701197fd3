package main

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// testWriter is a writer of topic t on the test's node, past its beginning.
func testWriter(t *testing.T, address string, o client.ProduceOptions) *writer {
	t.Helper()
	api, err := client.New(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(api.Close)
	w := newWriter(api, Retry{}.patience(api, t.Output(), false), "t", o)
	if n, err := w.write(t.Context(), numbers(0, 1)); n != 1 || err != nil {
		t.Fatalf("%d written, %v", n, err)
	}
	return w
}

// numbers are records from begin on and before end.
func numbers(begin, end int) (records []client.OutRecord) {
	for i := begin; i < end; i++ {
		records = append(records, client.OutRecord{Value: fmt.Append(nil, i)})
	}
	return records
}

// consumed are the values of topic t, with spaces between.
func consumed(t *testing.T) string {
	t.Helper()
	return strings.Join(strings.Fields(must(t, "", "consume", "t")), " ")
}

func written(records []client.OutRecord) string {
	values := make([]string, len(records))
	for i := range records {
		values[i] = string(records[i].Value)
	}
	return strings.Join(values, " ")
}

// An answer is lost, and what is sent again is cut otherwise than the first
// time: the partition takes each record once.
func TestWriterRepeats(t *testing.T) {
	w := testWriter(t, withNode(t), client.ProduceOptions{Partition: -1})
	all := numbers(0, 5000)
	for _, step := range []struct{ lostFrom, end int }{
		{1, 40}, {1, 40}, {1, 60}, {30, 61}, {61, 2500}, {61, 2500}, {70, 2600}, {2599, 5000},
	} {
		w.newGroup(0, nil).sequence.next = int32(step.lostFrom - 1) // the first record had no number
		if n, err := w.write(t.Context(), all[step.lostFrom:step.end]); err != nil || n != step.end-step.lostFrom {
			t.Fatalf("%+v: %d written, %v", step, n, err)
		}
		if got := consumed(t); got != written(all[:step.end]) {
			t.Fatalf("%+v: the log has %.300s", step, got)
		}
	}
}

// A record may have as many bytes as the topic allows, and no more, wherever it
// stands in the input.
func TestWriterMeasures(t *testing.T) {
	address := withNode(t)
	must(t, "", "topic", "create", "t", "-c", "max.message.bytes=1000")
	largest := client.OutRecord{Value: make([]byte, 1000)}
	for recordSize(&largest) > 1000 {
		largest.Value = largest.Value[1:]
	}
	larger := client.OutRecord{Value: append(largest.Value, 0)}
	w := testWriter(t, address, client.ProduceOptions{Partition: -1})
	for i, tc := range []struct {
		records []client.OutRecord
		written int
	}{
		{[]client.OutRecord{larger}, 0}, {[]client.OutRecord{largest}, 1}, {[]client.OutRecord{largest, larger, largest}, 1},
	} {
		for _, w := range []*writer{w, newWriter(w.api, w.patience, "t", w.options)} {
			n, err := w.write(t.Context(), tc.records)
			if n != tc.written || isRecordError(err) != (n < len(tc.records)) {
				t.Errorf("%d: %d written, %v", i, n, err)
			}
		}
	}
	if ends := perPartition(t, w, "t"); ends[0] != 5 {
		t.Errorf("the log ends at %d", ends[0])
	}
}

// What a leader acknowledged alone may be lost with it: the numbers go on where
// the partition expects none.
func TestWriterGoesOnAfterALoss(t *testing.T) {
	w := testWriter(t, withNode(t), client.ProduceOptions{Partition: -1, Acks: "leader"})
	all := numbers(0, 3000)
	if _, err := w.write(t.Context(), all[1:10]); err != nil {
		t.Fatal(err)
	}
	s := w.newGroup(0, nil).sequence
	s.next += 5
	if n, err := w.write(t.Context(), all[10:]); err != nil || n != len(all)-10 || s.epoch != 1 {
		t.Errorf("%d written, %v, epoch %d", n, err, s.epoch)
	}
	if got := consumed(t); got != written(all) {
		t.Errorf("the log has %.300s", got)
	}
}

// Keys go where every client has them go, also after partitions were added, and
// what has none stays together.
func TestWriterSpreads(t *testing.T) {
	address := withNode(t)
	must(t, "", "topic", "create", "t", "-P", "5")
	w := testWriter(t, address, client.ProduceOptions{Partition: -1})
	var keyed []client.OutRecord
	for i := range 2000 {
		keyed = append(keyed, client.OutRecord{Key: fmt.Append(nil, i%100), Value: fmt.Append(nil, i)})
	}
	for _, partitions := range []int{5, 7} {
		must(t, "", "topic", "create", fmt.Sprint("direct", partitions), "-P", fmt.Sprint(partitions))
		if partitions == 7 {
			must(t, "", "topic", "alter", "t", "-P", "7")
			w.described = time.Time{}
		}
		before := perPartition(t, w, "t")
		if n, err := w.write(t.Context(), keyed); err != nil || n != len(keyed) {
			t.Fatalf("%d written, %v", n, err)
		}
		for i := range 100 { // as the node places them
			_, err := w.api.Append(t.Context(), fmt.Sprint("direct", partitions), keyed[i], "", w.options)
			if err != nil {
				t.Fatal(err)
			}
		}
		after, direct := perPartition(t, w, "t"), perPartition(t, w, fmt.Sprint("direct", partitions))
		for p := range after {
			if after[p]-before[p] != 20*direct[p] {
				t.Errorf("of %d partitions, %d got %d records, want %d", partitions, p, after[p]-before[p], 20*direct[p])
			}
		}
	}
}

func TestWriterUsesTheTopicsPartitioner(t *testing.T) {
	address := withNode(t)
	must(t, "", "topic", "create", "t", "-P", "7", "--config", "chronik.partitioner=crc32")
	w := testWriter(t, address, client.ProduceOptions{Partition: -1})
	var records []client.OutRecord
	want := perPartition(t, w, "t")
	for i := range 2000 {
		key := fmt.Append(nil, i%10)
		records = append(records, client.OutRecord{Key: key, Value: key})
		want[crc32.ChecksumIEEE(key)%7]++
	}
	if _, err := w.write(t.Context(), records); err != nil {
		t.Fatal(err)
	}
	if got := perPartition(t, w, "t"); !slices.Equal(got, want) {
		t.Errorf("records per partition: %v, want %v", got, want)
	}
}

// perPartition is where the partitions of a topic end.
func perPartition(t *testing.T, w *writer, topic string) (ends []int64) {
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
