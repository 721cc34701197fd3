package kv

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/long"
)

// Nobody but the compactor makes room in level 0: without it writes would wait
// for ever at its bound. What it merges is still there, also after a restart.
//
//test:long
func TestTablesAreMerged(t *testing.T) {
	long.Only(t)
	const table, value, keys = 1 << 20, 60 << 10, 280
	o := Options{Dir: t.TempDir(), MinFree: -1, MemTable: table}
	d, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() {
		for i := range keys {
			var b Batch
			b.Put(fmt.Appendf(nil, "k%d", i%(keys/2)), make([]byte, value+i))
			if err := d.Write(&b); err != nil {
				written <- err
				return
			}
		}
		written <- nil
	}()
	select {
	case err := <-written:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(time.Minute):
		t.Fatal("writes wait")
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	var b Batch
	b.Put([]byte("k"), nil)
	if err := d.Write(&b); !errors.Is(err, ErrFailed) {
		t.Errorf("a write after the end: %v", err)
	}
	d = open(t, o)
	for deadline := time.Now().Add(time.Minute); d.db.Levels()[0].NumTables > level0Tables; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("an opened store does not merge: %+v", d.db.Levels())
		}
	}
	for i := range keys / 2 {
		got, err := d.Get(fmt.Appendf(nil, "k%d", i))
		if want := value + i + keys/2; err != nil || len(got) != want {
			t.Fatalf("key %d: %d bytes, want %d: %v", i, len(got), want, err)
		}
	}
}

// A log never writes a key twice, so only merges that drop deleted keys keep it small.
//
//test:long
func TestDeletedKeysFreeTheirTables(t *testing.T) {
	long.Only(t)
	const table, value, kept = 4 << 20, 32 << 10, 64
	d := open(t, Options{Dir: t.TempDir(), MinFree: -1, MemTable: table})
	key := func(i int) []byte { return fmt.Appendf(nil, "log%09d", i) }
	for i := 0; i < 3*level0Stall*table/value; {
		var b Batch
		for range 8 {
			b.Put(key(i+kept), make([]byte, value))
			b.Delete(key(i))
			i++
		}
		if err := d.Write(&b); err != nil {
			t.Fatal(err)
		}
	}
	var merged int64
	for _, level := range d.db.Levels()[1:] {
		merged += level.Size
	}
	if merged == 0 || merged > 2*table {
		t.Errorf("merged tables have %d bytes, for %d bytes of values", merged, kept*value)
	}
}
