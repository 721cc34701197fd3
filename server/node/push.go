package node

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync/atomic"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/push"
	"github.com/chroniklog/chronik/server/shard"
)

// pushDelivery is the node's part in delivering webhooks.
type pushDelivery struct {
	policy  *push.Policy
	service atomic.Pointer[push.Service] // other nodes may request its status before it starts
}

// openPush starts push delivery. The broker has started.
func (n *Node) openPush() (err error) {
	if n.push.policy, err = push.NewPolicy(n.cfg.PushAllow, n.clusterListeners, push.Network{}); err != nil {
		return err
	}
	n.push.service.Store(push.Start(push.Options{
		Queues: n.queues, Broker: n.broker, Security: n.Security(), Schemas: n.schemas, Policy: n.push.policy,
		Node: n.cfg.NodeID, Peers: peerMethod{n.peers.cluster, forward.MethodWebhookHistory},
		DescribeWithin: api.DescribeRecordWithin,
		Version:        n.o.Version, Now: n.o.Now, Logger: n.log.With("part", "push"), Tracer: n.tracing.Tracer(), Registry: n.registry,
	}))
	return nil
}

// close runs while the node still reaches the leaders of its partitions, so that it can acknowledge what was in flight.
func (p *pushDelivery) close(ctx context.Context) {
	if s := p.service.Load(); s != nil {
		s.Close(ctx)
	}
}

// closePush lets the webhooks in flight finish, within half of the shutdown timeout.
func (n *Node) closePush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ShutdownTimeout)
	defer cancel()
	n.push.close(ctx)
}

func (p *pushDelivery) status(name string) queue.PushStatus {
	if s := p.service.Load(); s != nil {
		return s.Status(name)
	}
	return queue.PushStatus{}
}

func (p *pushDelivery) serveHistory(ctx context.Context, request []byte) ([]byte, error) {
	if s := p.service.Load(); s != nil {
		return s.ServeHistory(ctx, request)
	}
	return nil, fmt.Errorf("%w: the node is still starting", shard.ErrUnavailable)
}

func (p *pushDelivery) eraseAttempts(ctx context.Context, id queue.ID, at queue.Partition, remove []int64) ([]int64, error) {
	if s := p.service.Load(); s != nil {
		return s.EraseAttempts(ctx, id, at, remove)
	}
	return nil, fmt.Errorf("%w: the node is still starting", shard.ErrUnavailable)
}

// boundListeners returns the addresses that this node has bound, or none while webhooks and mirrors are off.
func (n *Node) boundListeners() []string {
	if len(n.cfg.PushAllow)+len(n.cfg.MirrorAllow) == 0 {
		return nil
	}
	bound := []string{n.peers.endpoint.Addr().String()}
	entrances := slices.Concat(n.web.entrances, n.kafka.entrances)
	if n.ops != nil {
		entrances = append(entrances, n.ops.entrances...)
	}
	for _, e := range entrances {
		bound = append(bound, e.Addr().String())
	}
	return bound
}

// clusterListeners returns the addresses at which the cluster may be listening. A socket that is
// bound to all addresses of another machine is reachable at each host that its node advertises.
func (n *Node) clusterListeners() []string {
	all := n.boundListeners()
	for _, node := range n.broker.Cluster().Nodes {
		advertised := []string{node.HTTP, node.Kafka, node.Peer}
		advertised = slices.AppendSeq(advertised, maps.Values(node.Listeners.HTTP))
		advertised = slices.AppendSeq(advertised, maps.Values(node.Listeners.Kafka))
		all = slices.Concat(all, advertised, node.Listeners.Bound)
		for _, bound := range node.Listeners.Bound {
			if !everyAddress(bound) {
				continue
			}
			_, port, _ := net.SplitHostPort(bound)
			for _, address := range advertised {
				if host, _, err := net.SplitHostPort(address); err == nil {
					all = append(all, net.JoinHostPort(host, port))
				}
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
