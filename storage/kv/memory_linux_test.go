package kv

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dgraph-io/ristretto/v2/z"

	"github.com/chroniklog/chronik/test/wait"
)

// BenchmarkMemory reports the peak memory of one store while it flushes and merges. Use -benchtime 1x.
func BenchmarkMemory(b *testing.B) {
	const total, perWrite = 128 << 20, 256 << 10
	for _, w := range []struct {
		store       string
		value, keys int
	}{
		{"log", 300, 15_000}, {"log", 15_000, 6000}, {"log", 900_000, 100},
		{"state", 300, 100_000}, {"state", 15_000, 100}, {"state", 60_000, 500},
	} {
		b.Run(fmt.Sprintf("%s/%dx%d", w.store, w.keys, w.value), func(b *testing.B) {
			o := Options{Dir: b.TempDir()}
			if w.store == "log" {
				o.MemTable = HalfMemTable
			}
			value := make([]byte, w.value)
			key := func(i int) []byte { return fmt.Appendf(nil, "e%08d", i) }
			defer reportPeaks(b)()
			d := open(b, o)
			b.SetBytes(total)
			var batch Batch
			for i := range b.N * total / w.value {
				if w.store == "log" {
					batch.Put(key(i+w.keys), value)
					batch.Delete(key(i))
				} else {
					k := key(rand.N(w.keys))
					_, _ = d.Get(k) // the state's digest needs the old value
					batch.Put(k, value)
				}
				if batch.Size() < perWrite {
					continue
				}
				batch.Put([]byte("position"), nil)
				if err := d.Write(&batch); err != nil {
					b.Fatal(err)
				}
				batch.Reset()
			}
		})
	}
}

// reportPeaks samples the live heap and the resident pages of mapped files until stop.
func reportPeaks(b *testing.B) (stop func()) {
	percent := debug.SetGCPercent(25) // only a collection measures the live heap
	debug.FreeOSMemory()
	var heap, mapped, both int
	var sampler sync.WaitGroup
	done, before := make(chan struct{}), mappedMiB(b)
	sampler.Go(func() {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		for {
			select {
			case <-done:
				return
			case <-time.After(2 * time.Millisecond):
			}
			metrics.Read(live)
			h, m := int(live[0].Value.Uint64()>>20), mappedMiB(b)-before
			heap, mapped, both = max(heap, h), max(mapped, m), max(both, h+m)
		}
	})
	return func() {
		close(done)
		sampler.Wait()
		debug.SetGCPercent(percent)
		b.ReportMetric(float64(heap), "heap-MiB")
		b.ReportMetric(float64(mapped), "mapped-MiB")
		b.ReportMetric(float64(both), "peak-MiB")
	}
}

// mappedMiB is the resident size of the files that the process maps.
func mappedMiB(t testing.TB) int {
	text, err := os.ReadFile("/proc/self/statm")
	var size, resident, shared int
	if err == nil {
		_, err = fmt.Fscan(strings.NewReader(string(text)), &size, &resident, &shared)
	}
	if err != nil {
		t.Error(err)
	}
	return shared * os.Getpagesize() >> 20
}

// flushed returns a store with 12 MiB in tables, and no flush in progress.
func flushed(t *testing.T) *DB {
	d := open(t, Options{Dir: t.TempDir(), MinFree: -1, MemTable: 4 << 20})
	fill(t, d, 140, 5)
	awaitFlushes(t, d)
	return d
}

func awaitFlushes(t *testing.T, d *DB) {
	wait.Until(t, "the flushes end", func() bool {
		logs, _ := filepath.Glob(filepath.Join(d.dir, "*.mem"))
		return len(logs) == 1
	})
}

func TestBuffersAreReleased(t *testing.T) {
	d := flushed(t)
	// With the compactor stopped, only this goroutine takes buffers from the pool.
	d.compactor.stop()
	d.compactor = newCompactor()
	close(d.compactor.ended)
	fill(t, d, 90, 5)
	awaitFlushes(t, d)
	if err := d.merge(); err != nil {
		t.Fatal(err)
	}
	if held := z.Allocators(); strings.Contains(held, "MiB") {
		t.Errorf("Badger still holds buffers: %s", held)
	}
}
