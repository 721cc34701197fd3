package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A node that is excluded from the cluster has stale metadata. Kafka clients stay with a node for as long as it
// responds, even with errors, and move only when it closes the connection. So the node closes every connection when
// the exclusion begins. It cannot reject new connections, because the cluster may merely have lost its
// majority, and the partitions whose replicas are up must then stay available. Instead, it closes a connection on which a
// client looks for a leader or a coordinator in vain.

// exclusionReporter is the optional part of Logs that reports on the node's contact with the cluster.
type exclusionReporter interface {
	Excluded() bool
	AfterExcluded(f func()) (stop func() bool)
	LeaderInDoubt(topic string, p int32) bool
}

// neverExcluded stands in for a Logs without those methods.
type neverExcluded struct{}

func (neverExcluded) Excluded() bool                   { return false }
func (neverExcluded) AfterExcluded(func()) func() bool { return func() bool { return false } }
func (neverExcluded) LeaderInDoubt(string, int32) bool { return false }

// lookupGrace is how long a client of an excluded node may repeat its lookups on one connection. It leaves a
// client that has no other node the time to send its other requests.
const lookupGrace = time.Second

// responseGrace is how long the requests in flight get for their responses when the exclusion begins.
const responseGrace = 500 * time.Millisecond

// closeExcluded closes a connection after its responses, so that its client asks another node. It reports
// false if the connection was already closing.
func (c *conn) closeExcluded() bool {
	if c.draining.Load() {
		return false
	}
	c.k.metrics.closed.WithLabelValues("cut_off").Inc()
	c.drain()
	return true
}

// beginExclusion also ends the requests that would wait for long, such as a JoinGroup.
func (c *conn) beginExclusion() {
	if !c.closeExcluded() {
		return
	}
	select {
	case <-time.After(responseGrace):
		c.abort()
	case <-c.ctx.Done():
	}
}

// limitLookups follows a request for a leader or a coordinator. If a client keeps sending those to an excluded node,
// the connection closes after the responses in flight.
func (c *conn) limitLookups(received time.Time) {
	switch {
	case !c.k.ext.exclusion.Excluded():
		c.firstLookup = time.Time{}
	case c.firstLookup.IsZero():
		c.firstLookup = received
	case received.Sub(c.firstLookup) >= lookupGrace:
		c.closeExcluded()
	}
}

// withdrawLeaders removes the leaders that may be stale from a Metadata response. If no leader remains, the response
// is useless, and the connection is closed instead.
func (c *conn) withdrawLeaders(resp *kmsg.MetadataResponse) {
	x := c.k.ext.exclusion
	if !x.Excluded() {
		return
	}
	withdrawn, kept := 0, 0
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if !x.LeaderInDoubt(text(t.Topic), p.Partition) {
				kept++
				continue
			}
			p.Leader, p.ErrorCode = -1, codeLeaderNotAvailable
			withdrawn++
		}
	}
	if withdrawn > 0 && kept == 0 {
		c.closeExcluded()
		c.abort()
	}
}
