package dispatch

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/storage/record"
)

// testLog is changed only while its dispatchers are blocked.
type testLog struct {
	t        *testing.T
	set      Set
	batches  [][]byte         // by offset
	records  []*record.Record // by offset; nil for a hole
	epoch    int32
	failure  error
	watchers []func()
}

func (l *testLog) Watch(changed func()) func() {
	l.watchers = append(l.watchers, changed)
	return func() {}
}

func (l *testLog) Go(run func(context.Context)) { go run(l.t.Context()) }
func (l *testLog) MaxDecompressed() int         { return 0 }
func (l *testLog) end() int64                   { return int64(len(l.records)) }

func (l *testLog) Offsets(context.Context) (partition.Offsets, error) {
	return partition.Offsets{HighWatermark: l.end(), LastStable: l.end(), LeaderEpoch: l.epoch}, l.failure
}

func (l *testLog) Read(ctx context.Context, req domain.ReadRequest) (res domain.ReadResult, err error) {
	if req.Offset < l.end() {
		res.Batches = l.batches[req.Offset]
	}
	res.Offsets, err = l.Offsets(ctx)
	return res, err
}

func (l *testLog) write(codec record.Codec, records ...*record.Record) {
	b := record.NewBuilder(codec)
	b.Reset(l.end(), l.epoch)
	for _, r := range records {
		if r != nil {
			r.Offset = l.end()
			b.AppendAt(r.Offset, 0, r.Key, r.Value, r.Headers)
		}
		l.records = append(l.records, r)
	}
	b.SetLastOffset(l.end() - 1)
	l.batches = append(l.batches, slices.Repeat([][]byte{b.Build(nil)}, len(records))...)
}

func (l *testLog) notify() {
	for _, changed := range l.watchers {
		changed()
	}
	time.Sleep(2 * busyPause)
	synctest.Wait()
}

// prefixDecoder treats a zero byte as a schema id, and cannot decode a GUID.
type prefixDecoder struct{}

func (prefixDecoder) Refresh()              {}
func (prefixDecoder) MayDecode([]byte) bool { return true }

func (prefixDecoder) Document(_ string, r *record.Record) ([]byte, error) {
	if len(r.Value) > 0 && r.Value[0] == 0 {
		return r.Value[1:], nil
	}
	return nil, nil
}

type testReader struct {
	*Subscription
	l         *testLog
	where     string
	filter    *search.Filter
	next, end int64
	woken     bool
	passed    int64
}

func (l *testLog) subscribe(where string, decodes bool) *testReader {
	e, err := search.Compile(where)
	if err != nil {
		l.t.Fatal(err)
	}
	r := &testReader{l: l, where: where, next: l.end(), end: math.MaxInt64, woken: true}
	req := Request{Query: search.Query{Where: e, Decoder: prefixDecoder{}}, Wake: func() { r.woken = true }}
	if decodes {
		req.NewDecoder = func(context.Context) Decoder { return prefixDecoder{} }
	}
	r.filter, r.Subscription = req.Query.Filter("t"), l.set.Subscribe(l, req)
	synctest.Wait()
	return r
}

// pass compares the result of Pass with an evaluation of each record.
func (r *testReader) pass() (parked bool) {
	got := r.Pass(r.next, r.end, r.l.epoch)
	want := Progress{Next: got.Next, Parked: got.Parked, Offsets: got.Offsets, FailedAt: got.FailedAt, Cause: got.Cause}
	for _, rec := range r.l.records[r.next:got.Next] {
		if rec == nil {
			continue
		}
		want.Records++
		switch matches, err := r.filter.Match(0, rec); {
		case matches:
			r.l.t.Fatalf("%s has passed its match at %d", r.where, rec.Offset)
		case err != nil && want.AfterStreak > 0:
			want.Failed, want.Streak, want.AfterStreak = want.Failed+1, 1, 0
		case err != nil:
			want.Failed, want.Streak = want.Failed+1, want.Streak+1
		case want.Failed > 0:
			want.AfterStreak++
		}
	}
	if got != want || got.Next > r.end {
		r.l.t.Fatalf("%s from %d to %d: got %+v, want %+v", r.where, r.next, r.end, got, want)
	}
	if got.Failed > 0 {
		if _, err := r.filter.Match(0, r.l.records[got.FailedAt]); fmt.Sprint(err) != got.Cause.Error() {
			r.l.t.Fatalf("%s fails with %v, not %v", r.where, err, got.Cause)
		}
	}
	r.next, r.passed = got.Next, r.passed+got.Records
	return got.Parked
}

// read moves over up to n offsets by itself.
func (r *testReader) read(n int64) {
	r.pass()
	r.next = min(r.next+n, r.l.end(), r.end)
	r.woken = !r.pass() && r.next < r.l.end()
}

func TestDispatchEqualsEvaluatingEveryFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, random := &testLog{t: t}, rand.New(rand.NewPCG(1, 2))
		of := func(list ...string) string {
			return strings.NewReplacer("N", fmt.Sprint(random.IntN(30)), "M", fmt.Sprint(random.IntN(99))).Replace(list[random.IntN(len(list))])
		}
		subscribe := func() *testReader {
			r := l.subscribe(of(`key == "N"`, `key in ["N", "M"]`, `headers.h == "N"`, `json.a == N`, `json["a"] == N || json.a == M`,
				`json.a == N && json.b > M`, `has(json.a) && json.a == N`, `json.b == 1 && key == "N"`, `headers.h == "N" && size(value) > 9`,
			), random.IntN(4) > 0)
			if random.IntN(4) == 0 {
				r.end = r.next + 1 + random.Int64N(99)
			}
			return r
		}
		readers, passed := make([]*testReader, 40), int64(0)
		for i := range readers {
			readers[i] = subscribe()
		}
		for step := range 2500 {
			batch := make([]*record.Record, 1+random.IntN(4))
			for i := range batch {
				if random.IntN(3) > 0 {
					value := of(`{"a":N,"b":M}`, `{"a":N.0,"b":1}`, `{"b":M}`, `text`, of("\x00{\"a\":N}", "\x01", "[]", `{"a":N}`))
					batch[i] = &record.Record{Key: []byte(of("N")), Value: []byte(value), Headers: []record.HeaderKV{{Key: of("h", "h", "g"), Value: []byte(of("N"))}}}
				}
			}
			l.write([]record.Codec{record.CodecNone, record.CodecSnappy}[random.IntN(2)], batch...)
			l.failure = nil
			switch fault := random.IntN(50); {
			case step > 1000: // long enough for old counts to be forgotten
			case fault == 0:
				l.failure = errors.New("no leader")
			case fault == 1:
				l.epoch++
			}
			notified := random.IntN(3) > 0 // otherwise readers overtake the dispatcher
			if notified {
				l.notify()
			}
			for i, r := range readers {
				switch action := random.IntN(400); {
				case action == 0 || r.next == r.end:
					r.Close()
					readers[i], passed = subscribe(), passed+r.passed
				case action < 20, r.woken && action < 300:
					r.read(random.Int64N(30))
				case action < 100 && notified && !r.woken:
					if r.pass(); r.next != l.end() || r.next == r.end {
						t.Fatalf("%s sleeps at %d of %d", r.where, r.next, l.end())
					}
				}
			}
		}
		if passed < 10*l.end() {
			t.Errorf("only %d records were passed, in %d offsets", passed, l.end())
		}
	})
}

func TestOtherRecordsWakeNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &testLog{t: t}
		var readers []*testReader
		for i := range 60 {
			where := []string{`key == "%d"`, `headers.h == "%d"`, `json.type == "paid" && json.id == %d`}[i%3]
			readers = append(readers, l.subscribe(fmt.Sprintf(where, i), true))
		}
		for round, value := range []string{"the first failure", "another", `{"type":"paid","id":99}`, "\x00" + `{"type":"paid","id":98}`} {
			for _, r := range readers {
				r.read(1)
			}
			l.write(record.CodecNone, &record.Record{Key: []byte("0"), Value: []byte(value)})
			l.notify()
			for i, r := range readers {
				if round > 0 && r.woken != (i == 0) {
					t.Errorf("%s, for %q: woken is %v", r.where, value, r.woken)
				}
			}
		}
		for _, r := range readers {
			r.Close()
		}
		time.Sleep(recheckInterval)
		synctest.Wait()
		if len(l.set.running) > 0 || l.set.Subscribers() > 0 {
			t.Errorf("%d dispatchers are left", len(l.set.running))
		}
	})
}

func TestTruncatedOffsetsAreExaminedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &testLog{t: t}
		r := l.subscribe(`key == "a"`, false)
		r.read(0)
		l.write(record.CodecNone, &record.Record{}, &record.Record{})
		l.notify()
		l.batches, l.records, l.epoch = nil, nil, 1
		l.write(record.CodecNone, &record.Record{Key: []byte("a")}, &record.Record{}, &record.Record{})
		l.notify()
		if !r.woken || r.pass() || r.next != 0 {
			t.Errorf("%+v", r)
		}
	})
}
