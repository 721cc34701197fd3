package nodes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
)

// Register registers this process with the cluster. The command updates every partition that
// the node led, so it may have to be proposed several times.
func (ns *Set) Register(ctx context.Context) error {
	for {
		var res meta.Result
		err := ns.publishListeners(ctx)
		if err == nil {
			err = ns.publishRack(ctx) // first, so that no replica is placed on the node without its rack
		}
		if err == nil {
			res, err = ns.meta.Propose(ctx, &meta.RegisterBroker{
				ID: ns.o.Node, Incarnation: ns.o.Incarnation, Directory: ns.o.Directory,
				HTTP: ns.o.HTTP, Kafka: ns.o.Kafka, Peer: ns.o.Peer,
			})
		}
		if (errors.Is(err, domain.ErrUnavailable) || errors.Is(err, domain.ErrOutcomeUnknown)) && retry.Sleep(ctx, metalog.ProposalRetryDelay) {
			continue // no quorum or no response; a retry is harmless
		}
		if err != nil {
			return fmt.Errorf("register broker: %w", err)
		}
		ns.epoch.Store(uint64(res.Value))
		if !res.More {
			// Wait until the image has the partitions' new epochs. This process must not append in the old ones.
			return ns.meta.Await(ctx, res.Index)
		}
	}
}

// Epoch returns this process's broker epoch, or 0 before it has registered.
func (ns *Set) Epoch() uint64 { return ns.epoch.Load() }

// registerPause is the minimum time between two registrations. It slows down two live
// processes with the same node id, which would keep replacing each other.
const registerPause = time.Second

// KeepRegistered registers this process again whenever another one has replaced it, until the node shuts down. The
// other process must have exited with its registration in flight, because this one holds the data directory and the
// membership in the metadata group. Without a new registration, the controller would ignore this process's
// heartbeats forever.
func (ns *Set) KeepRegistered() {
	wake.Signal(ns.replaced) // it may have been replaced since Register
	for wake.Wait(ns.drained, ns.replaced) {
		var n meta.Broker
		known := false
		ns.meta.View(func(img *meta.Image) { n, known = img.Broker(ns.o.Node) })
		if !known || n.Incarnation == ns.o.Incarnation {
			continue
		}
		ns.o.Logger.Warn("registering anew: the registration of another process of this node came later",
			"broker_epoch", ns.Epoch(), "later_epoch", n.Epoch)
		err := ns.Register(ns.drained)
		if ns.drained.Err() != nil {
			return
		}
		if err != nil {
			ns.o.Logger.Error("registering anew failed; it is tried again", "error", err)
			wake.Signal(ns.replaced)
		}
		retry.Sleep(ns.drained, registerPause)
	}
}

// Applied receives the events of each applied entry of the metadata log. It does not block.
func (ns *Set) Applied(events []meta.Event) {
	ns.addresses.applied(events)
	for _, event := range events {
		if affectsRack(event) {
			wake.Signal(ns.rackDue)
		}
		switch e := event.(type) {
		case meta.BrokerChanged:
			if e.New.ID == ns.o.Node && e.New.Incarnation != ns.o.Incarnation {
				wake.Signal(ns.replaced)
			}
		case meta.ImageReplaced:
			wake.Signal(ns.replaced)
		}
	}
}

// RegistrationTimeout is how long a request waits for nodes that are still starting.
const RegistrationTimeout = 5 * time.Second

// AwaitRegistered waits up to RegistrationTimeout for the listed nodes that are in the
// metadata group but not registered. A node can be ready shortly before this node sees its
// registration.
func (ns *Set) AwaitRegistered(ctx context.Context, assignment ...[]domain.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, RegistrationTimeout)
	defer cancel()
	starting := func(id domain.NodeID) bool {
		return slices.Contains(ns.meta.MemberIDs(), id) && !slices.Contains(ns.meta.Registered(), id)
	}
	ids := slices.Concat(assignment...)
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		for starting(id) && ns.AwaitLeader(ctx) {
		}
	}
}
