package producerids

import (
	"context"
	"errors"
	"math"
	"sync"

	"github.com/chroniklog/chronik/server/partition"
)

const (
	// Borrowed is the number of consecutive ids that Borrow lends.
	Borrowed = 64
	// maxIdle limits the ranges of ids that wait to be borrowed again.
	maxIdle = 1024
)

var errNoneIdle = errors.New("all producer ids of this node are in use")

// pool holds the ids that the node uses for its own retries. Each id costs memory in every partition that it has
// written to, so ids are reused, each time with a higher epoch.
type pool struct {
	mu         sync.Mutex
	idle       []partition.ProducerSeq
	generation int // counts the calls of clear
}

// clear forgets all ids, also those that are borrowed, because a restore may have given them to other producers.
func (p *pool) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = nil
	p.generation++
}

// Ratio returns the share of this node's memory for producer sequences that is in use.
func (a *Allocator) Ratio() float64 {
	if a.o.Idempotency == nil {
		return 0
	}
	return a.o.Idempotency.ProducerRatio()
}

// Borrow returns the first of a range of producer ids, and an epoch in which their sequences start at 0 in every
// partition. Call release once none of their appends will be retried. Only if allocate is set may it wait for new ids.
func (a *Allocator) Borrow(ctx context.Context, allocate bool) (producer partition.ProducerSeq, release func(), err error) {
	p := &a.pool
	p.mu.Lock()
	generation, last := p.generation, len(p.idle)-1
	if last >= 0 {
		producer, p.idle = p.idle[last], p.idle[:last]
	}
	p.mu.Unlock()
	if last < 0 {
		if !allocate {
			return producer, nil, errNoneIdle
		}
		producer.Epoch = partition.BorrowedEpoch
		producer.ID, err = a.allocate(ctx, Borrowed)
		if err != nil {
			return producer, nil, err
		}
	}
	return producer, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.generation == generation && producer.Epoch < math.MaxInt16-1 && len(p.idle) < maxIdle {
			p.idle = append(p.idle, partition.ProducerSeq{ID: producer.ID, Epoch: producer.Epoch + 1})
		}
	}, nil
}
