package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/peer"
)

const (
	// methodEcho measures a round trip on the heartbeat connection, where it never waits behind records.
	// Older releases reject it, which takes a round trip too.
	methodEcho peer.Method = 2
	echoEvery              = 500 * time.Millisecond
	// echoTimeout is when a link counts as broken instead of slow.
	echoTimeout = 5 * time.Second
)

// meter gives controller.Meter a lock and a clock.
type meter struct {
	began time.Time
	mu    sync.Mutex
	state controller.Meter
}

func (m *meter) with(f func(m *controller.Meter, now int64)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f(&m.state, time.Since(m.began).Milliseconds())
}

// TimeSync runs a probe of the disk, and includes its duration in the heartbeats. Calls must not overlap.
func (c *Cluster) TimeSync(probe func() error) (time.Duration, error) {
	c.meter.with(func(m *controller.Meter, now int64) { m.Disk.Begin(now) })
	err := probe()
	c.meter.with(func(m *controller.Meter, now int64) { m.Disk.End(now, err == nil) })
	return c.syncTime(), err
}

func (c *Cluster) syncTime() (d time.Duration) {
	c.meter.with(func(m *controller.Meter, _ int64) { d = time.Duration(m.Disk.LastMs()) * time.Millisecond })
	return d
}

func (c *Cluster) brokers() (all []meta.Broker) {
	c.o.Metadata.View(func(img *meta.Image) { all = img.Brokers() })
	return all
}

// speed takes the sample for one heartbeat.
func (c *Cluster) speed() (s controller.Speed) {
	written, brokers := c.o.Written(), c.brokers()
	c.meter.with(func(m *controller.Meter, now int64) { s = m.Sample(now, written, brokers) })
	return s
}

// timeLinks measures the round trips to the nodes that are not fenced, until ctx is done.
func (c *Cluster) timeLinks(ctx context.Context) {
	var echoes sync.WaitGroup
	defer echoes.Wait()
	retry.Every(ctx, echoEvery, func() {
		for _, b := range c.brokers() {
			if b.ID != c.o.Node && !b.Fenced {
				echoes.Go(func() { c.echo(ctx, b.ID) })
			}
		}
	})
}

func (c *Cluster) echo(ctx context.Context, node int32) {
	var probe *controller.Probe
	var begun bool
	c.meter.with(func(m *controller.Meter, now int64) {
		probe = m.Link(node)
		begun = probe.Begin(now)
	})
	if !begun {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, echoTimeout)
	defer cancel()
	response, err := c.caller(node, wire.ClassHeartbeat).Call(ctx, methodEcho, nil)
	c.noteFenced(response)
	var rejected *peer.Refusal
	c.meter.with(func(_ *controller.Meter, now int64) { probe.End(now, err == nil || errors.As(err, &rejected)) })
}

// speedFields lists the fields of a Speed in their order on the wire, where each has eight bytes.
func speedFields(s *controller.Speed) []*int64 {
	return []*int64{&s.Disk.LowMs, &s.Disk.HighMs, &s.Network.LowMs, &s.Network.HighMs, &s.WriteRate}
}

func appendSpeed(b []byte, s controller.Speed) []byte {
	b = append(b, bit(s.Measured))
	for _, field := range speedFields(&s) {
		b = binary.BigEndian.AppendUint64(b, uint64(*field))
	}
	return b
}

func decodeSpeed(b []byte) (s controller.Speed) {
	fields := speedFields(&s)
	if len(b) < 1+8*len(fields) || b[0] != 1 {
		return s
	}
	s.Measured = true
	for i, field := range fields {
		*field = int64(binary.BigEndian.Uint64(b[1+8*i:]))
	}
	return s
}
