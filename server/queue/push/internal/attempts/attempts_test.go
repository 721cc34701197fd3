package attempts

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/long"
)

type logRecord struct{ key, value []byte }

// journaled is a table with its log.
type journaled struct {
	Table
	log []logRecord
}

func newJournaled(maxBytes int) *journaled {
	j := new(journaled)
	j.Table = Table{MaxBytes: maxBytes, Journal: func(key, value []byte) { j.log = append(j.log, logRecord{key, value}) }}
	return j
}

// reloaded compacts the first records of the log, and returns the table that a new leader has.
func (j *journaled) reloaded(t *testing.T, compacted int) *journaled {
	next, last := newJournaled(j.MaxBytes), map[string]int{}
	for i, r := range j.log[:compacted] {
		last[string(r.key)] = i
	}
	var replay Replay
	for i, r := range j.log {
		if i >= compacted || last[string(r.key)] == i && r.value != nil {
			if next.log = append(next.log, r); replay.Apply(r.key, r.value) != nil {
				t.Fatalf("record %d cannot be replayed", i)
			}
		}
	}
	replay.Fill(&next.Table)
	return next
}

func list(t *testing.T, table *Table, queue byte, failed *bool) []Attempt {
	found, err := Decode(table.List(&Query{Queue: [16]byte{queue}, Failed: failed, Limit: 3 * MaxPerResult}))
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func numbered(queue byte, n int, status int32) Attempt {
	return Attempt{Queue: [16]byte{queue}, Position: Position{Time: int64(n), Serial: uint64(n)}, Status: status}
}

func fill(table *Table, queue byte, from, count int, status int32) {
	for n := range count {
		table.Add(new(numbered(queue, from+n, status)))
	}
}

func TestLimits(t *testing.T) {
	for name, tc := range map[string]struct {
		room int // in attempts
		add  func(*Table)
		want string // for queues 1 and 2: failed and successful attempts, and the time of the oldest
	}{
		"successes do not evict failures": {9999, func(t *Table) { fill(t, 1, 0, 3, 500); fill(t, 1, 3, 1001, 200) }, "3+1000@0"},
		"one failure too many":            {9999, func(t *Table) { fill(t, 1, 0, 1001, 0) }, "1000+0@1"},
		"a wrong clock is outlived":       {9999, func(t *Table) { fill(t, 1, 1e9, 1000, 500); fill(t, 1, 0, 1000, 500) }, "1000+0@0"},
		"the largest queue shrinks":       {160, func(t *Table) { fill(t, 1, 0, 140, 500); fill(t, 2, 0, 21, 200) }, "129+0@11 0+21@0"},
		"its successes go first":          {160, func(t *Table) { fill(t, 1, 0, 145, 500); fill(t, 1, 145, 16, 200) }, "140+10@5"},
	} {
		table := &Table{MaxBytes: tc.room * fixedSize}
		tc.add(table)
		var got []string
		for queue := range byte(3) {
			if all := list(t, table, queue, nil); len(all) > 0 {
				got = append(got, fmt.Sprintf("%d+%d@%d", len(list(t, table, queue, new(true))), len(list(t, table, queue, new(false))), all[len(all)-1].Time))
			}
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%s: %v, want %s", name, got, tc.want)
		}
	}
}

// Whatever compaction has done, a new leader has the same attempts, and the log has no others.
//
//test:long
func TestReplayReproducesTheTable(t *testing.T) {
	long.Only(t)
	for seed := range uint64(4) {
		r, n := rand.New(rand.NewPCG(seed, 0)), 0
		j := newJournaled(200_000 << seed)
		for range 25 {
			batch := make([]Attempt, r.IntN(700))
			for i := range batch {
				n++
				batch[i] = numbered(byte(r.IntN(5)/4), n, []int32{200, 200, 500}[r.IntN(3)])
				batch[i].Response = strings.Repeat("x", r.IntN(100))
			}
			j.Merge(batch)
			if r.IntN(10) == 0 {
				j.Trim([16]byte{1}, 0)
			}
			next := j.reloaded(t, r.IntN(len(j.log)+1))
			for queue := range byte(2) {
				if !slices.Equal(list(t, &j.Table, queue, nil), list(t, &next.Table, queue, nil)) || j.bytes != next.bytes || j.bytes > j.MaxBytes {
					t.Fatalf("seed %d, queue %d: %d bytes, and %d after a replay", seed, queue, j.bytes, next.bytes)
				}
			}
			j = next
		}
	}
}

func TestABatchMayBeSentAgain(t *testing.T) {
	j, batch := newJournaled(1<<20), []Attempt{numbered(1, 1, 200), numbered(1, 2, 500), numbered(2, 3, 0)}
	j.Merge(batch[:2])
	j = j.reloaded(t, 0)
	if j.Merge(batch); len(j.log) != 3 {
		t.Errorf("%d records for 3 attempts", len(j.log))
	}
}

func sample() *journaled {
	j := newJournaled(1 << 20)
	j.Add(&Attempt{
		Queue: [16]byte{1, 15: 2}, Position: Position{Time: 1767225600_000001, Serial: 300}, Job: Job{[16]byte{3, 15: 4}, 5, 6000},
		Delivery: 2, Node: 3, DurationMs: 150, Status: 422, Truncated: true, URL: "http://a/b", WebhookID: "msg_1", Error: "no", Response: "é",
	})
	fill(&j.Table, 7, 1, 2, 204)
	j.Trim([16]byte{7}, fixedSize)
	return j
}

func TestStoredFormat(t *testing.T) {
	var got strings.Builder
	for _, r := range sample().log {
		fmt.Fprintf(&got, "%x:%x\n", r.key, r.value)
	}
	if want, err := os.ReadFile("testdata/records.golden"); err != nil || got.String() != string(want) {
		t.Errorf("other releases would not read these records (%v):\n%s", err, &got)
	}
}

func TestCorruptRecordsAreRejected(t *testing.T) {
	good := sample().log[0]
	with := func(b []byte, i int, c byte) []byte { return slices.Replace(slices.Clone(b), i, i+1, c) }
	for name, r := range map[string]logRecord{
		"unknown kind":    {with(good.key, 0, 3), nil},
		"short key":       {good.key[:5], good.value},
		"other result":    {with(good.key, 0, kindSucceeded), good.value},
		"other queue":     {with(good.key, 1, 9), good.value},
		"slot too high":   {with(good.key, keyLen-2, 4), good.value},
		"unknown version": {good.key, with(good.value, 0, 2)},
		"cut short":       {good.key, good.value[:len(good.value)-1]},
		"trailing byte":   {good.key, append(slices.Clone(good.value), 0)},
	} {
		if err := new(Replay).Apply(r.key, r.value); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzRecord(f *testing.F) {
	for _, r := range sample().log {
		f.Add(r.key, r.value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		batch, undecodable := Decode(value)
		var replay Replay
		if replay.Apply(key, value) != nil || value == nil {
			return
		}
		var table Table
		if replay.Fill(&table); undecodable != nil || len(batch) != 1 || !bytes.Equal(table.Encode(), batch[0].Append(nil)) {
			t.Errorf("a replay accepts %+v: %v", batch, undecodable)
		}
	})
}
