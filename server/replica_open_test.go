package server

import (
	"runtime"
	"testing"
)

// An unused partition costs little memory, and no metadata command or log of its own.
func TestManyPartitions(t *testing.T) {
	b := newBroker(t, nil)
	before, applied := heap(), b.meta.Status().Applied
	mustCreate(t, b, TopicSpec{Name: "big", Partitions: 10_000})
	each := (heap() - before) / 10_000
	t.Logf("%d bytes of heap for each partition", each)
	if each > 1500 {
		t.Errorf("an unused partition costs %d bytes", each)
	}
	if commands, logs := b.meta.Status().Applied-applied, len(b.store.IDs()); commands != 1 || logs != 0 {
		t.Errorf("creation took %d metadata commands and %d logs, want 1 and 0", commands, logs)
	}
	if _, err := b.CreateTopic(t.Context(), TopicSpec{Name: "u", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	runtime.KeepAlive(b)
}

func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
