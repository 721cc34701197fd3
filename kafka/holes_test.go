package kafka_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/storage/record"
)

// Compaction leaves gaps in a log, even at its end. A consumer that starts at any offset must still reach
// the end and see the last value of each key. A lookup by key over HTTP must return the same value.
func TestFetchesGetPastHoles(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{}, maintained())
	for seed := range uint64(2) {
		r := b.raw(t)
		rng := rand.New(rand.NewPCG(seed, 1))
		topic := fmt.Sprint("t", seed)
		b.topic(t, topic, 1, map[string]string{
			"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "max.compaction.lag.ms": "1", "delete.retention.ms": "0",
		})
		last := map[string]int64{}   // the offset of each key's last record
		values := map[int64]string{} // record values by offset, without tombstones
		end, written := int64(0), 0
		// With an even seed, continue until the log ends in a tombstone.
		for written < 60 || seed%2 == 0 && values[end-1] != "" {
			if rng.IntN(6) == 0 {
				if _, err := b.Broker.SetFence(t.Context(), topic, 0, strconv.FormatInt(end, 10), nil); err != nil {
					t.Fatal(err)
				}
				end++
			}
			build := record.NewBuilder(record.Codec(rng.IntN(5)))
			for range 1 + rng.IntN(5) {
				key, value := fmt.Sprint("k", rng.IntN(8)), []byte(nil)
				if rng.IntN(3) > 0 {
					value = strconv.AppendInt(nil, end, 10)
					values[end] = string(value)
				}
				build.Append(time.Now().UnixMilli(), []byte(key), value, nil)
				last[key] = end
				end, written = end+1, written+1
			}
			wantCode(t, produced(r.ask(produceTo(9, topic, 0, build.Build(nil)))).ErrorCode, nil)
		}
		// Trimming the log makes the node save its fence state. Otherwise compaction would have to wait for that.
		start := int64(1)
		if _, err := b.Broker.Trim(t.Context(), topic, 0, start); err != nil {
			t.Fatal(err)
		}
		for ctx := within(t, 10*time.Second); ; {
			left := len(r.readOn(topic, start, end, 1<<20))
			if left <= written/2 {
				break
			}
			if ctx.Err() != nil {
				t.Fatalf("%s: %d of %d records are left, not compacted", topic, left, written)
			}
			// This fetch at the end of the log finds no records, and serves as a 100 ms sleep.
			r.ask(fetchFrom(topic, 0, end))
		}
		for from := start; from < end; from++ {
			got := r.readOn(topic, from, end, 1+rng.Int32N(400))
			for key, at := range last {
				if at >= from && got[at] != values[at] {
					t.Errorf("%s from %d: %s at %d is %q, want %q", topic, from, key, at, got[at], values[at])
				}
			}
		}
		for key, at := range last {
			status, body := b.get(t, "/v1/topics/"+topic+"/keys/"+key)
			if values[at] == "" && status != http.StatusNotFound || values[at] != "" && body != values[at] {
				t.Errorf("%s: %s is %d %q, want %q", topic, key, status, body, values[at])
			}
		}
	}
}
