package read

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/long"
)

// pagedLog is one partition of a pagedBroker.
type pagedLog struct {
	batches [][]byte
	offsets partition.Offsets
	err     error // of every read
}

// pagedBroker has topics in memory, and counts the calls and bytes that reads need.
type pagedBroker struct {
	Broker
	t            *testing.T
	topics       []server.Topic
	logs         map[group.TopicPartition]*pagedLog
	limits       server.TopicLimits
	now          time.Time
	calls, bytes int
}

// newPagedBroker has the topics "a", "b" and so on, with the given numbers of partitions.
func newPagedBroker(t *testing.T, partitions ...int32) *pagedBroker {
	b := &pagedBroker{t: t, logs: map[group.TopicPartition]*pagedLog{}}
	for i, n := range partitions {
		topic := server.Topic{Name: string(rune('a' + i)), ID: server.TopicID{byte(i + 1)}, Partitions: n}
		b.topics = append(b.topics, topic)
		for p := range n {
			b.logs[group.TopicPartition{Topic: topic.Name, Partition: p}] = new(pagedLog)
		}
	}
	return b
}

func (b *pagedBroker) engine() *Engine {
	return &Engine{Broker: Extend(b), Now: func() time.Time { return b.now }, Scans: &ScanLimiter{}}
}

func (b *pagedBroker) log(topic string, p int32) *pagedLog {
	return b.logs[group.TopicPartition{Topic: topic, Partition: p}]
}

func valueAt(offset int64) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, 242, 250), uint64(offset))
}

// write appends batches of records, each followed by gap offsets without a record.
func (l *pagedLog) write(codec record.Codec, batches, records int, gap int64) {
	builder := record.NewBuilder(codec)
	for range batches {
		base := l.offsets.LogEnd
		builder.Reset(base, 0)
		for i := range int64(records) {
			builder.Append(1, nil, valueAt(base+i), []record.HeaderKV{{Key: "n", Value: fmt.Append(nil, base+i)}})
		}
		end := base + int64(records) + gap
		builder.SetLastOffset(end - 1)
		l.batches = append(l.batches, builder.Build(nil))
		l.offsets.LogEnd, l.offsets.HighWatermark, l.offsets.LastStable = end, end, end
	}
}

func (b *pagedBroker) Topic(name string) (server.Topic, error)     { return b.topics[name[0]-'a'], nil }
func (b *pagedBroker) TopicLimits(server.Topic) server.TopicLimits { return b.limits }

func (b *pagedBroker) PartitionState(string, int32) (server.PartitionInfo, error) {
	return server.PartitionInfo{Leader: 1}, nil
}

func (b *pagedBroker) Offsets(_ context.Context, topic string, p int32) (partition.Offsets, error) {
	b.calls++
	return b.log(topic, p).offsets, nil
}

func (b *pagedBroker) ListOffsets(_ context.Context, list []server.PartitionOffsets, _ bool) {
	b.calls++
	for i, p := range list {
		if p.Topic != "" {
			list[i].Known, list[i].Offsets = true, b.log(p.Topic, p.Partition).offsets
		}
	}
}

func (b *pagedBroker) Read(_ context.Context, req server.ReadRequest) (server.ReadResult, error) {
	b.calls++
	l := b.log(req.Topic, req.Partition)
	res := server.ReadResult{TopicID: b.topics[req.Topic[0]-'a'].ID, Offsets: l.offsets}
	if req.Offset < l.offsets.LogStart {
		return res, &server.OffsetTrimmedError{Offset: req.Offset, LogStart: l.offsets.LogStart}
	}
	for _, batch := range l.batches {
		if h, _ := record.ParseHeader(batch); h.NextOffset() <= req.Offset {
			continue
		}
		if len(res.Batches) > 0 && len(res.Batches)+len(batch) > req.MaxBytes {
			break
		}
		res.Batches = append(res.Batches, batch...)
	}
	b.bytes += len(res.Batches)
	return res, l.err
}

type delivery struct {
	group.TopicPartition
	offset int64
}

// pagedClient reads a pagedBroker in pages or polls. For a poll it is also the coordinator.
type pagedClient struct {
	b      *pagedBroker
	opts   Options
	page   []delivery
	next   map[group.TopicPartition]int64 // after the accepted records
	last   group.TopicPartition
	cursor string
}

func newPagedClient(b *pagedBroker, limit int64) *pagedClient {
	c := &pagedClient{b: b, opts: DefaultOptions(), next: map[group.TopicPartition]int64{}}
	c.opts.Scope, c.opts.MaxRecords = SeveralTopics, limit
	return c
}

func (c *pagedClient) Emit(topic string, p int32, rec *record.Record) (int, bool) {
	if !slices.Equal(rec.Value, valueAt(rec.Offset)) || rec.Key != nil || string(rec.Headers[0].Value) != fmt.Sprint(rec.Offset) {
		c.b.t.Fatalf("%s/%d has the record %+v", topic, p, rec)
	}
	c.page = append(c.page, delivery{group.TopicPartition{Topic: topic, Partition: p}, rec.Offset})
	return len(rec.Value), true
}

func (*pagedClient) EndRound() bool                                        { return true }
func (*pagedClient) Idle()                                                 {}
func (*pagedClient) Retryable(error) bool                                  { return false }
func (*pagedClient) Commit(context.Context, []coordinator.Committed) error { return nil }

// readPage reads the page at the client's cursor.
func (c *pagedClient) readPage(e *Engine) error {
	c.page = nil
	r, err := e.Open(c.b.t.Context(), c.opts, c.b.topics...)
	if err != nil {
		return err
	}
	defer r.Close()
	err = r.ReadPage(c.b.t.Context(), c)
	c.cursor = string(r.AppendCursor(nil))
	return err
}

// poll reads the page at the client's committed offsets.
func (c *pagedClient) poll(e *Engine) error {
	c.page = nil
	seat := &coordinator.Seat{LastCommitted: c.last}
	for _, t := range c.b.topics {
		for p := range t.Partitions {
			a := coordinator.Assigned{TopicPartition: group.TopicPartition{Topic: t.Name, Partition: p}, Offset: -1}
			if next, ok := c.next[a.TopicPartition]; ok {
				a.Offset = next
			}
			seat.Assigned = append(seat.Assigned, a)
		}
	}
	g := e.NewGroupReader("g", c, c.opts)
	defer g.Close()
	_, err := g.Assign(c.b.t.Context(), seat)
	if err == nil {
		_, err = g.Fill(c.b.t.Context())
	}
	return err
}

// accept moves the cursor and the committed offsets past the last page.
func (c *pagedClient) accept() {
	c.opts.Cursor = c.cursor
	for i, d := range c.page {
		if next := c.next[d.TopicPartition]; d.offset < next || d.offset > next && !c.b.limits.Compacted {
			c.b.t.Fatalf("got %v, want offset %d", d, next)
		}
		if c.next[d.TopicPartition] = d.offset + 1; i == 0 || d.Compare(c.last) > 0 {
			c.last = d.TopicPartition
		}
	}
}

// forPagesAndPolls runs a test with each way to read a page.
func forPagesAndPolls(t *testing.T, name string, test func(t *testing.T, read func(*pagedClient, *Engine) error)) {
	t.Run(name+"/pages", func(t *testing.T) { test(t, (*pagedClient).readPage) })
	t.Run(name+"/polls", func(t *testing.T) { test(t, (*pagedClient).poll) })
}

//test:norace
//test:long
func TestPagesCostWhatTheyReturn(t *testing.T) {
	long.Only(t)
	const partitions = 100
	for _, tt := range []struct {
		name                    string
		codec                   record.Codec
		filled                  int32
		batches, records, nodes int
		limit                   int64
		timesStored             float64
	}{
		{"single records", record.CodecNone, partitions, 50, 1, 1, 20, 1.3},
		{"small batches", record.CodecNone, partitions, 14, 7, 1, 30, 1.3},
		{"a batch per page", record.CodecNone, partitions, 1, 100, 1, 100, 1},
		{"large batches", record.CodecNone, 5, 2, 2050, 1, 100, 1},
		{"large compressed batches", record.CodecZstd, 3, 1, 10_000, 1, 100, 1},
		{"behind a load balancer", record.CodecNone, 5, 2, 2050, 3, 100, 4}, // once per node, and once in finishTurn
	} {
		forPagesAndPolls(t, tt.name, func(t *testing.T, read func(*pagedClient, *Engine) error) {
			b, stored := newPagedBroker(t, partitions), 0
			for p := range tt.filled {
				b.log("a", p).write(tt.codec, tt.batches, tt.records, 0)
				stored += len(slices.Concat(b.log("a", p).batches...))
			}
			c, engines := newPagedClient(b, tt.limit), []*Engine{b.engine(), b.engine(), b.engine()}
			pages := 0
			for left := int(tt.filled) * tt.batches * tt.records; left > 0; left -= len(c.page) {
				if err := read(c, engines[pages%tt.nodes]); err != nil || len(c.page) != min(left, int(tt.limit)) {
					t.Fatalf("page %d has %d of %d records: %v", pages, len(c.page), left, err)
				}
				c.accept()
				pages++
			}
			if float64(b.bytes) > tt.timesStored*float64(stored) || b.calls > 4*pages {
				t.Errorf("%d pages read %d bytes of %d in %d calls", pages, b.bytes, stored, b.calls)
			}
			if kept := engines[0].rests.bytes; tt.nodes == 1 && kept != 0 {
				t.Errorf("%d bytes of finished batches are cached", kept)
			}
		})
	}
}

// Every partition is written faster than it is read, and two of three responses are lost.
func TestNoPartitionStarves(t *testing.T) {
	for _, tt := range []struct {
		name       string
		records    int // per batch
		gap, limit int64
	}{
		{"pages end between batches", 5, 0, 10},
		{"pages end inside batches", 7, 0, 10},
		{"batches are larger than pages", 35, 0, 10},
		{"batches end with compacted records", 1, 2, 1},
	} {
		forPagesAndPolls(t, tt.name, func(t *testing.T, read func(*pagedClient, *Engine) error) {
			b := newPagedBroker(t, 3, 1, 2)
			b.limits.Compacted = tt.gap > 0
			c, e := newPagedClient(b, tt.limit), b.engine()
			longestWait := len(b.logs) * (1 + tt.records/int(tt.limit)) // pages
			served := map[group.TopicPartition]int{}
			for page := range 3 * longestWait {
				for _, l := range b.logs {
					l.write(record.CodecNone, 1+int(tt.limit)/tt.records, tt.records, tt.gap)
				}
				var lost []delivery
				for try := range 3 {
					if err := read(c, e); err != nil || try > 0 && !slices.Equal(c.page, lost) {
						t.Fatalf("got %v after losing %v: %v", c.page, lost, err)
					}
					lost = c.page
				}
				c.accept()
				for _, d := range c.page {
					served[d.TopicPartition] = page
				}
				for tp := range b.logs {
					if page-served[tp] > longestWait {
						t.Fatalf("%v has had no turn in pages %d to %d", tp, served[tp], page)
					}
				}
			}
		})
	}
}

func TestFairShare(t *testing.T) {
	var s fairShare
	left := int64(100)
	next := func(active, want int64) {
		t.Helper()
		got := s.next(left, active)
		if left -= got; got != want {
			t.Errorf("a share of %d, want %d", got, want)
		}
	}
	for range 3 {
		next(3, 33)
	}
	next(3, 1) // the remainder
	left, s = 100, fairShare{}
	next(10, 10)
	next(2, 45) // eight were exhausted
	next(2, 45)
	if got := s.next(0, 0); got != 0 {
		t.Errorf("a share of %d of nothing", got)
	}
}

func TestTailWithoutACursorShowsEveryPartition(t *testing.T) {
	b := newPagedBroker(t, 3, 2)
	for _, l := range b.logs {
		l.write(record.CodecNone, 4, 25, 0)
	}
	c, e := newPagedClient(b, 20), b.engine()
	c.opts.Offset, c.opts.MaxRecords = 50, 1 // leaves the rest of a batch in the cache
	if err := c.readPage(e); err != nil {
		t.Fatal(err)
	}
	c.opts.Offset, c.opts.Tail, c.opts.MaxRecords = Unset, 49, 20
	if err := c.readPage(e); err != nil {
		t.Fatal(err)
	}
	counts := map[group.TopicPartition]int{}
	for _, d := range c.page {
		counts[d.TopicPartition]++
	}
	for tp := range b.logs {
		if counts[tp] != 4 {
			t.Errorf("%v has %d of the 20 records, want 4", tp, counts[tp])
		}
	}
}

func TestDamagedPartitionDoesNotBlockAGroup(t *testing.T) {
	b, damaged := newPagedBroker(t, 2), errors.New("damaged")
	b.log("a", 0).write(record.CodecNone, 1, 10, 0)
	b.log("a", 1).write(record.CodecNone, 2, 10, 0)
	b.log("a", 0).err = damaged
	c, e := newPagedClient(b, 10), b.engine()
	for _, want := range []int{10, 10, 0} {
		if err := c.poll(e); len(c.page) != want || !errors.Is(err, damaged) {
			t.Fatalf("%d records, want %d; error %v", len(c.page), want, err)
		}
		c.accept()
	}
}
