package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testTopic creates a topic on the package's node.
func testTopic(t *testing.T, o AppOptions, spec TopicSpec) *TopicHandle {
	t.Helper()
	c, err := New(os.Getenv("CHRONIK_SERVER"))
	check(t, err)
	t.Cleanup(c.Close)
	if o.OnError == nil {
		o.OnError = func(err error) { t.Log(err) }
	}
	topic := NewApp(c, o).Topic(rand.Text())
	_, err = topic.Ensure(t.Context(), spec)
	check(t, err)
	return topic
}

func writeValues(t *testing.T, topic *TopicHandle, values ...any) {
	t.Helper()
	for _, v := range values {
		_, err := topic.Write(t.Context(), Message{Value: v})
		check(t, err)
	}
}

func storedRecords(t *testing.T, topic *TopicHandle) (all []*Record) {
	t.Helper()
	for r, err := range topic.Read(t.Context(), ReadOptions{}) {
		check(t, err)
		all = append(all, r)
	}
	return all
}

func storedValues(t *testing.T, topic *TopicHandle) string {
	t.Helper()
	var values []string
	for _, r := range storedRecords(t, topic) {
		values = append(values, string(r.Value))
	}
	return strings.Join(values, " ")
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func respond(status int, body string) (*http.Response, error) {
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func mockApp(t *testing.T, o AppOptions, f transportFunc) *App {
	c, err := New("127.0.0.1:1,127.0.0.1:2")
	check(t, err)
	return NewApp(c.Through(f), o)
}

// writePaths are the ways to write a message.
func writePaths(topic *TopicHandle) map[string]func(context.Context, Message) error {
	return map[string]func(context.Context, Message) error{
		"write": func(ctx context.Context, m Message) error { return errorOf(topic.Write(ctx, m)) },
		"batch": func(ctx context.Context, m Message) error {
			return errorOf(topic.WriteBatch(ctx, Batch{Messages: []Message{m}}))
		},
		"transaction": func(ctx context.Context, m Message) error {
			m.Topic = topic.name
			return errorOf(topic.app.Transact(ctx, Batch{Messages: []Message{m}}))
		},
		"producer": func(ctx context.Context, m Message) error {
			p := topic.Producer(ProducerOptions{})
			return errors.Join(errorOf(p.Send(ctx, m)), p.Close())
		},
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestWritePathsStoreTheSameRecord(t *testing.T) {
	topic := testTopic(t, AppOptions{}, TopicSpec{Partitions: 4})
	at := time.Now().Add(-time.Minute).Truncate(time.Millisecond)
	check(t, errorOf(topic.app.Queue(topic.name).Ensure(t.Context(), QueueSpec{Topics: []string{topic.name}})))
	for _, write := range writePaths(topic) {
		check(t, write(t.Context(), Message{Key: "c", Value: map[string]int{"n": 1}, Timestamp: at, Delay: time.Hour, ContentType: "a/b"}))
		check(t, write(t.Context(), Message{Key: "c", DeliverAt: at.Add(time.Hour)}))
		if err := write(t.Context(), Message{Value: func() {}}); !errors.Is(err, ErrArgument) {
			t.Errorf("a value without JSON: %v", err)
		}
	}
	records := storedRecords(t, topic)
	for i, r := range records {
		job, err := topic.app.client.Job(t.Context(), topic.name, JobID{r.Topic, r.Partition, r.Offset})
		check(t, err)
		ok := string(r.Value) == `{"n":1}` && r.Timestamp.Equal(at) && r.Header("Content-Type") == "a/b"
		if i%2 == 1 {
			ok = r.Value == nil
		}
		if !ok || r.Partition != 2 || job.State != "delayed" || len(records) != 8 {
			t.Errorf("record %d of %d is %s: %+v", i, len(records), job.State, r)
		}
	}
}

func TestRetryForLimitsAWriteToNodesThatHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts, keys, began := map[string]bool{}, map[string]bool{}, time.Now()
		app := mockApp(t, AppOptions{RetryFor: 4 * time.Second}, func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPost { // The others are checks of the nodes.
				hosts[r.URL.Host], keys[r.Header.Get("Idempotency-Key")] = true, true
			}
			<-r.Context().Done()
			return nil, r.Context().Err()
		})
		defer app.Close()
		_, err := app.Topic("t").Write(t.Context(), Message{Value: 1})
		if !errors.Is(err, ErrGaveUp) || !errors.Is(err, ErrUnknownOutcome) || time.Since(began) != 4*time.Second || len(hosts) != 2 || len(keys) != 1 {
			t.Errorf("after %v, with %v at %v: %v", time.Since(began), keys, hosts, err)
		}
	})
}

func TestKeyHandle(t *testing.T) {
	ctx := t.Context()
	topic := testTopic(t, AppOptions{}, TopicSpec{Configs: map[string]string{"cleanup.policy": "compact"}})
	key, empty := topic.Key("a/b"), topic.Key("")
	invalid := []error{
		errorOf(empty.Sign(ctx, SignOptions{})), errorOf(empty.Get(ctx)), errorOf(empty.Write(ctx, Message{Value: 1})), empty.Delete(ctx),
		errorOf(key.Write(ctx, Message{Key: "other"})), errorOf(key.Put(ctx, Message{})),
	}
	for _, err := range empty.Read(ctx, ReadOptions{}) {
		invalid = append(invalid, err)
	}
	if len(invalid) != 7 || slices.ContainsFunc(invalid, func(err error) bool { return !errors.Is(err, ErrArgument) }) {
		t.Errorf("invalid calls: %v", invalid)
	}

	check(t, errorOf(topic.Key("other").Put(ctx, Message{Value: "secret"})))
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			_, err := key.Update(ctx, func(old *Record) (any, error) {
				if old == nil {
					return "x", nil
				}
				return string(old.Value) + "x", nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	signed, err := key.Sign(ctx, SignOptions{})
	check(t, err)
	page, err := callFor[recordPage](ctx, topic.app.client, http.MethodGet, signed.Path, nil)
	if err != nil || len(page.Records) != 4 || *page.Records[3].Value != "xxxx" {
		t.Errorf("the signed URL returns %+v, %v", page, err)
	}
	for r, err := range key.Follow(ctx, ReadOptions{From: "earliest"}) {
		check(t, err)
		if r.Value == nil {
			break
		}
		if string(r.Key) != "a/b" {
			t.Errorf("the follower got %+v", r)
		}
		check(t, key.Delete(ctx))
	}
	if _, err := key.Get(ctx); !errors.Is(err, ErrNoValue) {
		t.Errorf("after Delete: %v", err)
	}
}

func TestInvalidRecordsFailAlone(t *testing.T) {
	topic := testTopic(t, AppOptions{}, TopicSpec{Partitions: 3, Configs: map[string]string{
		"cleanup.policy": "compact,delete", "retention.ms": "86400000", "max.message.bytes": "2000", "message.timestamp.after.max.ms": "1000",
	}})
	want := 0
	for _, invalid := range []Message{
		{Value: "no key"}, {Key: "0", Value: make([]byte, 3000)}, {Key: "0", Value: 1, Timestamp: time.Now().Add(time.Hour)},
		{Key: "0", Value: 1, Delay: 100 * time.Hour},
	} {
		p := topic.Producer(ProducerOptions{Linger: time.Hour})
		defer p.Close()
		for range 2 { // The first batch has an idempotency key, and the second has sequence numbers.
			var sent []*Pending
			for i := range 9 {
				m := Message{Key: fmt.Sprint(i % 4), Value: i}
				if i == 4 {
					m = invalid
				}
				r, err := p.Send(t.Context(), m)
				check(t, err)
				sent = append(sent, r)
			}
			err := p.Flush(t.Context())
			records := storedRecords(t, topic)
			want += 8
			if !strings.HasPrefix(fmt.Sprint(err), "1 of 9") || len(records) != want {
				t.Fatalf("%d records, want %d: %v", len(records), want, err)
			}
			for i, r := range sent {
				at, err := r.Result(t.Context())
				found := slices.ContainsFunc(records, func(r *Record) bool {
					return r.Partition == at.Partition && r.Offset == at.Offset && string(r.Value) == fmt.Sprint(i)
				})
				if (err != nil) != (i == 4) || err == nil && !found {
					t.Errorf("record %d: %+v, %v", i, at, err)
				}
			}
		}
	}
}

// The batch that was given up has used its sequence numbers.
func TestProducerRecoversAfterAnOutage(t *testing.T) {
	topic := testTopic(t, AppOptions{}, TopicSpec{})
	var lossy atomic.Bool
	var reports atomic.Int32
	c := topic.app.client.Through(transportFunc(func(r *http.Request) (*http.Response, error) {
		resp, err := topic.app.client.http.Transport.RoundTrip(r)
		if err == nil && lossy.Load() && r.Method == http.MethodPost {
			return nil, errors.Join(io.ErrUnexpectedEOF, resp.Body.Close())
		}
		return resp, err
	}))
	app := NewApp(c, AppOptions{RetryFor: time.Millisecond, OnError: func(error) { reports.Add(1) }})
	p := app.Topic(topic.name).Producer(ProducerOptions{BufferBytes: 1})
	for i := range 5 {
		lossy.Store(i == 2)
		r, err := p.Send(t.Context(), Message{Value: i})
		check(t, err)
		if _, err := r.Result(t.Context()); (err != nil) != (i == 2) || errors.Is(err, ErrUnknownOutcome) != (i == 2) {
			t.Errorf("record %d: %v", i, err)
		}
	}
	if err, got := p.Close(), storedValues(t, topic); !errors.Is(err, ErrGaveUp) || got != "0 1 2 3 4" || reports.Load() != 1 {
		t.Errorf("stored %s with %d reports: %v", got, reports.Load(), err)
	}
	if _, err := p.Send(t.Context(), Message{}); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

// The failing request is held until one record waits behind it, and the next Send waits for room.
func TestProducerStopsOnFailure(t *testing.T) {
	for code, status := range map[string]int{"forbidden": 403, "no_leader": 503, "invalid_schema": 422} {
		topic := testTopic(t, AppOptions{}, TopicSpec{})
		var failing atomic.Bool
		inFlight, release := make(chan struct{}, 1), make(chan struct{})
		c := topic.app.client.Through(transportFunc(func(r *http.Request) (*http.Response, error) {
			if r.Method != http.MethodPost || !failing.Load() {
				return topic.app.client.http.Transport.RoundTrip(r)
			}
			notify(inFlight)
			<-release
			return respond(status, fmt.Sprintf(`{"detail":"injected","code":%q,"retryable":%t,"outcome":"not_applied"}`, code, status == 503))
		}))
		var reports []error
		app := NewApp(c, AppOptions{RetryFor: time.Millisecond, OnError: func(err error) {
			failing.Store(false) // From now on, the node would store a record.
			reports = append(reports, err)
		}})
		p := app.Topic(topic.name).Producer(ProducerOptions{StopOnFailure: true, BufferBytes: 3 * pendingOverhead})
		send := func(value int) *Pending {
			r, err := p.Send(t.Context(), Message{Value: value})
			check(t, err)
			return r
		}
		check(t, errorOf(send(0).Result(t.Context())))
		failing.Store(true)
		failed := send(1)
		<-inFlight
		behind := send(2)
		blocked := make(chan error)
		go func() { blocked <- errorOf(p.Send(t.Context(), Message{Value: 3})) }()
		<-p.hurry // Send signals this before it waits for room.
		close(release)

		if err := errorOf(failed.Result(t.Context())); !isCode(err, code) || errors.Is(err, ErrStopped) {
			t.Errorf("%s: the failed record: %v", code, err)
		}
		if err := p.Flush(t.Context()); !isCode(err, code) {
			t.Errorf("%s: Flush: %v", code, err)
		}
		for i, err := range []error{errorOf(behind.Result(t.Context())), <-blocked, errorOf(p.Send(t.Context(), Message{Value: 4}))} {
			if !errors.Is(err, ErrStopped) || !isCode(err, code) || errors.Is(err, ErrUnknownOutcome) {
				t.Errorf("%s: record %d: %v", code, i+2, err)
			}
		}
		check(t, p.Close())
		if got := storedValues(t, topic); got != "0" || len(reports) != 2 || !errors.Is(reports[1], ErrStopped) {
			t.Errorf("%s: stored %s, and reported %v", code, got, reports)
		}
	}
}

func TestStoppedProducerSendsNothingBehindAnInvalidRecord(t *testing.T) {
	topic := testTopic(t, AppOptions{}, TopicSpec{})
	p := topic.Producer(ProducerOptions{StopOnFailure: true, Linger: time.Hour})
	var last *Pending
	for _, value := range []string{"a", strings.Repeat("x", 2<<20), "b"} {
		var err error
		last, err = p.Send(t.Context(), Message{Value: value})
		check(t, err)
	}
	if err := p.Close(); !IsRecordError(err) || errors.Is(err, ErrStopped) {
		t.Errorf("Close: %v", err)
	}
	if err, got := errorOf(last.Result(t.Context())), storedValues(t, topic); !errors.Is(err, ErrStopped) || got != "a" {
		t.Errorf("stored %s, and the last record has %v", got, err)
	}
}

func TestConsumerCommitsWhatItHasHandled(t *testing.T) {
	topic := testTopic(t, AppOptions{}, TopicSpec{})
	writeValues(t, topic, "a", "b", "c")
	var got string
	for _, failing := range []string{"b", "b", "c"} {
		err := topic.app.Group(topic.name).Consume(t.Context(), ConsumeOptions{Topics: []string{topic.name}}, func(_ context.Context, r *Record) error {
			got += string(r.Value)
			if string(r.Value) == failing {
				return io.EOF
			}
			return nil
		})
		if !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
	}
	if got != "abbbc" {
		t.Errorf("handled %s", got)
	}
}

func TestConsumerReportsDeletedRecords(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var missed []Missed
	topic := testTopic(t, AppOptions{OnError: func(err error) {
		if m, ok := errors.AsType[Missed](err); ok {
			missed = append(missed, m)
			stop()
		}
	}}, TopicSpec{})
	writeValues(t, topic, "a", "b", "c")
	c := topic.app.Client()
	check(t, errorOf(c.ResetGroup(ctx, topic.name, OffsetReset{Topic: topic.name, To: "offset", Offset: new(int64(1))})))
	check(t, c.Call(ctx, http.MethodDelete, Path("topics", topic.name, "partitions", "0", "records")+"?before=3", nil, nil))
	check(t, topic.app.Group(topic.name).Consume(ctx, ConsumeOptions{Topics: []string{topic.name}, Session: minSession}, nil))
	offsets, err := c.GroupOffsets(t.Context(), topic.name)
	check(t, err)
	if len(missed) != 1 || missed[0] != (Missed{TopicPartition{topic.name, 0}, 1, 3}) || offsets[0].Offset != 3 {
		t.Errorf("reported %+v, and committed %+v", missed, offsets)
	}
}

func TestConsumerSendsHeartbeatsDuringASlowHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var acks []string
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		app := mockApp(t, AppOptions{}, func(r *http.Request) (*http.Response, error) {
			if poll := decodeBody[Poll](t, r); poll.AckRecords != nil {
				acks = append(acks, fmt.Sprint(poll.Ack, *poll.AckRecords))
			}
			return respond(http.StatusOK, `{"ack":"a","records":[{"offset":0},{"offset":1},{"offset":2}]}`)
		})
		check(t, app.Group("g").Consume(ctx, ConsumeOptions{Topics: []string{"t"}}, func(_ context.Context, r *Record) error {
			if r.Offset == 1 {
				stop()
				time.Sleep(35 * time.Second)
			}
			return nil
		}))
		if got := strings.Join(acks, " "); got != "a1 a1 a1 a2" {
			t.Errorf("committed %s", got)
		}
	})
}

func TestFollowResumesFromEveryCursor(t *testing.T) {
	topic := testTopic(t, AppOptions{}, TopicSpec{})
	writeValues(t, topic, "a", "b", "c", "d")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, r := range storedRecords(t, topic)[:3] {
		var next *Record
		for record, err := range topic.Follow(ctx, ReadOptions{Cursor: r.Cursor}) {
			check(t, err)
			next = record
			break
		}
		if next == nil || next.Offset > r.Offset+1 {
			t.Fatalf("after offset %d: %+v", r.Offset, next)
		}
	}
}
