package read

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

// distantBroker is a pagedBroker on another node, so each of its calls is a round trip. In a key listing, a record's
// key is its offset modulo keys.
type distantBroker struct {
	*pagedBroker
	keys       int64
	lookups    int    // by time
	afterReads func() // runs once, after the first ReadRemote
}

func (b *distantBroker) Draining() <-chan struct{} { return nil }

func (b *distantBroker) writeKeys(p int32, n int) {
	l, builder := b.log("a", p), record.NewBuilder(record.CodecNone)
	for range n {
		at := l.offsets.LogEnd
		builder.Reset(at, 0)
		builder.Append(1, fmt.Append(nil, at%b.keys), valueAt(at), nil)
		l.batches = append(l.batches, builder.Build(nil))
		l.offsets.LogEnd, l.offsets.HighWatermark, l.offsets.LastStable = at+1, at+1, at+1
	}
}

func (b *distantBroker) KeyOffsets(_ context.Context, topic string, p int32, _ int64, keys [][]byte) (found []partition.KeyState, _ error) {
	b.calls++
	for _, key := range keys {
		at := b.log(topic, p).offsets.HighWatermark - 1
		for fmt.Sprint(at%b.keys) != string(key) {
			at--
		}
		found = append(found, partition.KeyState{Offset: at, Live: true})
	}
	return found, nil
}

// RecordForTime relies on the timestamp 1 of all records.
func (b *distantBroker) RecordForTime(_ context.Context, topic string, p int32, q server.TimeQuery) (int64, int64, bool, error) {
	b.calls++
	b.lookups++
	return q.From, 1, q.Timestamp <= 1 && q.From < b.log(topic, p).offsets.HighWatermark, nil
}

func (b *distantBroker) ChoosePartition(context.Context, server.Topic, []byte, string) (int32, error) {
	return 0, nil
}

// combiningBroker adds the calls that serve many partitions.
type combiningBroker struct{ *distantBroker }

func (combiningBroker) IsRemote(server.ReadRequest) bool { return true }

func (b combiningBroker) ReadRemote(ctx context.Context, list server.RemoteReads) {
	calls := b.calls
	for i := 0; i < len(list.Reads) && list.MaxBytes > 0; i++ {
		r := &list.Reads[i]
		res, err := b.Read(ctx, r.Request)
		r.Known, r.Result, r.HasLatest = err == nil, res, list.MaxKeys > 0
		list.MaxBytes -= len(res.Batches)
		for at := max(res.Offsets.HighWatermark-b.keys, 0); r.HasLatest && at < min(endOf(res.Batches), res.Offsets.HighWatermark); at++ {
			r.Latest = append(r.Latest, at)
		}
	}
	b.calls = calls + 1
	if f := b.afterReads; f != nil {
		b.afterReads = nil
		f()
	}
}

func (b combiningBroker) ListRemoteTimes(ctx context.Context, list []server.TimeLookup) {
	calls := b.calls
	for i := range list {
		l := &list[i]
		l.Offset, l.Timestamp, l.Found, _ = b.RecordForTime(ctx, l.Topic, l.Partition, l.Query)
		l.Known = true
	}
	b.calls = calls + 1
}

func newDistantBroker(t *testing.T, partitions int32) *distantBroker {
	b := &distantBroker{pagedBroker: newPagedBroker(t, partitions)}
	b.limits.Compacted, b.now = true, time.Unix(1000, 0)
	return b
}

func (b *distantBroker) engineOf(broker Broker) *Engine {
	e := b.engine()
	e.Broker, e.Scans, e.Merges.Bytes = Extend(broker), NewScanLimiter(1, time.Minute, time.Minute), MinMergePoolBytes
	return e
}

// transcript is a PageSink that lists what it receives.
type transcript []string

func (s *transcript) Emit(_ string, p int32, rec *record.Record) (int, bool) {
	*s = append(*s, fmt.Sprint(p, "/", rec.Offset))
	return len(rec.Value), true
}

func (*transcript) EndRound() bool { return true }
func (*transcript) Idle()          {}

// pages returns the records and cursors of up to n pages.
func (b *distantBroker) pages(e *Engine, opts Options, n int) (got transcript) {
	b.calls, b.bytes, opts.Scope = 0, 0, WholeTopic
	for more := true; more && n > 0; n-- {
		r, err := e.Open(b.t.Context(), opts, b.topics...)
		if err == nil {
			err = r.Start(b.t.Context())
		}
		if err == nil {
			err = r.ReadPage(b.t.Context(), &got)
		}
		if err != nil {
			b.t.Fatal(err)
		}
		opts.Cursor, more = string(r.AppendCursor(nil)), r.Remaining() > 0
		got = append(got, opts.Cursor)
		r.Close()
	}
	return got
}

// writeIndexed appends a record with the key "0" as the key index may return it: after an empty batch for other keys' records.
func (b *distantBroker) writeIndexed(p int32) {
	l := b.log("a", p)
	l.batches = append(l.batches, record.AppendHole(nil, l.offsets.LogEnd, l.offsets.LogEnd+5, -1))
	l.offsets.LogEnd, b.keys = l.offsets.LogEnd+5, 1
	b.writeKeys(p, 1)
}

func keyByTime(limit int64) Options {
	opts := mergeOptions(OldestFirst, limit)
	opts.Query.HasKey, opts.Query.Key = true, []byte("0")
	return opts
}

// Ranking a key's records takes lookups by time, which a key in one partition does not need.
func TestKeyInOnePartitionTakesNoLookups(t *testing.T) {
	b := newDistantBroker(t, 3)
	b.writeIndexed(0)
	b.writeIndexed(0)
	if got := b.pages(b.engineOf(b), keyByTime(10), 1); !slices.Equal(got[:len(got)-1], transcript{"0/5", "0/11"}) || b.lookups > 0 {
		t.Errorf("%q after %d lookups by time", got, b.lookups)
	}
}

// A leader applies the first request's ByKey to the whole list, so a scan in a list by key would omit records.
func TestReadAheadDoesNotMixScansAndReadsByKey(t *testing.T) {
	for _, scans := range [][]bool{{true, false, true}, {false, true, false}} {
		b := newDistantBroker(t, 3)
		r := b.engineOf(combiningBroker{b}).newReader(keyByTime(10))
		plan, topic := aheadPlan{r: r}, r.addTopic(b.topics[0])
		for p, scan := range scans {
			ps := &partitionState{topicState: topic, partition: int32(p)}
			if scan {
				ps.scanTo = 10
			}
			plan.add(ps, 0, 100)
		}
		if len(plan.parts) != 2 || plan.parts[1].partition != 2 {
			t.Errorf("with the scans %v, the list is %+v, want partitions 0 and 2", scans, plan.list.Reads)
		}
	}
}

// The next page ranks from its cursor, so that must not pass omitted records before the merge does.
func TestCursorOfAKeysTailStaysBeforeOmittedRecords(t *testing.T) {
	b := newDistantBroker(t, 2)
	b.writeIndexed(0)
	b.writeIndexed(1)
	opts := keyByTime(1)
	opts.Tail = 6
	got := b.pages(b.engineOf(b), opts, 1)
	at, err := parseCursor(got[len(got)-1])
	if err != nil {
		t.Fatal(err)
	}
	if next, _ := at.offsetOf(&partitionState{topicState: &topicState{topic: b.topics[0]}, partition: 1}); got[0] != "0/5" || next != 0 {
		t.Errorf("after %s, partition 1 continues at offset %d, want 0", got[0], next)
	}
}

type readMode struct {
	name  string
	trips int // of two pages
	set   func(*Options)
}

func readModes() []readMode {
	return []readMode{
		{"in turn", 9, func(*Options) {}},
		{"tail", 9, func(o *Options) { o.Tail = 2 }},
		{"since", 10, func(o *Options) { o.Time = 0 }},
		{"oldest first", 9, func(o *Options) { o.Order = OldestFirst }},
		{"newest first", 8, func(o *Options) { o.Order = NewestFirst }},
		{"keys", 4, func(o *Options) { o.Keys = true }},
	}
}

func TestRoundTripsDoNotGrowWithPartitions(t *testing.T) {
	for _, partitions := range []int32{30, 250, 1000} {
		for _, mode := range readModes() {
			b := newDistantBroker(t, partitions)
			b.keys = 3
			for p := range partitions {
				b.writeKeys(p, 3)
			}
			opts := DefaultOptions()
			opts.MaxRecords = 100
			mode.set(&opts)
			want := b.pages(b.engineOf(b), opts, 2)
			if got := b.pages(b.engineOf(combiningBroker{b}), opts, 2); !slices.Equal(got, want) || b.calls > mode.trips {
				t.Errorf("%s, %d partitions: %d round trips, want at most %d; same pages: %v",
					mode.name, partitions, b.calls, mode.trips, slices.Equal(got, want))
			}
		}
	}
}

func TestNewestOfAWideTopicAreRankedTogether(t *testing.T) {
	b := newDistantBroker(t, 300)
	for _, l := range b.logs {
		l.write(record.CodecNone, 6, 10, 0)
		l.write(record.CodecNone, 1, 5, 0)
	}
	opts := DefaultOptions()
	opts.MaxRecords, opts.Order = 10, NewestFirst
	want := b.pages(b.engineOf(b), opts, 1)
	if got := b.pages(b.engineOf(combiningBroker{b}), opts, 1); !slices.Equal(got, want) || b.calls > 5 {
		t.Errorf("%d round trips; same pages: %v", b.calls, slices.Equal(got, want))
	}
}

func TestPollOfManyShortPartitionsTakesFewRoundTrips(t *testing.T) {
	b := newDistantBroker(t, 1000)
	for _, l := range b.logs {
		l.write(record.CodecNone, 1, 1, 0)
	}
	c := newPagedClient(b.pagedBroker, 100)
	if err := c.poll(b.engineOf(combiningBroker{b})); err != nil || len(c.page) != 100 || b.calls > 3 {
		t.Errorf("%d records in %d round trips: %v", len(c.page), b.calls, err)
	}
	b.calls, c.opts.Latest = 0, true
	if err := c.poll(b.engineOf(combiningBroker{b})); err != nil || len(c.page) > 0 || b.calls > 2 {
		t.Errorf("from latest: %d records in %d round trips: %v", len(c.page), b.calls, err)
	}
}

func TestReadingAheadKeepsPagesAndTheirBytes(t *testing.T) {
	for seed := range uint64(20) {
		for _, mode := range readModes() {
			random := rand.New(rand.NewPCG(seed, 0))
			b := newDistantBroker(t, 2+random.Int32N(40))
			b.keys = 1 + random.Int64N(20)
			opts := DefaultOptions()
			opts.MaxRecords, opts.MaxBytes = 1+random.Int64N(300), 1+random.Int64N(200_000)
			mode.set(&opts)
			for p := range b.topics[0].Partitions {
				if opts.Keys {
					b.writeKeys(p, random.IntN(50))
				} else {
					b.log("a", p).write(record.CodecNone, random.IntN(1<<random.IntN(6)), 1+random.IntN(1<<(seed%7)), random.Int64N(3)*int64(seed%2))
				}
			}
			want, bytes := b.pages(b.engineOf(b), opts, 10), b.bytes
			if got := b.pages(b.engineOf(combiningBroker{b}), opts, 10); !slices.Equal(got, want) || b.bytes > 2*bytes {
				t.Errorf("%s, seed %d: read %d bytes instead of %d; same pages: %v", mode.name, seed, b.bytes, bytes, slices.Equal(got, want))
			}
		}
	}
}

func TestLongPartitionsAreNotReadAhead(t *testing.T) {
	for _, order := range []Order{RoundRobin, OldestFirst} {
		b := newDistantBroker(t, 30)
		for _, l := range b.logs {
			l.write(record.CodecNone, 50, 10, 0)
		}
		opts := DefaultOptions()
		opts.MaxRecords, opts.Order = 100, order
		b.pages(b.engineOf(b), opts, 50)
		bytes := b.bytes
		if b.pages(b.engineOf(combiningBroker{b}), opts, 50); b.bytes > bytes*21/20 {
			t.Errorf("order %d: read %d bytes instead of %d", order, b.bytes, bytes)
		}
	}
}

// A stream releases its memory whenever a quota makes it pause for long.
func TestStreamThatReleasesItsMemoryStopsReadingAhead(t *testing.T) {
	b := newDistantBroker(t, 30)
	for _, l := range b.logs {
		l.write(record.CodecNone, 40, 100, 0)
	}
	stream := func(broker Broker) (got transcript) {
		opts := DefaultOptions()
		b.bytes, opts.Scope, opts.MaxRecords, opts.MaxBytes = 0, WholeTopic, NoLimit, NoLimit
		r, err := b.engineOf(broker).Open(t.Context(), opts, b.topics...)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		for range 60 {
			if _, _, err := r.Next(t.Context(), &got); err != nil {
				t.Fatal(err)
			}
			r.Release()
		}
		return got
	}
	want, bytes := stream(b), b.bytes
	if got := stream(combiningBroker{b}); !slices.Equal(got, want) || b.bytes > 2*bytes {
		t.Errorf("read %d bytes instead of %d; same records: %v", b.bytes, bytes, slices.Equal(got, want))
	}
}

// stalledLeader is a cluster in which the leader of one partition does not respond.
type stalledLeader struct {
	combiningBroker
	partition int32
	waits     int
}

func (b *stalledLeader) ReadRemote(ctx context.Context, list server.RemoteReads) {
	b.combiningBroker.ReadRemote(ctx, list)
	if i := slices.IndexFunc(list.Reads, func(r server.RemoteRead) bool { return r.Request.Partition == b.partition }); i >= 0 {
		list.Reads[i].Known = false
		b.waits++
		<-ctx.Done()
	}
}

func TestStalledLeaderDelaysAReadOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newDistantBroker(t, 2)
		b.log("a", 0).write(record.CodecNone, 100, 100, 0)
		b.log("a", 1).write(record.CodecNone, 1, 1, 0) // it sorts last
		opts := DefaultOptions()
		opts.Scope, opts.Order, opts.MaxRecords, opts.MaxBytes = WholeTopic, OldestFirst, 9000, NoLimit
		stalled := &stalledLeader{combiningBroker: combiningBroker{b}, partition: 1}
		want := b.pages(b.engineOf(b), opts, 1)
		if got := b.pages(b.engineOf(stalled), opts, 1); !slices.Equal(got, want) || stalled.waits != 1 {
			t.Errorf("%d waits for the leader; same pages: %v", stalled.waits, slices.Equal(got, want))
		}
	})
}

// stalledOffsets is a cluster whose leaders report their offsets once.
type stalledOffsets struct {
	combiningBroker
	listings int
}

func (b *stalledOffsets) ListOffsets(ctx context.Context, list []server.PartitionOffsets, confirm bool) {
	b.listings++
	if b.listings > 1 {
		<-ctx.Done()
		return
	}
	b.combiningBroker.ListOffsets(ctx, list, confirm)
}

func TestOffsetsAreNotRenewedAfterATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newDistantBroker(t, 2)
		for p := range int32(2) {
			b.log("a", p).write(record.CodecNone, 100, 100, 0)
		}
		opts := DefaultOptions()
		opts.Scope, opts.Order, opts.MaxRecords, opts.MaxBytes = WholeTopic, OldestFirst, 19000, NoLimit
		stalled := &stalledOffsets{combiningBroker: combiningBroker{b}}
		want, e := b.pages(b.engineOf(b), opts, 1), b.engineOf(stalled)
		e.Now = func() time.Time {
			b.now = b.now.Add(replica.LeaderOffsetsTTL)
			return b.now
		}
		if got := b.pages(e, opts, 1); !slices.Equal(got, want) || stalled.listings != 2 {
			t.Errorf("%d listings of offsets; same pages: %v", stalled.listings, slices.Equal(got, want))
		}
	})
}

// withoutLatest is a leader that leaves the lookup of keys to the reader.
type withoutLatest struct{ combiningBroker }

func (b withoutLatest) ReadRemote(ctx context.Context, list server.RemoteReads) {
	list.MaxKeys = 0
	b.combiningBroker.ReadRemote(ctx, list)
}

func TestListingKeepsKeysThatAreOverwrittenAfterReadingAhead(t *testing.T) {
	for _, looksUp := range []bool{true, false} {
		b := newDistantBroker(t, 3)
		b.keys = 2
		for p := range int32(3) {
			b.writeKeys(p, 2)
		}
		b.afterReads = func() { b.writeKeys(2, 1) }
		var broker Broker = combiningBroker{b}
		want := transcript{"0/0", "0/1", "1/0", "1/1", "2/0", "2/1"}
		if !looksUp {
			broker, want = withoutLatest{combiningBroker{b}}, append(want[:4], "2/1", "2/2")
		}
		opts := DefaultOptions()
		opts.MaxRecords, opts.Keys = 100, true
		if got := b.pages(b.engineOf(broker), opts, 1); !slices.Equal(got[:len(got)-1], want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func (b combiningBroker) KeyBatch(ctx context.Context, topic string, p int32, _ []byte) (int64, bool, server.ReadResult, error) {
	res, err := b.Read(ctx, server.ReadRequest{Topic: topic, Partition: p, Offset: 1, MaxBytes: 1})
	return 1, true, res, err
}

func TestKeyReadTakesOneRoundTrip(t *testing.T) {
	b := newDistantBroker(t, 1)
	b.keys = 3
	b.writeKeys(0, 3)
	e := b.engineOf(combiningBroker{b})
	var got transcript
	k, err := e.FindKey(t.Context(), "a", 0, []byte("1"))
	if err == nil {
		err = e.ReadKeyRecord(t.Context(), b.topics[0], 0, k, nil, &got)
	}
	if err != nil || !slices.Equal(got, transcript{"0/1"}) || b.calls != 1 {
		t.Errorf("%v in %d round trips: %v", got, b.calls, err)
	}
}
