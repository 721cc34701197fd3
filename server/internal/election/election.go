// Package election compares the logs of a partition's replicas to decide which one
// may lead. It is pure.
//
// The metadata records which replicas were complete when they last ran, but cannot
// detect that a node restarted with an older disk. So a replica that has not been in
// sync since its process started compares logs before it serves as the leader. Unless
// its disk is known to be current, it needs a second log that has all committed records,
// and no timeout replaces that.
package election

import "github.com/chroniklog/chronik/server/partition"

// Log describes one replica's log.
type Log struct {
	Start int64
	End   int64 // -1: the log is corrupt
	// Committed is a lower bound of the partition's high watermark. It is above End
	// if the replica knows that it is incomplete.
	Committed int64
	// LastEpoch is the leader epoch of the last batch, -1 if there is none.
	LastEpoch int32
	// Common is where the last epoch of the log that it is compared with, or the
	// highest one below that, ends in this log.
	Common partition.EpochEnd
}

// Ahead reports whether l is more recent than other: it has the higher epoch, or else
// is longer. A log without batches has no epoch, but may start anywhere.
func (l *Log) Ahead(other *Log) bool {
	if l.LastEpoch != other.LastEpoch && l.LastEpoch >= 0 && other.LastEpoch >= 0 {
		return l.LastEpoch > other.LastEpoch
	}
	return l.End > other.End
}

// Corrupt describes a log that can't be read.
func Corrupt() *Log { return &Log{End: -1, LastEpoch: -1} }

// Usable reports whether l describes a log that is not corrupt.
func (l *Log) Usable() bool { return l != nil && l.End >= 0 }

// continues reports whether l has all of other.
func (l *Log) continues(other *Log) bool {
	return other.LastEpoch < 0 || l.Common.Epoch == other.LastEpoch && l.Common.End >= other.End
}

// shared is the highest offset up to which l and other can be equal.
func (l *Log) shared(other *Log) int64 { return min(l.Common.End, other.End) }

// Peer is another replica of the partition.
type Peer struct {
	Node int32
	// Complete replicas are in the ISR or eligible.
	InSync, Complete bool
	// WasComplete at some time since this process started. It then has every record that
	// this process's disk could have lost.
	WasComplete bool
	// Responded without a Log, the node has an older release.
	Responded bool
	Log       *Log
}

// Comparison is what a restarted leader knows.
type Comparison struct {
	Own   Log
	Peers []Peer
	// MinISR logs, including Own, are compared however long that takes.
	MinISR int
	// Suspect: Own may be from an older disk, because its last process did not shut down
	// cleanly and no complete replica has confirmed it since.
	Suspect bool
	// Expired: the time to wait for responses that are not required is over.
	Expired bool
	// Challenged: a follower has shown a log that is ahead, after the leader began to
	// serve without it.
	Challenged bool
	// OnlyISR: the cluster's version can't yet hand over to a replica outside the ISR.
	OnlyISR bool
}

// Action is what a restarted leader does.
type Action int8

const (
	// Wait for more responses.
	Wait Action = iota
	// Lead: another complete replica, or every replica, has confirmed the log.
	Lead
	// LeadUnconfirmed: the log is not suspect, and the replicas that could confirm it are offline.
	LeadUnconfirmed
	// Resign from the leadership and the ISR.
	Resign
)

// Decide returns the leader's action, and for Resign its successor. Without one, the
// metadata elects another complete replica, as soon as there is a live one.
func (c *Comparison) Decide() (action Action, successor int32) {
	if p := c.best(func(p *Peer) bool { return p.Complete }); p != nil {
		return Resign, p.Node
	}
	confirmed := c.count(func(p *Peer) bool { return p.Responded && p.Complete }) > 0
	all := c.count(func(p *Peer) bool { return !p.Responded }) == 0
	switch {
	case all:
	case len(c.Required()) > 0:
		return Wait, 0
	case c.Expired:
	case !confirmed || c.Challenged || c.count(func(p *Peer) bool { return p.InSync && !p.Responded }) > 0:
		return Wait, 0
	}
	if c.Own.Committed > c.Own.End || c.best(func(p *Peer) bool { return p.Log.Committed > c.Own.End }) != nil {
		return Resign, c.fallback()
	}
	// A replica that is not complete may be ahead with records that were never
	// committed, and lack some that were. It is safe only if it continues this log.
	if p := c.best(func(p *Peer) bool { return p.Log.continues(&c.Own) }); p != nil && !c.OnlyISR {
		return Resign, p.Node
	}
	// A suspect log that parts from a later epoch may be a snapshot. The watermarks show which
	// version was committed. If both or neither were, only an operator can choose.
	if p := c.best(anyPeer); p != nil && c.Suspect && !confirmed && !p.Log.continues(&c.Own) {
		shared := p.Log.shared(&c.Own)
		switch ours, theirs := c.Own.Committed > shared, p.Log.Committed > shared; {
		case ours == theirs:
			return Resign, 0
		case theirs:
			return Resign, p.Node
		}
	}
	if confirmed || all {
		return Lead, 0
	}
	return LeadUnconfirmed, 0
}

// Required returns the replicas that the leader waits for without a time limit. The
// response of some of them may be enough.
func (c *Comparison) Required() []int32 {
	witness := func(p *Peer) bool { return p.Complete || p.WasComplete }
	if c.Suspect && c.count(func(p *Peer) bool { return p.Responded && witness(p) }) == 0 {
		if nodes := c.silent(witness); len(nodes) > 0 {
			return nodes
		}
		// As the only complete replica, it can be stale if any other one is ahead.
		return c.silent(anyPeer)
	}
	if c.count(func(p *Peer) bool { return p.Responded }) < c.MinISR-1 { // nothing could be committed anyway
		return c.silent(anyPeer)
	}
	return nil
}

func anyPeer(*Peer) bool { return true }

// silent lists the matching peers that have not responded.
func (c *Comparison) silent(match func(*Peer) bool) (nodes []int32) {
	for i := range c.Peers {
		if p := &c.Peers[i]; !p.Responded && match(p) {
			nodes = append(nodes, p.Node)
		}
	}
	return nodes
}

// Reference returns the most recent log among the complete peers, nil if none has described
// one. A follower that has caught up with it has every record committed before the comparison.
func (c *Comparison) Reference() (log *Log) {
	for _, p := range c.Peers {
		if p.Complete && p.Log != nil && (log == nil || p.Log.Ahead(log)) {
			log = p.Log
		}
	}
	return log
}

// fallback is the successor of a leader that certainly lacks committed records: none
// while a complete replica may still return, else the best of the others.
func (c *Comparison) fallback() int32 {
	if c.count(func(p *Peer) bool { return p.Complete && p.Log == nil }) > 0 {
		return 0
	}
	if p := c.best(func(p *Peer) bool { return p.Log.End >= max(c.Own.Committed, p.Log.Committed) }); p != nil {
		return p.Node
	}
	return 0
}

// best is the matching peer that is furthest ahead of the leader, nil if none is ahead.
func (c *Comparison) best(match func(*Peer) bool) (best *Peer) {
	log := &c.Own
	for i := range c.Peers {
		if p := &c.Peers[i]; p.Log != nil && p.Log.Ahead(log) && match(p) {
			best, log = p, p.Log
		}
	}
	return best
}

func (c *Comparison) count(match func(*Peer) bool) (n int) {
	for i := range c.Peers {
		if match(&c.Peers[i]) {
			n++
		}
	}
	return n
}

// Unclean picks the leader of an unclean election among the peers that responded: the
// highest epoch, then the longest log, then a complete replica, which has missed no trim,
// then the first. A log that an older release does not describe is preferred to an empty
// one only. It is 0 if none has a usable log.
func Unclean(peers []Peer) int32 {
	var best, unknown *Peer
	for i := range peers {
		switch p := &peers[i]; {
		case p.Log.Usable() && (best == nil || p.Log.Ahead(best.Log) || p.Complete && !best.Complete && !best.Log.Ahead(p.Log)):
			best = p
		case p.Log == nil && p.Responded && unknown == nil:
			unknown = p
		}
	}
	switch {
	case unknown != nil && (best == nil || best.Log.End == 0):
		return unknown.Node
	case best != nil:
		return best.Node
	}
	return 0
}
