package controller

import (
	"maps"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
)

const (
	// meterWindow is the number of heartbeats that a Speed covers: four seconds.
	meterWindow = 16
	// maxDistanceMs is the longest round trip that distance explains.
	maxDistanceMs = 300
)

// Speed is what a node has measured over its last heartbeats. The node keeps the history, so that a new controller
// can decide immediately.
type Speed struct {
	Measured bool // false until the window is full, and from older releases
	Disk     Latency
	// Network is the delay beyond the usual round trip, on the median link. Of two links, the faster one counts.
	Network   Latency
	WriteRate int64 // bytes per second
}

// Latency is the range of a probe's durations, without the fastest and the slowest quarter of the window.
type Latency struct{ LowMs, HighMs int64 }

// Probe times an operation that is repeated, one at a time. Times are milliseconds of a monotonic clock.
type Probe struct {
	running        bool
	began          int64
	last, previous int64 // durations
	failed         bool  // the last operation
	completed      bool
	best           int64 // the shortest duration, if completed
}

// Begin starts an operation, or returns false if the previous one is still running.
func (p *Probe) Begin(now int64) bool {
	if p.running {
		return false
	}
	p.running, p.began = true, now
	return true
}

// End finishes the operation. One that failed says nothing about speed.
func (p *Probe) End(now int64, ok bool) {
	p.running, p.failed = false, !ok
	if !ok {
		p.last, p.previous = 0, 0
		return
	}
	p.last, p.previous = now-p.began, p.last
	if !p.completed || p.last < p.best {
		p.completed, p.best = true, p.last
	}
}

// LastMs returns the duration of the last operation.
func (p *Probe) LastMs() int64 { return p.last }

// read returns the present latency, and the latency that two consecutive operations have reached.
func (p *Probe) read(now int64) (present, repeated int64) {
	var age int64
	if p.running {
		age = now - p.began
	}
	return max(p.last, age), min(p.last, max(p.previous, age))
}

// Meter turns a node's probes into the Speed of its heartbeats. It is pure, and not safe for concurrent use.
type Meter struct {
	Disk  Probe
	links map[meta.NodeID]*Probe

	samples                    int
	at, written, disk, network [meterWindow]int64 // rings
}

// Link returns the probe of the round trips to a peer.
func (m *Meter) Link(peer meta.NodeID) *Probe {
	if m.links == nil {
		m.links = map[meta.NodeID]*Probe{}
	}
	if m.links[peer] == nil {
		m.links[peer] = new(Probe)
	}
	return m.links[peer]
}

// Sample is called once per heartbeat, with the total bytes that the node has written and the registered brokers.
func (m *Meter) Sample(now, written int64, brokers []meta.Broker) Speed {
	i := m.samples % meterWindow
	m.samples++
	disk, diskRepeated := m.Disk.read(now)
	network, networkRepeated := m.readLinks(now, brokers)
	m.at[i], m.written[i], m.disk[i], m.network[i] = now, written, disk, network
	if m.samples < meterWindow {
		return Speed{}
	}
	oldest := m.samples % meterWindow
	return Speed{
		Measured: true, Disk: quartiles(m.disk, diskRepeated), Network: quartiles(m.network, networkRepeated),
		WriteRate: (written - m.written[oldest]) * 1000 / max(now-m.at[oldest], 1),
	}
}

// readLinks is Probe.read for the median of the working links. It forgets removed brokers.
func (m *Meter) readLinks(now int64, brokers []meta.Broker) (present, repeated int64) {
	maps.DeleteFunc(m.links, func(id meta.NodeID, _ *Probe) bool {
		return !slices.ContainsFunc(brokers, func(b meta.Broker) bool { return b.ID == id })
	})
	var presents, repeats []int64
	for i := range brokers {
		if p := m.links[brokers[i].ID]; p != nil && !p.failed && !brokers[i].Fenced {
			present, repeated := p.read(now)
			distance := min(p.best, maxDistanceMs)
			presents, repeats = append(presents, max(present-distance, 0)), append(repeats, max(repeated-distance, 0))
		}
	}
	if len(presents) == 0 {
		return 0, 0
	}
	slices.Sort(presents)
	slices.Sort(repeats)
	median := (len(presents) - 1) / 2
	return presents[median], repeats[median]
}

// quartiles limits the low end to the repeated latency, because one long stall also fills the window.
func quartiles(window [meterWindow]int64, repeated int64) Latency {
	slices.Sort(window[:])
	return Latency{LowMs: min(window[meterWindow/4], repeated), HighMs: window[meterWindow*3/4-1]}
}
