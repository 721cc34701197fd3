package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node/systemd"
)

// Run starts a node, waits until ctx ends, and shuts it down within the
// configured time. It returns nil when everything ended in good order. Unless
// o.Fatal is set, an error that leaves the disk or the metadata in doubt exits
// the process with code 1 at once.
func Run(ctx context.Context, cfg config.Config, o Options) error {
	if o.Fatal == nil {
		o.Fatal = func(error) { os.Exit(1) } // fail has logged it
	}
	if o.Logger != nil && o.FS == nil {
		warnAboutFileSystem(o.Logger, cfg.DataDir)
	}
	n, err := Start(ctx, cfg, o)
	if err != nil {
		return err
	}
	if o.Ready != nil {
		o.Ready(n)
	}
	n.attend(ctx, systemd.FromEnv(os.Getenv))
	n.hold()
	n.linger(n.shutdownDelay(time.Now()))
	n.log.Info("shutting down", "timeout", cfg.ShutdownTimeout.String())
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), cfg.ShutdownTimeout)
	defer cancel()
	if err := n.Shutdown(end); err != nil {
		return err
	}
	n.log.Info("stopped")
	return nil
}

// attend waits for the end of ctx, and keeps the service manager informed if
// there is one.
func (n *Node) attend(ctx context.Context, manager systemd.Notifier) {
	note := func(err error) {
		if err != nil {
			n.log.Warn("the service manager was not told", "error", err)
		}
	}
	note(manager.Ready("HTTP on " + n.loggedURL()))
	manager.Watchdog(ctx, n.alive)
	<-ctx.Done()
	note(manager.Stopping())
}

// Shutdown ends the node in good order. When ctx ends first, connections are
// cut and what is left is abandoned: that loses nothing that was acknowledged.
func (n *Node) Shutdown(ctx context.Context) error {
	n.awaitEvicted(ctx)
	last := false // the cluster stops with this node
	n.forBackup(ctx, func(ctx context.Context) { last = n.objects.backup.BeginStop(ctx) })
	n.ready.Store(false)
	n.progress.close()
	n.history.close()
	n.lags.Close()
	stopEnding := n.endStalledWaits()
	for _, s := range n.services {
		if !last || s != service(n.objects.backup) {
			s.Close()
		}
	}
	var webhooks sync.WaitGroup // the next leaders keep their locks, so the handover need not wait for them
	webhooks.Go(func() { n.closePush(ctx) })
	if !last {
		n.handOver(ctx)
	}
	webhooks.Wait()
	n.broker.Drain()
	var errs []error
	note := func(what string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", what, err))
		}
	}
	n.groups.Close() // joins that wait are sent elsewhere
	note("kafka", n.kafka.shutdown(ctx))
	note("http", n.web.shutdown(ctx))
	if last {
		stopEnding() // uploads can take longer
		n.forBackup(ctx, n.objects.backup.EndStop)
		stopEnding = n.endStalledWaits()
		n.objects.backup.Close()
		n.handOver(ctx)
	}
	n.storeLocks(ctx)
	n.closeQueues()
	defer n.objects.close()
	defer n.objects.backup.CloseReader()
	n.txns.Close() // requests that were being carried out have ended
	n.flushAudit()
	n.auditor.close(ctx) // nobody is left to cause events, and the broker still takes them
	stopEnding()
	note("broker", n.broker.Close(ctx))
	note("peers", n.peers.leave())
	note("logs", n.store.Close(ctx))
	note("metadata", n.raft.Close())
	note("peer listener", n.peers.endpoint.Close())
	n.accounts.Load().close()
	note("secret file", n.secured.close())
	note("traces", n.tracing.Shutdown(ctx))
	if n.ops != nil {
		note("ops", n.ops.shutdown(ctx)) // last: probes and scrapes see the end
	}
	note("data directory", n.dir.close())
	return errors.Join(errs...)
}

// awaitEvicted keeps serving until evicted nodes can replace this one. It leaves a third of the timeout for the other steps.
func (n *Node) awaitEvicted(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ShutdownTimeout/3*2)
	defer cancel()
	if err := n.broker.PrepareLeave(ctx); err != nil {
		n.log.Warn("stopping before the evicted nodes are in sync: writes may be rejected", "error", err)
	}
}

// forBackup gives a step half of the remaining time.
func (n *Node) forBackup(ctx context.Context, step func(context.Context)) {
	left := n.cfg.ShutdownTimeout
	if deadline, ok := ctx.Deadline(); ok {
		left = min(left, time.Until(deadline))
	}
	ctx, cancel := context.WithTimeout(ctx, left/2)
	defer cancel()
	step(ctx)
}

func (n *Node) closeServices() {
	for _, s := range n.services {
		s.Close()
	}
}

// stallInterval is how long, at least, a request may wait for another node during the shutdown. It
// covers the fencing of a replica that has failed. At most, the wait is twice as long.
const stallInterval = 2 * time.Second

// endStalledWaits fails the writes, forwarded requests and metadata changes that wait for other
// nodes, until stop is called. Their clients get a response while the connection is still open.
// A request that is slow because of its client or this node's disk has the whole timeout.
func (n *Node) endStalledWaits() (stop func()) {
	var wg sync.WaitGroup
	stopped := make(chan struct{})
	wg.Go(func() {
		tick := time.NewTicker(max(min(stallInterval, n.cfg.ShutdownTimeout/5), time.Millisecond))
		defer tick.Stop()
		for writes := n.broker.StalledWrites(); ; {
			writes.End()
			n.peers.cluster.EndStalled()
			n.raft.EndStalled()
			select {
			case <-tick.C:
			case <-stopped:
				return
			}
		}
	})
	return func() {
		close(stopped)
		wg.Wait()
	}
}

// handOverTime bounds the wait for other nodes to take over.
const handOverTime = 3 * time.Second

// handOver gives leadership to other nodes before this one stops: partitions
// go to in-sync replicas, the metadata group to another voter. What fails here
// is what the cluster does by itself when this node is gone.
func (n *Node) handOver(ctx context.Context) {
	var others []server.NodeID
	n.raft.View(func(img *meta.Image) {
		for _, b := range img.Brokers() {
			if b.ID != n.cfg.NodeID && b.Live() {
				others = append(others, b.ID)
			}
		}
		slices.SortStableFunc(others, func(a, b server.NodeID) int { // the healthiest becomes the controller
			return int(img.BrokerHealth(a).State) - int(img.BrokerHealth(b).State)
		})
	})
	if len(others) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(handOverTime, n.cfg.ShutdownTimeout/2))
	defer cancel()
	n.peers.cluster.Rest()
	if err := n.broker.Leave(ctx); err != nil {
		n.log.Info("partitions were not handed over", "error", err)
	}
	status := n.raft.Status()
	if !status.Controller() {
		return
	}
	for _, id := range others {
		if slices.Contains(status.Voters, id) {
			if err := n.raft.TransferController(ctx, id); err != nil {
				n.log.Info("the controller was not handed over", "error", err)
			}
			return
		}
	}
}

// fail is told of what the node can't survive. Nothing is acknowledged from
// here on; Fatal ends the process.
func (n *Node) fail(err error) {
	if n.fatal.Swap(true) {
		return
	}
	n.log.Error("the node can't go on", "error", err)
	n.o.Fatal(err)
}

// Abort ends the node without good order: connections are cut, and what was
// not answered never will be. It is for failed starts and for tests.
func (n *Node) Abort(ctx context.Context) error {
	n.progress.close()
	n.history.close()
	n.lags.Close()
	gone, cancel := context.WithCancel(ctx)
	cancel()
	n.push.close(gone)
	n.closeServices()
	var errs []error
	for _, w := range []*webServer{n.web, n.ops} {
		if w != nil {
			errs = append(errs, w.close())
			w.local.close()
		}
	}
	if n.groups != nil {
		n.groups.Close()
	}
	if n.kafka != nil {
		errs = append(errs, n.kafka.close())
	}
	n.closeQueues()
	defer n.objects.close()
	defer n.objects.backup.CloseReader()
	if n.txns != nil {
		n.txns.Close()
	}
	n.auditor.close(gone)
	if n.broker != nil {
		errs = append(errs, n.broker.Close(ctx))
	}
	if n.peers != nil {
		errs = append(errs, n.peers.leave())
	}
	if n.store != nil {
		errs = append(errs, n.store.Close(ctx))
	}
	if n.raft != nil {
		errs = append(errs, n.raft.Close())
	}
	if n.peers != nil {
		errs = append(errs, n.peers.endpoint.Close())
	}
	n.accounts.Load().close()
	errs = append(errs, n.secured.close())
	if n.tracing != nil {
		errs = append(errs, n.tracing.Shutdown(ctx))
	}
	if n.dir != nil {
		errs = append(errs, n.dir.close())
	}
	return errors.Join(errs...)
}
