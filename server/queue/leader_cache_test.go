package queue

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

// compressedChunk has batches of one record each.
func compressedChunk(t *testing.T, first, batches int64, value []byte) *chunk {
	var data []byte
	b := record.NewBuilder(record.CodecZstd)
	for i := range batches {
		b.Reset(first+i, 0)
		b.Append(0, nil, value, nil)
		data = b.Build(data)
	}
	c, err := newChunk(logName{}, first, data)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestCacheKeepsChunksWithRecordsToDeliver(t *testing.T) {
	const chunks = 10 * recentChunks
	cache := batchCache{nodeBytes: new(atomic.Int64)}
	for i := range int64(chunks) {
		cache.add(compressedChunk(t, i, 1, nil), func(c *chunk) bool { return c.first%2 == 0 })
	}
	for i := range int64(chunks - recentChunks) {
		if cached := cache.find(logName{}, i) != nil; cached != (i%2 == 0) {
			t.Errorf("chunk %d: cached is %v", i, cached)
		}
	}
}

func TestCacheLimitsDecompressedBatches(t *testing.T) {
	const size = 1 << 20
	cache := batchCache{nodeBytes: new(atomic.Int64)}
	c := compressedChunk(t, 0, 2*maxIndexedBytes/size, make([]byte, size))
	cache.add(c, nil)
	for i := range len(c.batches) + 1 { // and the first one again
		b := &c.batches[i%len(c.batches)]
		if err := cache.index(b); err != nil || cache.nodeBytes.Load() > maxIndexedBytes+4*size {
			t.Fatalf("batch %d: %d bytes are cached: %v", i, cache.nodeBytes.Load(), err)
		}
		r, err := cache.decode(b, b.body)
		if err != nil || len(r.Value) != size {
			t.Fatalf("batch %d: a value of %d bytes: %v", i, len(r.Value), err)
		}
		if b.body[size/2] = 1; slices.Contains(r.Value, 1) {
			t.Fatal("the record keeps its batch in memory")
		}
	}
	if cache.clear(); cache.nodeBytes.Load() != 0 {
		t.Errorf("an empty cache has %d bytes", cache.nodeBytes.Load())
	}
}
