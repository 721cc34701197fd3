package controller

import (
	"fmt"

	"github.com/chroniklog/chronik/raft/meta"
)

const (
	// A node is slow if its latency reaches one of these, and slowFactor times that of a majority of the cluster.
	// It has recovered below half of that.
	slowDiskMs    = 100
	slowNetworkMs = 200
	slowFactor    = 5
	// busyRate is the write rate, in bytes per second, from which load may explain a node's latency.
	busyRate = 8 << 20
	// maxFailures limits a probation to 64 times Rules.ProbationMs.
	maxFailures = 7
)

// watch is the part of a broker's health that is not in the metadata. A new controller starts its period again.
type watch struct {
	recorded meta.BrokerHealth // as last seen in the image
	since    int64             // from when it has been live and fast, with that record
	// fencing is the epoch of the process that this controller wants fenced, and failed that of one that it has
	// fenced and not counted yet. A node that shuts down fences itself, which sets neither.
	fencing, failed uint64
}

// nextHealth returns the command that records a change of a broker's health, or nil.
func (c *Core) nextHealth(now int64, img *meta.Image, brokers []meta.Broker) meta.Command {
	for i := range brokers {
		b := &brokers[i]
		w, h := c.watchOf(now, b.ID), img.BrokerHealth(b.ID)
		if h != w.recorded || !b.Live() {
			w.recorded, w.since = h, now
		}
		var next meta.BrokerHealth
		if c.assesses(img) {
			next = c.assess(now, b, brokers, w)
		}
		w.failed = 0
		if next != h {
			return meta.SetHealth(b.ID, next)
		}
	}
	return nil
}

func (c *Core) assesses(img *meta.Image) bool {
	return c.rules.ProbationMs > 0 && img.Version() >= meta.HealthVersion
}

func (c *Core) watchOf(now int64, id meta.NodeID) *watch {
	if c.watches[id] == nil {
		c.watches[id] = &watch{since: now}
	}
	return c.watches[id]
}

// assess returns the health that a broker should have.
func (c *Core) assess(now int64, b *meta.Broker, brokers []meta.Broker, w *watch) meta.BrokerHealth {
	h := w.recorded
	if h.State.Slow() {
		if !c.recovered(b, h.State, brokers) {
			w.since = now
		}
		if now-w.since < c.rules.CareMs {
			return h
		}
		return c.probation(h.Failures, h.Epoch, "it was slow")
	}
	failures := min(h.Failures+1, maxFailures)
	switch state, reason := c.slowness(b, brokers); {
	case state.Slow():
		return meta.BrokerHealth{State: state, Failures: failures, Epoch: b.Epoch, Reason: reason}
	case w.failed != 0 && failures == 1:
		return meta.BrokerHealth{Failures: failures}
	case w.failed != 0:
		return c.probation(failures, w.failed, "it failed repeatedly")
	case h.State == meta.Probation && now-w.since >= c.probationMs(h.Failures):
		return meta.BrokerHealth{Failures: h.Failures}
	case h.State == meta.Healthy && h.Failures > 0 && now-w.since >= c.rules.ForgetMs:
		return meta.BrokerHealth{Failures: h.Failures - 1}
	}
	return h
}

func (c *Core) probationMs(failures int32) int64 { return c.rules.ProbationMs << max(failures-1, 0) }

func (c *Core) probation(failures int32, epoch uint64, cause string) meta.BrokerHealth {
	reason := fmt.Sprintf("%s, and must stay healthy for %d s (recent failures: %d)", cause, c.probationMs(failures)/1000, failures)
	return meta.BrokerHealth{State: meta.Probation, Failures: failures, Epoch: epoch, Reason: reason}
}

// speed returns the last report of a live broker's process.
func (c *Core) speed(b *meta.Broker) Speed {
	if s := c.seen[b.ID]; b.Live() && s.epoch == b.Epoch {
		return s.speed
	}
	return Speed{}
}

// slowness compares a broker's low latency with the high latency of its peers, so that nodes which slow down or
// recover at about the same time never differ. It takes a majority, so the fast nodes always outnumber the slow ones.
func (c *Core) slowness(b *meta.Broker, brokers []meta.Broker) (state meta.HealthState, reason string) {
	own := c.speed(b)
	var disks, networks int
	var peerDiskMs int64
	for i := range brokers {
		peer := c.speed(&brokers[i])
		busier := own.WriteRate >= busyRate && own.WriteRate > peer.WriteRate+peer.WriteRate/4
		if !peer.Measured || busier {
			continue
		}
		if own.Disk.LowMs >= max(slowDiskMs, slowFactor*peer.Disk.HighMs) {
			disks++
			peerDiskMs = max(peerDiskMs, peer.Disk.HighMs, 1)
		}
		if own.Network.LowMs >= max(slowNetworkMs, slowFactor*peer.Network.HighMs) {
			networks++
		}
	}
	switch {
	case disks > len(brokers)/2:
		return meta.SlowDisk, fmt.Sprintf("its syncs took %d ms, and those of most nodes at most %d ms", own.Disk.HighMs, peerDiskMs)
	case networks > len(brokers)/2:
		return meta.SlowNetwork, fmt.Sprintf("its round trips to other nodes took %d ms longer than usual", own.Network.HighMs)
	}
	return meta.Healthy, ""
}

// recovered reports whether a slow broker keeps up with a majority of the cluster, itself included. Only the
// probe that made it slow counts, so that its state never names a cause that is gone.
func (c *Core) recovered(b *meta.Broker, state meta.HealthState, brokers []meta.Broker) bool {
	var speeds []Speed
	for i := range brokers {
		if s := c.speed(&brokers[i]); s.Measured {
			speeds = append(speeds, s)
		}
	}
	own, matched := c.speed(b), 0
	for _, peer := range speeds {
		if len(speeds) == 2 { // both measure the same link
			peer.Network = Latency{}
		}
		if state == meta.SlowDisk && 2*own.Disk.HighMs < max(slowDiskMs, slowFactor*peer.Disk.HighMs) ||
			state == meta.SlowNetwork && 2*own.Network.HighMs < max(slowNetworkMs, slowFactor*peer.Network.HighMs) {
			matched++
		}
	}
	return own.Measured && matched > len(brokers)/2
}

// unfit reports whether a broker is evicted, or about to be. A slow controller hands over before it records that,
// because each of its commands takes several syncs.
func (c *Core) unfit(img *meta.Image, b *meta.Broker, brokers []meta.Broker) bool {
	state, _ := c.slowness(b, brokers)
	return c.assesses(img) && (state.Slow() || img.Evicted(b))
}
