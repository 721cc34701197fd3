package client

import (
	"errors"
	"io"
	"iter"
	"net/http"
	"strconv"
	"testing"
	"time"
)

func joined(records iter.Seq2[*Record, error]) (values string, err error) {
	for r, err := range records {
		if err != nil {
			return values, err
		}
		values += string(r.Value)
	}
	return values, nil
}

func TestClosedStream(t *testing.T) {
	ctx, topic := t.Context(), testTopic(t, AppOptions{}, TopicSpec{Partitions: 1})
	key, other := topic.Key("k"), topic.Key("other")
	check(t, errorOf(key.Write(ctx, Message{Value: "a"})))
	check(t, errorOf(key.WriteBatchIf(ctx, 0, Batch{Messages: []Message{{Value: "b"}, {Value: "c"}}, Close: true, TTL: time.Hour})))
	check(t, errorOf(other.Write(ctx, Message{Value: "x", Close: true})))
	for want, o := range map[string]ReadOptions{"abc": {From: "earliest"}, "bc": {Tail: 2}, "c": {Tail: 1, From: "earliest"}, "": {}} {
		o.Status = new(StreamStatus)
		if got, err := joined(key.Follow(ctx, o)); got != want || err != nil || *o.Status != (StreamStatus{Closed: true}) {
			t.Errorf("followed %q, want %q: %+v, %v", got, want, o.Status, err)
		}
	}
	for i, err := range []error{
		errorOf(key.Write(ctx, Message{Value: "d"})), errorOf(other.Write(ctx, Message{})),
		errorOf(topic.WriteBatch(ctx, Batch{Messages: []Message{{Key: "k", Value: "d"}}})),
	} {
		if !errors.Is(err, ErrStreamClosed) {
			t.Errorf("write %d: %v", i, err)
		}
	}
	paths, m := writePaths(topic), Message{Key: "new", Value: "v", Close: true}
	for i, err := range []error{
		paths["batch"](ctx, m), paths["transaction"](ctx, m), paths["producer"](ctx, m), errorOf(topic.Key("new").Put(ctx, m)),
		errorOf(topic.WriteBatch(ctx, Batch{Close: true})), errorOf(topic.app.Transact(ctx, Batch{Close: true})),
	} {
		if !errors.Is(err, ErrArgument) {
			t.Errorf("call %d dropped Close: %v", i, err)
		}
	}
}

func TestRetriedEraseSparesNewRecords(t *testing.T) {
	ctx, topic := t.Context(), testTopic(t, AppOptions{}, TopicSpec{Partitions: 1})
	key, lost := topic.Key("é\xff"), false
	check(t, errorOf(key.Write(ctx, Message{Value: "old"})))
	lossy := NewApp(topic.app.client.Through(transportFunc(func(r *http.Request) (*http.Response, error) {
		r.Close = true
		resp, err := http.DefaultTransport.RoundTrip(r)
		if err != nil || lost {
			return resp, err
		}
		lost = true
		resp.Body.Close()
		check(t, errorOf(key.WriteIf(ctx, NoOffset, Message{Value: "new"})))
		return nil, io.ErrUnexpectedEOF
	})), AppOptions{})
	e, err := lossy.Topic(topic.name).Key(key.key).Erase(ctx, EraseOptions{Purge: true})
	check(t, err)
	e, err = topic.WaitForErasure(ctx, e.ID)
	if got := storedValues(t, topic); got != "new" || e.State != "done" || err != nil {
		t.Errorf("stored %q after %+v: %v", got, e, err)
	}
}

func TestCutHistoryIsReported(t *testing.T) {
	var reports []error
	ctx, topic := t.Context(), testTopic(t, AppOptions{OnError: func(err error) { reports = append(reports, err) }}, TopicSpec{Partitions: 1})
	key := topic.Key("k")
	check(t, errorOf(key.WriteIf(ctx, NoOffset, Message{Value: "a"})))
	check(t, errorOf(topic.Key("other").WriteBatchIf(ctx, NoOffset, Batch{Messages: []Message{{Value: "x"}}})))
	check(t, errorOf(key.WriteIf(ctx, 0, Message{Value: "b"})))
	if got, err := joined(key.Read(ctx, ReadOptions{RequireComplete: true})); got != "ab" || err != nil || len(reports) != 1 {
		t.Fatalf("read %q: %v; want one warning about retention: %v", got, err, reports)
	}
	check(t, topic.app.client.Call(ctx, http.MethodDelete, partitionPath(topic.name, 0, "records")+"?before=1", nil, nil))
	var status StreamStatus
	for _, o := range []ReadOptions{{}, {}, {Status: &status}} {
		if got, err := joined(key.Read(ctx, o)); got != "b" || err != nil {
			t.Errorf("read %q: %v", got, err)
		}
	}
	got, err := joined(key.Read(ctx, ReadOptions{RequireComplete: true}))
	if got != "" || !errors.Is(err, ErrTruncated) || !status.MayBeTruncated || len(reports) != 2 || !errors.Is(reports[1], ErrTruncated) {
		t.Errorf("read %q: %v; status %+v, reports %v", got, err, status, reports)
	}
}

// A small batch has an Idempotency-Key, and a large batch has sequence numbers.
func TestClosedKeyFailsOnlyItsOwnRecords(t *testing.T) {
	for _, size := range []int{4, 3 * fewRecords} {
		ctx, topic := t.Context(), testTopic(t, AppOptions{OnError: func(error) {}}, TopicSpec{Partitions: 1})
		check(t, errorOf(topic.Key("closed").Write(ctx, Message{Value: "x", Close: true})))
		producer := topic.Producer(ProducerOptions{})
		var want string
		for i := range size {
			m := Message{Key: "open", Value: strconv.Itoa(i)}
			if i == 1 || i == size-2 {
				m.Key = "closed"
			} else {
				want += strconv.Itoa(i)
			}
			check(t, errorOf(producer.Send(ctx, m)))
		}
		if err := producer.Close(); !errors.Is(err, ErrStreamClosed) {
			t.Errorf("%d records: the producer has ended with %v", size, err)
		}
		if got, err := joined(topic.Key("open").Read(ctx, ReadOptions{})); got != want || err != nil {
			t.Errorf("%d records: the open key has %q, want %q: %v", size, got, want, err)
		}

		w := NewWriter(producer.writer.retrier, topic.name, ProduceOptions{Partition: -1})
		records := make([]OutRecord, size)
		for i := range records {
			records[i] = OutRecord{Key: []byte("plain"), Value: []byte(strconv.Itoa(i))}
		}
		records[size-1].Key = []byte("closed")
		n, err := w.Write(ctx, records)
		end, _ := topic.Key("plain").Write(ctx, Message{})
		if n != size-1 || !IsRecordError(err) || end.Offset != int64(2*size-2) {
			t.Errorf("%d records: the writer has written %d, up to offset %d: %v", size, n, end.Offset, err)
		}
	}
}
