package read

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// watchedLogs is a watcher whose topics have the same partitions, in memory. It counts its calls.
type watchedLogs struct {
	Broker
	batches          [][][]byte // by partition and offset; each has one record
	listeners        map[int32][]func()
	reads, refreshes int
	afterRead        func() // called once
}

func newWatchedLogs(partitions int) (*watchedLogs, *Engine) {
	l := &watchedLogs{batches: make([][][]byte, partitions), listeners: map[int32][]func(){}}
	return l, &Engine{Broker: Extend(l), Now: time.Now, Scans: &ScanLimiter{}}
}

func (l *watchedLogs) write(p int32, value string) {
	b := record.NewBuilder(record.CodecNone)
	b.Reset(int64(len(l.batches[p])), 0)
	b.Append(1, nil, []byte(value), nil)
	l.batches[p] = append(l.batches[p], b.Build(nil))
	for _, changed := range l.listeners[p] {
		changed()
	}
}

func (l *watchedLogs) Topic(name string) (server.Topic, error) {
	return server.Topic{Name: name, ID: server.TopicID{name[0]}, Partitions: int32(len(l.batches))}, nil
}

func (l *watchedLogs) TopicLimits(server.Topic) server.TopicLimits { return server.TopicLimits{} }
func (l *watchedLogs) TopicsVersion() uint64                       { return uint64(len(l.batches)) }
func (l *watchedLogs) Draining() <-chan struct{}                   { return nil }

func (l *watchedLogs) offsets(p int32) partition.Offsets {
	end := int64(len(l.batches[p]))
	return partition.Offsets{HighWatermark: end, LastStable: end, LogEnd: end}
}

func (l *watchedLogs) Offsets(_ context.Context, _ string, p int32) (partition.Offsets, error) {
	l.refreshes++
	return l.offsets(p), nil
}

func (l *watchedLogs) Read(_ context.Context, req server.ReadRequest) (server.ReadResult, error) {
	l.reads++
	res := server.ReadResult{
		TopicID: server.TopicID{req.Topic[0]}, Offsets: l.offsets(req.Partition),
		Batches: slices.Concat(l.batches[req.Partition][req.Offset:]...),
	}
	if after := l.afterRead; after != nil {
		l.afterRead = nil
		after()
	}
	return res, nil
}

func (l *watchedLogs) ReadWatched(ctx context.Context, req server.ReadRequest) (server.ReadResult, bool, error) {
	res, err := l.Read(ctx, req)
	return res, false, err
}

func (l *watchedLogs) Watch(_ string, p int32, changed func()) (func(), error) {
	l.listeners[p] = append(l.listeners[p], changed)
	return func() {}, nil
}

// valueEncoder counts the records that it encodes.
type valueEncoder struct{ calls *int }

func (e valueEncoder) AppendRecord(dst []byte, _ string, _ int32, rec *record.Record) []byte {
	*e.calls++
	return append(dst, rec.Value...)
}

// liveStream drives a Reader as a stream does.
type liveStream struct {
	*Reader
	t      *testing.T
	values []string
}

// followTopics returns a stream that has reached the end of the log, and has subscribed.
func followTopics(t *testing.T, e *Engine, encoder valueEncoder, names ...string) *liveStream {
	opts := DefaultOptions()
	if opts.Live, opts.Scope = true, WholeTopic; len(names) > 1 {
		opts.Scope = SeveralTopics
	}
	topics := make([]server.Topic, len(names))
	for i, name := range names {
		topics[i], _ = e.Broker.Topic(name)
	}
	r, err := e.Open(t.Context(), opts, topics...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	r.ShareEncoding(encoder)
	s := &liveStream{Reader: r, t: t}
	s.wake()
	return s
}

func (s *liveStream) Emit(topic string, p int32, rec *record.Record) (int, bool) {
	encoded := s.Encoded()
	if encoded == nil {
		encoded = s.encoder.AppendRecord(nil, topic, p, rec)
	}
	s.values = append(s.values, string(encoded))
	kept, follow := s.AppendCursor(nil), s.follow
	s.follow = nil
	if fresh := s.AppendCursor([]byte("x")); !bytes.Equal(kept, fresh[1:]) {
		s.t.Errorf("cursor %s, want %s", kept, fresh[1:])
	}
	s.follow = follow
	return len(encoded), true
}

// wake waits for a signal, which must be pending, and returns the values up to the next empty round.
func (s *liveStream) wake() []string {
	s.t.Helper()
	if s.follow != nil && len(s.changes.wake) == 0 {
		s.t.Fatal("the stream has no signal")
	}
	_, err := s.Idle(s.t.Context(), time.Hour)
	s.values = nil
	for n := 1; n > 0 && err == nil; {
		_, n, err = s.Next(s.t.Context(), s)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return s.values
}

func TestStreamsReadOnlyWhatChanged(t *testing.T) {
	const streams, writes = 10, 20
	logs, e := newWatchedLogs(100)
	encoder, all := valueEncoder{new(int)}, make([]*liveStream, streams)
	for i := range all {
		all[i] = followTopics(t, e, encoder, "t")
	}
	logs.reads, logs.refreshes = 0, 0
	for i := range writes {
		logs.write(int32(i*37%100), fmt.Sprint(i))
		for _, s := range all {
			if got := s.wake(); !slices.Equal(got, []string{fmt.Sprint(i)}) {
				t.Fatalf("write %d: got %q", i, got)
			}
		}
	}
	if logs.reads != streams*writes || logs.refreshes > 0 || *encoder.calls > 2*writes {
		t.Errorf("%d reads, %d refreshes and %d encodings for %d writes to %d streams",
			logs.reads, logs.refreshes, *encoder.calls, writes, streams)
	}
}

func TestStreamLosesNoChange(t *testing.T) {
	logs, e := newWatchedLogs(3)
	s := followTopics(t, e, valueEncoder{new(int)}, "t")
	logs.write(1, "a")
	logs.afterRead = func() { logs.write(1, "during the read") }
	if got := s.wake(); !slices.Equal(got, []string{"a", "during the read"}) {
		t.Errorf("got %q", got)
	}
	logs.batches = append(logs.batches, nil)
	logs.write(3, "before the subscription")
	logs.write(0, "b")
	if got := s.wake(); !slices.Equal(got, []string{"before the subscription", "b"}) {
		t.Errorf("after a partition was added: got %q", got)
	}
}

func TestIdleEndsWithEachIntervalAndWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs, e := newWatchedLogs(1)
		opts := DefaultOptions()
		opts.Live = true
		topic, _ := logs.Topic("t")
		r, err := e.Open(t.Context(), opts, topic)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
		defer cancel()
		began := time.Now()
		for _, want := range []time.Duration{0, time.Minute, 2 * time.Minute, 150 * time.Second} {
			if _, err := r.Idle(ctx, time.Minute); err != nil || time.Since(began) > want || time.Since(began) < want-want/16 {
				t.Errorf("%v after %s, want %s", err, time.Since(began), want)
			}
		}
	})
}

func TestStreamThatIsNeverIdleGetsAddedPartitions(t *testing.T) {
	logs, e := newWatchedLogs(1)
	s := followTopics(t, e, valueEncoder{new(int)}, "t")
	logs.batches = append(logs.batches, nil)
	logs.write(1, "added")
	for range 3 {
		logs.write(0, "busy")
		if _, _, err := s.Next(t.Context(), s); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Contains(s.values, "added") {
		t.Errorf("got %q", s.values)
	}
}

// Emit compares each cursor with one that is encoded from scratch. Offset 128 needs a second byte.
func TestKeptCursorEqualsFreshOne(t *testing.T) {
	for _, topics := range [][]string{{"t"}, {"a", "b"}} {
		logs, e := newWatchedLogs(2)
		s, random, delivered := followTopics(t, e, valueEncoder{new(int)}, topics...), rand.New(rand.NewPCG(1, 2)), 0
		for i := range 200 {
			if i == 20 {
				logs.batches = append(logs.batches, nil)
			}
			logs.write(0, "x")
			logs.write(random.Int32N(int32(len(logs.batches))), "y")
			delivered += len(s.wake())
		}
		if delivered != 400*len(topics) {
			t.Errorf("%q: %d records", topics, delivered)
		}
	}
}

// After an unclean election, an offset can hold another record.
func TestSharedBatchMustEqualTheFetchedOne(t *testing.T) {
	logs, e := newWatchedLogs(1)
	encoder := valueEncoder{new(int)}
	first, second, late := followTopics(t, e, encoder, "t"), followTopics(t, e, encoder, "t"), followTopics(t, e, encoder, "t")
	logs.write(0, "old")
	first.wake()
	second.wake()
	logs.batches[0] = nil
	logs.write(0, "new")
	if got := late.wake(); !slices.Equal(got, []string{"new"}) {
		t.Errorf("got %q", got)
	}
}

func TestSharedBatchesAreLimited(t *testing.T) {
	var shared sharedBatches
	const most = maxSharedBytes / batchOverhead
	for offset := range int64(2 * most) {
		shared.find(batchKey{offset: offset})
	}
	if n := len(shared.current) + len(shared.previous); n > most {
		t.Errorf("%d entries, want at most %d", n, most)
	}
}

func TestLongPollRefreshesOnlyWhatChanged(t *testing.T) {
	logs, e := newWatchedLogs(100)
	opts := DefaultOptions()
	opts.Scope = WholeTopic
	topic, _ := logs.Topic("t")
	r, err := e.Open(t.Context(), opts, topic)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if readable, err := r.Await(t.Context(), time.Nanosecond); readable || err != nil {
		t.Fatalf("an empty topic: %v, %v", readable, err)
	}
	logs.refreshes = 0
	logs.write(42, "x")
	if readable, err := r.Await(t.Context(), time.Hour); !readable || err != nil || logs.refreshes != 1 {
		t.Errorf("readable %v, %v after %d refreshes", readable, err, logs.refreshes)
	}
	for i := range r.parts {
		if r.caughtUp(i) != (i != 42) {
			t.Errorf("partition %d: caught up is %v", i, r.caughtUp(i))
		}
	}
}
