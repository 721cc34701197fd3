package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/retry"
)

// register registers this process with the cluster. The command updates every partition that
// the node led, so it may have to be proposed several times.
func (b *Broker) register(ctx context.Context) error {
	for {
		var res meta.Result
		err := b.publishListeners(ctx)
		if err == nil {
			err = b.publishRack(ctx) // first, so that no replica is placed on the node without its rack
		}
		if err == nil {
			res, err = b.propose(ctx, &meta.RegisterBroker{
				ID: b.o.Node, Incarnation: b.o.Incarnation, Directory: b.o.Directory,
				HTTP: b.o.HTTP, Kafka: b.o.Kafka, Peer: b.o.Peer,
			})
		}
		if (errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown)) && retry.Sleep(ctx, proposalRetryDelay) {
			continue // no quorum or no response; a retry is harmless
		}
		if err != nil {
			return fmt.Errorf("register broker: %w", err)
		}
		b.epoch.Store(uint64(res.Value))
		if !res.More {
			// Wait until the image has the partitions' new epochs. This process must not append in the old ones.
			return b.meta.Await(ctx, res.Index)
		}
	}
}

// Epoch returns this process's broker epoch, or 0 before it has registered.
func (b *Broker) Epoch() uint64 { return b.epoch.Load() }

// registerPause is the minimum time between two registrations. It slows down two live
// processes with the same node id, which would keep replacing each other.
const registerPause = time.Second

// registrationLoop registers this process again whenever another one has replaced it, until
// Drain. The other process must have exited with its registration in flight, because this one
// holds the data directory and the membership in the metadata group. Without a new
// registration, the controller would ignore this process's heartbeats forever.
func (b *Broker) registrationLoop() {
	for {
		select {
		case <-b.replaced:
		case <-b.drained.Done():
			return
		}
		var n meta.Broker
		known := false
		b.meta.View(func(img *meta.Image) { n, known = img.Broker(b.o.Node) })
		if !known || n.Incarnation == b.o.Incarnation {
			continue
		}
		b.o.Logger.Warn("registering anew: the registration of another process of this node came later",
			"broker_epoch", b.Epoch(), "later_epoch", n.Epoch)
		err := b.register(b.drained)
		if b.drained.Err() != nil {
			return
		}
		if err != nil {
			b.o.Logger.Error("registering anew failed; it is tried again", "error", err)
			b.checkRegistration()
		}
		retry.Sleep(b.drained, registerPause)
	}
}

// checkRegistration wakes registrationLoop without blocking.
func (b *Broker) checkRegistration() { signal(b.replaced) }
