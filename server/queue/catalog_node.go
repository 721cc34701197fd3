package queue

import (
	"context"
	"time"
)

// Available reports whether every node of the cluster supports queues. It does not wait for that.
func (c *Catalog) Available() bool {
	noWait, cancel := context.WithCancel(context.Background())
	cancel()
	return c.entries.Allowed(noWait)
}

// Now reads the clock by which this node's queues run.
func (c *Catalog) Now() time.Time { return c.o.Now() }
