package remoteread

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// bucket has the objects of one partition. Its requests take ten milliseconds.
type bucket struct {
	objects map[string][]byte
	remote  remotelog.Range
	batches [][]byte // of one record each, by offset; nil for a compacted one
	times   []int64

	// missesLate reports a missing object while its body is read, as a download does that resumes after a lost connection.
	missesLate bool

	down                 atomic.Bool
	requests, downloaded atomic.Int64
}

func (*bucket) String() string { return "bucket" }

func (b *bucket) request(ctx context.Context) error {
	b.requests.Add(1)
	if time.Sleep(10 * time.Millisecond); b.down.Load() {
		<-ctx.Done()
		return errors.New("connection refused")
	}
	return nil
}

func (b *bucket) List(ctx context.Context, prefix, after string, limit int) (list []objstore.Object, _ error) {
	for _, key := range slices.Sorted(maps.Keys(b.objects)) {
		if key > after && strings.HasPrefix(key, prefix) && len(list) < limit {
			list = append(list, objstore.Object{Key: key, Size: int64(len(b.objects[key]))})
		}
	}
	return list, b.request(ctx)
}

func (b *bucket) GetRange(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if b.objects[key] == nil && b.missesLate {
		return io.NopCloser(iotest.ErrReader(fs.ErrNotExist)), nil
	} else if b.objects[key] == nil {
		return nil, fs.ErrNotExist
	}
	b.downloaded.Add(length)
	return io.NopCloser(bytes.NewReader(b.objects[key][offset : offset+length])), b.request(ctx)
}

func oneRecord(offset int64, epoch int32, ts int64, size int) []byte {
	b := record.NewBuilder(record.CodecNone)
	b.Reset(offset, epoch)
	b.Append(ts, nil, make([]byte, size), nil)
	return b.Build(nil)
}

// newBucket also adds an object of a deposed leader after each object of the chain.
func newBucket(t *testing.T, objects, records, size int) *bucket {
	b, rng := &bucket{objects: map[string][]byte{}}, rand.New(rand.NewPCG(1, 2))
	put := func(o *logobject.Builder) logobject.Key {
		key, parts := o.Finish(o.Next(), logobject.Horizon{})
		b.objects[directory(plog.ID{})+key.String()] = bytes.Join(parts, nil)
		return key
	}
	for range objects {
		o, fork := logobject.NewBuilder([16]byte{}, 0, b.remote.Head(), b.remote.End()), logobject.NewBuilder([16]byte{}, 0, b.remote.Head(), b.remote.End())
		err := fork.Add(oneRecord(b.remote.End(), 1, 0, 1))
		for i := range records {
			offset, ts := int64(len(b.batches)), int64(10*len(b.batches)+rng.IntN(100))
			batch := oneRecord(offset, 2, ts, rng.IntN(2*size))
			if i > 0 && i < records-1 && rng.IntN(5) == 0 {
				batch, ts = nil, -1
			}
			b.batches, b.times, err = append(b.batches, batch), append(b.times, ts), errors.Join(err, o.Add(batch))
		}
		if put(fork); err != nil {
			t.Fatal(err)
		}
		b.remote = b.remote.Append(remotelog.Object{Key: put(o), Epochs: o.Epochs(), Bytes: o.Size(), MaxTimestamp: o.MaxTimestamp()}, math.MaxInt64)
	}
	return b
}

func (b *bucket) reader(t *testing.T, memory int64) *Reader {
	r := New(Options{Store: b, Indexes: logstore.NewIndexes(), Memory: memory, Logger: slog.New(slog.DiscardHandler), Failed: func(bool) {}, Check: func(context.Context) error { return nil }})
	var wg sync.WaitGroup
	wg.Go(func() { r.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	return r
}

func (b *bucket) query(from int64, maxBytes int) replica.RemoteRead {
	return replica.RemoteRead{Range: b.remote, From: from, Limit: b.remote.End(), LocalStart: b.remote.End(), MaxBytes: maxBytes}
}

// check reads once, and returns the offset after the result.
func (b *bucket) check(t *testing.T, r *Reader, from int64, maxBytes int) (next int64) {
	got, _, err := r.Read(t.Context(), b.query(from, maxBytes))
	count, rest := 0, got
	for next = from; len(rest) > 0 && bytes.HasPrefix(rest, b.batches[next]); next++ {
		count, rest = count+min(len(b.batches[next]), 1), rest[len(b.batches[next]):]
	}
	if err != nil || len(rest) > 0 || count == 0 || count > 1 && len(got) > maxBytes {
		t.Errorf("offset %d: %d batches and %d other bytes: %v", from, count, len(rest), err)
		return math.MaxInt64
	}
	return next
}

func TestReadsAndTimeLookups(t *testing.T) {
	for _, shape := range [][3]int{{300, 4, 10}, {3, 500, 10_000}, {2, 3, 2 << 20}} {
		synctest.Test(t, func(t *testing.T) {
			b, rng := newBucket(t, shape[0], shape[1], shape[2]), rand.New(rand.NewPCG(3, 4))
			r := b.reader(t, 2<<20)
			for range 40 {
				from, ts := rng.Int64N(b.remote.End()), rng.Int64N(10*b.remote.End()+200)
				b.check(t, r, from, 1<<rng.IntN(22))
				want := slices.IndexFunc(b.times[from:], func(at int64) bool { return at >= ts })
				if m, ok, err := r.FindTime(t.Context(), b.query(from, 0), ts); err != nil || ok != (want >= 0) || ok && m.Offset != from+int64(want) {
					t.Fatalf("%v: time %d from %d: %+v, %t, %v; want %d records later", shape, ts, from, m, ok, err, want)
				}
			}
		})
	}
}

//test:norace
func TestCostOfReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBucket(t, 3, 1200, 10_000)
		readAll := func(r *Reader, readers int, spread bool) (downloaded float64, took time.Duration) {
			b.downloaded.Store(0)
			began := time.Now()
			var wg sync.WaitGroup
			for i := range int64(readers) {
				wg.Go(func() {
					from, to := int64(0), b.remote.End()
					if spread {
						from, to = to*i/int64(readers), to*(i+1)/int64(readers)
					}
					for from < to {
						if from = b.check(t, r, from, 1<<20); r.Memory() > r.o.Memory {
							t.Errorf("%d bytes are in use", r.Memory())
						}
					}
				})
			}
			wg.Wait()
			return float64(b.downloaded.Load()) / float64(b.remote.Bytes()), time.Since(began)
		}
		// Without prefetching, each of the 28 megabytes would take a request of ten milliseconds.
		if downloaded, took := readAll(b.reader(t, 32<<20), 10, false); downloaded > 1.1 || took > 140*time.Millisecond {
			t.Errorf("ten readers downloaded %.2f times the records in %v", downloaded, took)
		}
		if downloaded, _ := readAll(b.reader(t, 4<<20), 10, true); downloaded > 2.5 {
			t.Errorf("readers with little memory downloaded %.2f times the records", downloaded)
		}
		r := b.reader(t, 32<<20)
		b.requests.Store(0)
		b.downloaded.Store(0)
		if b.check(t, r, 1500, 1); b.requests.Load() != 3 || b.downloaded.Load() > 2*smallChunk+footerGuess {
			t.Errorf("one record took %d requests and %d bytes", b.requests.Load(), b.downloaded.Load())
		}
		if time.Sleep(3 * keepTime); r.Memory() != 0 {
			t.Errorf("an idle reader holds %d bytes", r.Memory())
		}
	})
}

// Each download takes all the memory. A reader that was overtaken would wait for more than maxWait.
func TestReadersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBucket(t, 1, 100, 150_000)
		r := b.reader(t, 300<<10)
		var wg sync.WaitGroup
		for i := range int64(40) {
			wg.Go(func() {
				for j := range int64(20) {
					b.check(t, r, (i*7+j*13)%b.remote.End(), 1)
				}
			})
		}
		time.Sleep(holdTime)
		began := time.Now()
		if err := readWithoutWaiting(t, r, b.query(99, 1)); err != nil || time.Since(began) > holdTime {
			t.Errorf("a reader that does not wait took %v: %v", time.Since(began), err)
		}
		wg.Wait()
	})
}

// readWithoutWaiting tries again only when it is told to.
func readWithoutWaiting(t *testing.T, r *Reader, q replica.RemoteRead) error {
	done, cancel := context.WithCancel(t.Context())
	cancel()
	woken := make(chan struct{}, 1)
	q.Downloaded = func() { wake.Signal(woken) }
	for ; ; <-woken {
		if _, _, err := r.Read(done, q); !errors.Is(err, remotelog.ErrDownloading) {
			return err
		}
	}
}

func TestOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBucket(t, 2, 3, 10)
		r := b.reader(t, 1<<20)
		b.down.Store(true)
		for _, step := range []struct {
			after, takes time.Duration
			want         string
		}{{0, maxWait, "has not responded"}, {0, 0, "has not responded"}, {2 * downloadTimeout, maxWait, "connection refused"}} {
			time.Sleep(step.after + time.Millisecond)
			began := time.Now()
			_, _, err := r.Read(t.Context(), b.query(0, 1))
			if !errors.Is(err, storestatus.ErrUnavailable) || !strings.Contains(fmt.Sprint(r.Failure()), step.want) || time.Since(began) != step.takes {
				t.Errorf("after %v: %v; want %+v", time.Since(began), err, step)
			}
		}
		b.down.Store(false)
		time.Sleep(downloadTimeout)
		if err := readWithoutWaiting(t, r, b.query(0, 1)); err != nil || r.Failure() != nil {
			t.Errorf("after the outage: %v, %v", err, r.Failure())
		}
	})
}

// Damage in a run of objects concerns only the offsets that the error names.
func TestDamage(t *testing.T) {
	for name, c := range map[string]struct {
		objects, records, size int
		damage                 func([]byte) []byte
	}{
		"missing":   {200, 2, 10, func([]byte) []byte { return nil }},
		"truncated": {200, 2, 10, func(b []byte) []byte { return b[:10] }},
		"changed":   {3, 150, 10_000, func(b []byte) []byte { b[len(b)/2]++; return b }},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBucket(t, c.objects, c.records, c.size)
			key := slices.Sorted(maps.Keys(b.objects))[3]
			whole := bytes.Clone(b.objects[key])
			if b.objects[key] = c.damage(b.objects[key]); b.objects[key] == nil {
				delete(b.objects, key)
			}
			r, failures := b.reader(t, 32<<20), []int64{}
			for from := int64(0); from < b.remote.End(); {
				_, _, err := r.Read(t.Context(), b.query(from, 1<<20))
				if err == nil {
					from = b.check(t, r, from, 1<<20)
					continue
				}
				var first, last int64
				_, text, _ := strings.Cut(err.Error(), "offsets ")
				if fmt.Sscanf(text, "%d to %d", &first, &last); !errors.Is(err, plog.ErrCorrupt) || last < from || last-first > 50 {
					t.Fatalf("%s: offset %d: %v", name, from, err)
				}
				failures, from = append(failures, from), last+1
			}
			if len(failures) != 1 {
				t.Fatalf("%s: reads failed at %v", name, failures)
			}
			synctest.Wait()
			time.Sleep(2 * holdTime)
			b.objects[key] = whole
			b.check(t, r, failures[0], 1)
		})
	}
}

func TestSmallObjectsAreReadTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBucket(t, 144, 10, 1000)
		r, began := b.reader(t, 32<<20), time.Now()
		for next := int64(0); next < b.remote.End(); {
			next = b.check(t, r, next, 1<<20)
		}
		if serial := time.Since(began) / (10 * time.Millisecond); serial > 8 || b.requests.Load() != 145 {
			t.Errorf("%d of %d requests were serial", serial, b.requests.Load())
		}
	})
}

// The merged object also crosses the ends of spans.
func TestReadFollowsAMerge(t *testing.T) {
	for _, missesLate := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b, dir := newBucket(t, 4, 4, 10), directory(plog.ID{})
			b.remote.Spans[2].Bytes, b.missesLate = sharedBytes, missesLate
			r := b.reader(t, 2<<20)
			b.check(t, r, 0, 1)
			var keys []logobject.Key
			var contents [][]byte
			for _, name := range slices.Sorted(maps.Keys(b.objects)) {
				if k, _ := logobject.ParseKey(name[len(dir):]); k.Epoch == 2 {
					keys, contents = append(keys, k), append(contents, b.objects[name])
				}
			}
			merged, content, err := logobject.Merge(dir, keys, contents, 0)
			if err != nil {
				t.Fatal(err)
			}
			b.objects = map[string][]byte{dir + merged.String(): content}
			for _, offset := range []int64{4, 8, 12, 0} {
				b.check(t, r, offset, 1)
			}
		})
	}
}
