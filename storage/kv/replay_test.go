package kv

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/chroniklog/chronik/test/wait"
)

// crashed returns what a crash would leave of an idle store.
func crashed(t *testing.T, d *DB) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(d.dir)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// fill writes values of 100 KB, in transactions of batch values.
func fill(t *testing.T, d *DB, values, batch int) {
	t.Helper()
	value := string(make([]byte, 100_000))
	for i := 0; i < values; i += batch {
		var pairs []string
		for j := range batch {
			pairs = append(pairs, fmt.Sprint(i+j), value)
		}
		put(t, d, pairs...)
	}
}

func checkFilled(t *testing.T, d *DB, values int) {
	t.Helper()
	for i := range values {
		if v, err := d.Get(fmt.Append(nil, i)); err != nil || len(v) != 100_000 {
			t.Fatalf("key %d: %d bytes, %v", i, len(v), err)
		}
	}
}

func TestFullLogOpensWithAnotherMemTable(t *testing.T) {
	for name, c := range map[string]struct {
		from, to int64
		batch    int
	}{"upgrade": {memTable, HalfMemTable, 20}, "rollback": {HalfMemTable, memTable, 10}, "restart": {HalfMemTable, HalfMemTable, 10}} {
		t.Run(name, func(t *testing.T) {
			d := open(t, Options{Dir: t.TempDir(), MinFree: -1, MemTable: c.from})
			values := 9 * c.batch // the ninth transaction overfills the memtable
			fill(t, d, values, c.batch)
			checkFilled(t, open(t, Options{Dir: crashed(t, d), MinFree: -1, MemTable: c.to}), values)
		})
	}
}

func TestIncompleteFilesOfACrashAreDropped(t *testing.T) {
	o := Options{Dir: t.TempDir(), MinFree: -1, MemTable: 1 << 20}
	d := open(t, o)
	fill(t, d, 1, 1)
	for name, size := range map[string]int{"000007.sst": 4096, "000008.sst": 0, "00002.mem": 0, "000002.vlog": 0} {
		t.Run(name, func(t *testing.T) {
			o.Dir = crashed(t, d)
			if err := os.WriteFile(filepath.Join(o.Dir, name), make([]byte, size), 0o600); err != nil {
				t.Fatal(err)
			}
			checkFilled(t, open(t, o), 1)
		})
	}
}

func TestHalfMemTableTakesHalfATransaction(t *testing.T) {
	d := open(t, Options{Dir: t.TempDir(), MinFree: -1, MemTable: HalfMemTable})
	var pairs []string
	for i := range MaxBatchKeys / 2 {
		pairs = append(pairs, fmt.Sprintf("%08d", i), string(make([]byte, MaxBatch/MaxBatchKeys-8-overhead)))
	}
	put(t, d, pairs...)
	put(t, d, "largest", string(make([]byte, MaxValue)), "position", string(make([]byte, 1024)))
}

// Writes that outrun the merges leave level 0 full, and every memtable waiting for its flush.
func TestOpenAfterACrashDuringAStall(t *testing.T) {
	o := Options{Dir: t.TempDir(), MinFree: -1, MemTable: 1 << 20}
	d := open(t, o)
	d.compactor.stop()
	d.compactor = newCompactor()
	close(d.compactor.ended)
	const perMemTable = 11
	const values = (level0Stall+3)*perMemTable + 1
	fill(t, d, values, 1)
	wait.Until(t, "the flush stalls", func() bool {
		tables, _ := liveTables(d.dir)
		return len(tables) > level0Stall
	})
	o.Dir = crashed(t, d)
	if err := d.merge(); err != nil { // ends the stall, so that d can close
		t.Fatal(err)
	}
	checkFilled(t, open(t, o), values)
}
