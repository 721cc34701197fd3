package client

import (
	"cmp"
	"errors"
	"strings"
	"sync"
)

const (
	firstBatchBytes = 16 << 10
	minBatchBytes   = 2 << 10
)

// batchSize adapts the size of batches to a byte quota. A node accepts a batch of any size and
// rejects later ones until it is paid for, so large batches would be written in bursts.
// The zero value is ready.
type batchSize struct {
	mu    sync.Mutex
	bytes int
}

func (b *batchSize) limit() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.current()
}

func (b *batchSize) current() int {
	return cmp.Or(b.bytes, firstBatchBytes)
}

// observe halves the limit after a batch that met the quota, and doubles it after a full one that did not.
func (b *batchSize) observe(sent int, throttled bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch now := b.current(); {
	case throttled:
		b.bytes = max(now/2, minBatchBytes)
	case sent > now/2:
		b.bytes = min(2*now, batchBytes)
	}
}

func overQuota(err error) bool { return isCode(err, "quota_exceeded") }

// overByteQuota excludes the request quota, under which smaller batches would only be slower.
func overByteQuota(err error) bool {
	var problem *Problem
	return overQuota(err) && errors.As(err, &problem) && strings.Contains(problem.Detail, "producer_byte_rate")
}
