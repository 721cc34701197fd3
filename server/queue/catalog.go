package queue

import (
	"context"
	"errors"
)

// Catalog holds the definitions of all queues.
type Catalog struct{}

// Lookup returns a queue as this node knows it. It is cheap, and returns the same pointer
// until the queue changes.
func (c *Catalog) Lookup(name string) (*Queue, bool) { return nil, false }

// Get is Lookup, but it catches up with the metadata log before it returns ErrUnknownQueue.
func (c *Catalog) Get(ctx context.Context, name string) (*Queue, error) {
	return nil, errors.ErrUnsupported
}

// List returns all queues that this node knows, sorted by name.
func (c *Catalog) List() []*Queue { return nil }

// Changed returns a channel that is closed at the next change of any queue.
func (c *Catalog) Changed() <-chan struct{} { return nil }

// Configure creates or changes a queue. change receives a copy of the settings, or nil if the
// queue does not exist, and is called again after a concurrent change. Equal settings cause no
// write. A missing dead-letter topic is created. On return, all reachable nodes know the result.
func (c *Catalog) Configure(ctx context.Context, name string, change func(current *Settings) (Settings, error),
) (q *Queue, created bool, err error) {
	return nil, false, errors.ErrUnsupported
}

// Reset discards the delivery state of partitions and restarts them at the given offsets, by topic
// and partition. It adds the topics that the queue does not read yet.
func (c *Catalog) Reset(ctx context.Context, name string, offsets map[string]map[int32]int64) error {
	return errors.ErrUnsupported
}

// Delete deletes a queue and its delivery state. Its topics and dead letters remain.
func (c *Catalog) Delete(ctx context.Context, name string) error { return errors.ErrUnsupported }
