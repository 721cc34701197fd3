package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/cluster"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/storage/vfs"
)

// peers is the node's side of the cluster: the listener of peer traffic, and
// what goes over it.
type peers struct {
	streams  streamPeers
	endpoint *wire.Endpoint
	cluster  *cluster.Cluster
	health   *health
	raft     *raft.Node
	cancel   context.CancelFunc
	wg       sync.WaitGroup
}

// bindPeers takes the peer address. Nothing is answered before the metadata
// log has opened, which needs the address itself.
func (n *Node) bindPeers() error {
	l, err := listen("peer", n.cfg.Peer)
	if err != nil {
		return err
	}
	o := wire.Options{Listener: l, Logger: n.log.With("part", "peer"), Dial: n.o.DialPeer}
	n.securePeers(&o)
	n.peers = &peers{endpoint: wire.New(o), cancel: func() {}}
	return nil
}

// peerAddr is the address that other nodes are told.
func (n *Node) peerAddr() string { return peerAdvertised(&n.cfg, n.peers.endpoint.Addr().String()) }

// peerAdvertised is advertised for the peer port. A node that listens on every address
// has in --peers the one by which all others begin.
func peerAdvertised(c *config.Config, bound string) string {
	if c.PeerAdvertise == "" && everyAddress(bound) {
		if founders, err := c.PeerAddresses(); err == nil && founders[c.NodeID] != "" {
			return founders[c.NodeID]
		}
	}
	return advertised(c.PeerAdvertise, bound)
}

// openRaft opens the metadata log over the peer listener.
func (n *Node) openRaft(ctx context.Context) error {
	static, err := n.cfg.PeerAddresses()
	if err != nil {
		return err
	}
	logger := n.log.With("part", "raft")
	transport := raft.NewWireTransport(n.peers.endpoint, logger)
	n.peers.endpoint.Serve()
	n.raft, err = raft.Open(ctx, raft.Options{
		Dir: path.Join(n.dir.path, raftDir), NodeID: n.cfg.NodeID, Logger: logger, Addr: n.peerAddr(),
		Peers: static, Join: n.cfg.Join, Rejoin: n.cfg.Rejoin, ClusterID: n.expected, Version: meta.CommandVersion(), Transport: transport,
		Now: n.o.Now, OnApply: n.applied, Fatal: n.fail, FS: n.o.MetadataFS, MemTable: n.o.Tuning.MemTable,
		CompactEvery: n.o.CompactEvery, CompactKeep: n.o.CompactKeep, Metrics: n.metrics.Raft(),
	})
	if err != nil {
		return fmt.Errorf("open metadata: %w", err)
	}
	n.metadata.Store(n.raft)
	return nil
}

// applied passes on what the metadata log changed.
func (n *Node) applied(index uint64, events []meta.Event) {
	if a := n.accounts.Load(); a != nil {
		a.Applied(index, events)
	}
	n.broker.Applied(index, events)
	if c := n.joined.Load(); c != nil {
		c.Applied(events)
	}
}

// The broker finds this by type assertion, so a missing method would otherwise still compile.
var _ nodes.Connectivity = (*cluster.Cluster)(nil)

// join connects the broker with its peers; they are served from now on.
func (n *Node) join() error {
	var err error
	if n.peers.health, err = openHealth(n.o.FS, path.Join(n.dir.path, probeName), n.fail, n.metrics.Probe); err != nil {
		return err
	}
	rules := controller.DefaultRules()
	if rf := int(n.cfg.DefaultReplicationFactor); rf > 0 {
		rules.ReplicationFactor = rf
	}
	if !n.cfg.EvictUnhealthyNodes {
		rules.ProbationMs = 0
	}
	if tune := n.o.Tuning.Controller; tune != nil {
		tune(&rules)
	}
	c := cluster.New(cluster.Options{
		Node: n.cfg.NodeID, Endpoint: n.peers.endpoint, Metadata: n.raft, Epoch: n.broker.Epoch, Rules: rules,
		Written: n.metrics.SyncedBytes, Controller: n.raft.LatestController, Clock: n.clock.Response,
		Healthy: n.peers.health.ok, Full: n.store.DiskFull, Transfer: n.raft.TransferController, Logger: n.log, Errors: forwardedErrors(),
		Staging: &n.staging, Leads: n.metrics.ControllerTerms.Inc, Fenced: func(cause string) { n.metrics.Fenced.WithLabelValues(cause).Inc() },
	})
	n.peers.cluster, n.peers.raft = c, n.raft
	n.peers.streams.peerMethod = peerMethod{c, forward.MethodDurableStreams}
	n.joined.Store(c)
	n.broker.Join(c)
	return nil
}

// forwardedErrors are all errors that travel between nodes.
func forwardedErrors() forward.Errors {
	all := server.ForwardedErrors()
	maps.Copy(all, coordinator.ForwardedErrors())
	maps.Copy(all, queue.ForwardedErrors())
	return all
}

// peerServices handle the calls that other nodes make with peerMethod.
func (n *Node) peerServices() forward.Services {
	return forward.Services{Groups: n.groups, ByMethod: map[peer.Method]forward.ServeFunc{
		forward.MethodTransactions:     n.txns.ServeTransactions,
		forward.MethodQueues:           n.queues.Serve,
		forward.MethodQueueState:       n.queues.ServeState,
		forward.MethodWebhookHistory:   n.push.serveHistory,
		forward.MethodStoreCheck:       n.objects.checker.Serve,
		forward.MethodContinuousBackup: n.objects.backup.Serve,
		forward.MethodRepair:           n.broker.ServeRepair,
		forward.MethodMirrors:          n.mirrors.Serve,
		forward.MethodDurableStreams:   n.peers.streams.serve,
	}}
}

// peerMethod implements route.Peers for one service.
type peerMethod struct {
	cluster *cluster.Cluster
	method  peer.Method
}

func (m peerMethod) Send(ctx context.Context, node server.NodeID, request []byte) ([]byte, error) {
	return m.cluster.Leader(node).Call(ctx, m.method, request)
}

// streamPeers implements api.StreamPeers.
type streamPeers struct {
	peerMethod
	handler atomic.Pointer[forward.ServeFunc] // nil until the API is served
}

// Send fails with server.ErrNoLeader if the request has not reached the node's API.
func (p *streamPeers) Send(ctx context.Context, node server.NodeID, request []byte) ([]byte, error) {
	response, err := p.peerMethod.Send(ctx, node, request)
	if errors.Is(err, forward.ErrUnreachable) && !errors.Is(err, peer.ErrLost) {
		err = fmt.Errorf("%w: %v", server.ErrNoLeader, err)
	}
	return response, err
}

func (p *streamPeers) Handle(serve func(context.Context, []byte) ([]byte, error)) {
	p.handler.Store((*forward.ServeFunc)(&serve))
}

func (p *streamPeers) serve(ctx context.Context, request []byte) ([]byte, error) {
	handler := p.handler.Load()
	if handler == nil {
		return nil, server.ErrNoLeader
	}
	return (*handler)(ctx, request)
}

// run beats, and serves peers, until leave ends the returned context.
func (p *peers) run(local cluster.Local, groups forward.Groups) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	p.cancel = cancel
	p.cluster.Serve(local, groups)
	p.wg.Go(func() { p.cluster.Run(ctx) })
	p.wg.Go(func() { p.probeDisk(ctx) })
	return ctx
}

// leave ends what run began; the metadata log goes on over the endpoint.
func (p *peers) leave() error {
	p.cancel()
	p.wg.Wait()
	if p.cluster != nil {
		p.cluster.Close()
	}
	if p.health == nil {
		return nil
	}
	return p.health.file.Close()
}

const (
	// probeName is the file whose syncs tell that the disk works.
	probeName = "probe"
	// probeEvery is how often it is synced.
	probeEvery = 500 * time.Millisecond
	// probeAge is how old the last success may be for a heartbeat to vouch
	// for the disk: a session of the controller's.
	probeAge = 1500 * time.Millisecond
)

// health syncs a small file again and again: a broker whose disk hangs must
// not be taken for alive because its network answers.
type health struct {
	file  vfs.File
	fatal func(error)
	took  prometheus.Observer
	began time.Time
	last  atomic.Int64 // of the last success, nanoseconds since began
}

func openHealth(files vfs.FS, name string, fatal func(error), took prometheus.Observer) (*health, error) {
	f, err := files.Open(name)
	if err != nil {
		f, err = files.Create(name)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	h := &health{file: f, fatal: fatal, took: took, began: time.Now()}
	if err := h.probe(); err != nil {
		return nil, errors.Join(fmt.Errorf("probe the disk: %w", err), f.Close())
	}
	return h, nil
}

func (h *health) probe() error {
	began := time.Now()
	// A full disk works, and tells so by itself.
	if _, err := h.file.WriteAt([]byte{byte(h.last.Load())}, 0); err != nil && !vfs.IsFull(err) {
		return err
	}
	if err := h.file.Sync(); err != nil {
		return err
	}
	h.took.Observe(time.Since(began).Seconds())
	h.last.Store(int64(time.Since(h.began)))
	return nil
}

func (h *health) ok() bool { return time.Since(h.began)-time.Duration(h.last.Load()) < probeAge }

// probeDisk syncs the probe file until ctx is done, so that the disk of an idle node is measured too.
func (p *peers) probeDisk(ctx context.Context) {
	t := time.NewTicker(probeEvery)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		took, err := p.cluster.TimeSync(p.health.probe)
		if err != nil {
			p.health.fatal(fmt.Errorf("sync %s: %w", probeName, err))
			return
		}
		p.raft.SetSyncTime(took)
	}
}
