package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/internal/broker/hosted"
)

// A leader that the cluster has replaced may still be reached by clients. It must not keep them waiting.
// Package cluster decides whether the node is excluded, and this file applies that to the partitions.

// exclusionInterval is how often the broker acts on the node's exclusion.
const exclusionInterval = 100 * time.Millisecond

var (
	errExcluded = errors.New("this node has lost contact with the cluster, and may no longer be the leader")
	// errExcludedLeader rejects an append that was not begun.
	errExcludedLeader = fmt.Errorf("%w: %w; retry at another node", ErrNoLeader, errExcluded)
)

// exclusions notifies the callers of AfterExcluded.
type exclusions struct {
	next   atomic.Pointer[context.Context] // is canceled when the next exclusion begins
	cancel context.CancelFunc
	active bool
}

func (x *exclusions) renew() {
	ctx, cancel := context.WithCancel(context.Background())
	x.next.Store(&ctx)
	x.cancel = cancel
}

// checkExclusion runs after each exclusionInterval.
func (b *Broker) checkExclusion() {
	excluded, was := b.nodes.Excluded(), b.exclusions.active
	b.exclusions.active = excluded
	if excluded {
		b.failUnconfirmedAppends()
	}
	switch {
	case excluded && !was:
		b.o.Logger.Warn("this node has lost contact with the cluster; it serves only partitions whose replicas it reaches",
			"fenced", b.nodes.KnownFenced())
		b.notifyExcluded()
	case was && !excluded:
		b.o.Logger.Info("this node has regained contact with the cluster")
	}
}

// notifyExcluded makes everything that waits at this node check whether it should move to another node.
func (b *Broker) notifyExcluded() {
	cancel := b.exclusions.cancel
	b.exclusions.renew()
	cancel()
	b.isolated.Wake()
	for _, e := range b.cache.All() {
		for _, part := range e.Partitions {
			if w := part.Watched(); w != nil {
				w.Notify()
			}
		}
	}
}

func (b *Broker) failUnconfirmedAppends() {
	for _, e := range b.cache.All() {
		for _, n := range e.Led {
			if rep := e.Partitions[n].Replica(); rep != nil && b.mayBeReplaced(e.Partitions[n]) {
				rep.FailAppends(errExcluded)
			}
		}
	}
}

// mayBeReplaced reports whether this node is excluded, and does not reach every replica that could have
// been elected in its place. It could then commit nothing, so it fails appends instead of holding them.
func (b *Broker) mayBeReplaced(part *hosted.PartitionEntry) bool {
	if !b.nodes.Excluded() {
		return false
	}
	s := part.State()
	lost := func(id NodeID) bool { return id != b.o.Node && !b.nodes.Reachable(id) }
	return b.nodes.KnownFenced() || s.Leader == b.o.Node && (slices.ContainsFunc(s.ISR, lost) || slices.ContainsFunc(s.Eligible, lost))
}

// Excluded reports whether the cluster may have continued without this node.
func (l *LedLogs) Excluded() bool { return l.b.nodes.Excluded() }

// AfterExcluded calls f in its own goroutine when the node next becomes Excluded, unless stop is called first.
func (l *LedLogs) AfterExcluded(f func()) (stop func() bool) {
	return context.AfterFunc(*l.b.exclusions.next.Load(), f)
}

// LeaderInDoubt reports whether this node is Excluded, and a partition may have a leader that it does not
// know. A replica that refuses connections is not running, so the last surviving node has no such doubt.
func (l *LedLogs) LeaderInDoubt(topic string, p int32) bool {
	b := l.b
	if !b.nodes.Excluded() {
		return false
	}
	_, part, err := b.cache.Partition(topic, p)
	if err != nil {
		return false
	}
	s := part.State()
	return b.nodes.KnownFenced() || s.Leader == 0 || slices.ContainsFunc(s.ISR, b.nodes.Silent)
}
