package cluster

import (
	"errors"
	"sync/atomic"

	"github.com/chroniklog/chronik/raft/meta"
)

// ErrDisconnected means that this node cannot reach the rest of the cluster.
var ErrDisconnected = errors.New("this node cannot reach the other nodes, or does not receive their metadata: " +
	"check the network between their peer addresses, and this node's disk")

// A node reports that it is disconnected after failChecks consecutive checks have found that, and
// recovers after recoverChecks have not. A failover of the controller is over sooner.
const (
	failChecks    = 12
	recoverChecks = 8
)

// disconnection is the debounced result of the checks.
type disconnection struct {
	reported atomic.Bool
	contrary int // consecutive checks that disagree with reported
}

func (d *disconnection) note(found bool) {
	if found == d.reported.Load() {
		d.contrary = 0
		return
	}
	if d.contrary++; found && d.contrary >= failChecks || !found && d.contrary >= recoverChecks {
		d.reported.Store(found)
		d.contrary = 0
	}
}

// Disconnected returns ErrDisconnected if clients should use other nodes. A fault of one node
// makes only that node report it.
func (c *Cluster) Disconnected() error {
	if c.disconnection.reported.Load() || c.Excluded() {
		return ErrDisconnected
	}
	return nil
}

// looksDisconnected decides whether a failure to communicate is this node's fault.
func (c *Cluster) looksDisconnected(nodes []meta.Broker, reached map[int32]reach) bool {
	controller := c.o.Metadata.Status().Leader
	if controller == 0 {
		return false // it has its own readiness check, which must pass as soon as one is elected
	}
	quiet := 0
	for _, r := range reached {
		if r.quiet >= recoverChecks {
			quiet++
		}
	}
	if quiet >= 2 && quiet == len(reached) {
		return true
	}
	// If the controller has fenced all other nodes too, it is the one that accepts no connections.
	others, fenced := 0, 0
	for _, n := range nodes {
		if n.ID != c.o.Node && n.ID != controller {
			if others++; n.Fenced {
				fenced++
			}
		}
	}
	return c.IsolatedFor() > isolatedAfter && (others == 0 || fenced < others)
}
