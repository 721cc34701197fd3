package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
)

// register announces this process to the cluster. The command visits every
// partition that the node led, which may take several rounds.
func (b *Broker) register(ctx context.Context) error {
	for {
		var res meta.Result
		err := b.nameListeners(ctx)
		if err == nil {
			res, err = b.propose(ctx, &meta.RegisterBroker{
				ID: b.o.Node, Incarnation: b.o.Incarnation, Directory: b.o.Directory,
				HTTP: b.o.HTTP, Kafka: b.o.Kafka, Peer: b.o.Peer,
			})
		}
		if (errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown)) && sleepFor(ctx, proposalPause) {
			continue // no majority for now, or no answer: repeating it is harmless
		}
		if err != nil {
			return fmt.Errorf("register broker: %w", err)
		}
		b.epoch.Store(uint64(res.Value))
		if !res.More {
			// Only then the image has the partitions' new epochs: in the old
			// ones this process must not append.
			return b.meta.Await(ctx, res.Index)
		}
	}
}

// Epoch is this process's broker epoch, 0 before it registered.
func (b *Broker) Epoch() uint64 { return b.epoch.Load() }

// registerPause lies between two registrations of a process that runs: were
// there another one that lives, they would take turns.
const registerPause = time.Second

// staysRegistered registers this process anew, until Close, when another one
// has taken its place. That can only be one that has ended, whose registration
// was on its way for longer: the directory, and the member of the metadata
// group, are this one's. The controller would ignore the heartbeats of this
// process for ever.
func (b *Broker) staysRegistered() {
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
		sleepFor(b.drained, registerPause)
	}
}

// checkRegistration has staysRegistered look. It does not block.
func (b *Broker) checkRegistration() {
	select {
	case b.replaced <- struct{}{}:
	default:
	}
}
