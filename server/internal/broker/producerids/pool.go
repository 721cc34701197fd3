package producerids

import (
	"context"
	"math"
	"sync"

	"github.com/chroniklog/chronik/server/partition"
)

// maxIdle limits the ids that wait to be borrowed again.
const maxIdle = 1024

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

// Borrow returns a producer id and epoch whose sequences start at 0 in every partition. Call release
// once none of its appends will be retried.
func (a *Allocator) Borrow(ctx context.Context) (producer partition.ProducerSeq, release func(), err error) {
	p := &a.pool
	p.mu.Lock()
	generation, last := p.generation, len(p.idle)-1
	if last >= 0 {
		producer, p.idle = p.idle[last], p.idle[:last]
	}
	p.mu.Unlock()
	if last < 0 {
		producer.ID, producer.Epoch, err = a.Allocate(ctx)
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
