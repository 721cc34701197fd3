package replica

import (
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

// ProducerLimitError rejects a producer's first append to a partition, because the node has no room for its state.
// Forgetting another producer instead could store that one's retry twice. It matches partition.ErrThrottled.
type ProducerLimitError struct{ Limit int64 }

func (e *ProducerLimitError) Error() string {
	return fmt.Sprintf("producer sequences use all of their %d KiB of memory on the leader, so new producers are rejected; "+
		"reuse producers, wait until unused ones expire after 24 hours, or raise --client-state-bytes", e.Limit>>10)
}

// Unwrap has a delay, because a forwarded ThrottledError without one means a broken partition.Link. It is short,
// because a streamed upload waits for it many times before it reports the error.
func (*ProducerLimitError) Unwrap() error {
	return &partition.ThrottledError{RetryAfter: 50 * time.Millisecond}
}

// LimitProducers sets the memory of all replicas' producer states at which leaders reject new producers. Followers
// must accept whatever their leaders did. It must be called before the budget is used.
func (b *Budget) LimitProducers(bytes int64) { b.producerLimit = bytes }

// ProducerRatio returns the share of the limit of LimitProducers that is in use.
func (b *Budget) ProducerRatio() float64 {
	return float64(b.producerBytes.Load()) / float64(b.producerLimit)
}

// accountProducers is the part of account for producer states.
func (r *Replica) accountProducers() {
	bytes := r.st.ProducerBytes()
	if r.down != nil {
		bytes = 0
	}
	if b := r.opts.Budget; b != nil && bytes != r.producerBytes {
		b.producerBytes.Add(bytes - r.producerBytes)
		r.producerBytes = bytes
	}
}

// admitProducer precedes a leader's append of an idempotent producer. Rejecting a transactional one would save nothing,
// because its abort marker needs the state too. The caller holds mu.
func (r *Replica) admitProducer(id int64, epoch int16) error {
	b := r.opts.Budget
	if b == nil {
		return nil
	}
	limit := b.producerLimit
	if epoch >= partition.BorrowedEpoch {
		limit = int64(partition.BorrowedShare * float64(limit))
	}
	if b.producerBytes.Load() < limit || !r.st.GrowsWithProducer(id) {
		return nil
	}
	if epoch >= partition.BorrowedEpoch {
		return fmt.Errorf("epochs from %d have a lower limit than others: %w", partition.BorrowedEpoch, &ProducerLimitError{Limit: limit})
	}
	return &ProducerLimitError{Limit: limit}
}
