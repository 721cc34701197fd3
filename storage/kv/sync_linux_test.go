package kv

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/chroniklog/chronik/storage/vfs"
)

// The writes span several logs and a restart.
func TestWriteSyncsOnlyTheLogThatHasIt(t *testing.T) {
	var synced []string
	fault := vfs.NewFault(vfs.OS())
	fault.Watch(func(op vfs.Op, name string) {
		if op == vfs.OpSync {
			synced = append(synced, name)
		}
	})
	o, logs := Options{Dir: t.TempDir(), FS: fault, MemTable: 1 << 20}, map[string]bool{}
	for start := range 2 {
		d := open(t, o)
		if d.db.Opts().SyncWrites {
			t.Error("Badger syncs too")
		}
		for i := range 30 {
			key := fmt.Sprintf("key-%d-%02d", start, i)
			synced = nil
			put(t, d, key, string(make([]byte, 100<<10)))
			if len(synced) != 1 {
				t.Fatalf("%s: synced %v", key, synced)
			}
			if b, err := os.ReadFile(synced[0]); err != nil || !bytes.Contains(b, []byte(key)) {
				t.Fatalf("%s is not in %s: %v", key, synced[0], err)
			}
			logs[synced[0]] = true
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if len(logs) < 3 {
		t.Errorf("only %d logs were used", len(logs))
	}
}

func TestFailedSyncIsTheEnd(t *testing.T) {
	fault := vfs.NewFault(vfs.OS())
	d := open(t, Options{Dir: t.TempDir(), FS: fault})
	fault.Add(vfs.Rule{Op: vfs.OpSync, Times: 1, Err: syscall.EIO})
	var b Batch
	b.Put([]byte("a"), nil)
	for range 2 {
		if err := d.Write(&b); !errors.Is(err, ErrFailed) || !errors.Is(err, syscall.EIO) {
			t.Errorf("got %v", err)
		}
	}
}
