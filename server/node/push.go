package node

import (
	"maps"
	"net"
	"slices"

	"github.com/chroniklog/chronik/server/queue/push"
)

// pushDelivery is the node's part in delivering webhooks.
type pushDelivery struct {
	policy *push.Policy
}

// openPush starts push delivery. The broker has started.
func (n *Node) openPush() (err error) {
	n.push.policy, err = push.NewPolicy(n.cfg.PushAllow, n.clusterListeners, n.o.PushNetwork)
	return err
}

// PushPolicy returns the policy of --push-allow.
func (n *Node) PushPolicy() *push.Policy { return n.push.policy }

// clusterListeners returns the addresses at which the cluster may be listening. Other nodes publish
// only what they advertise, so each of their hosts is combined with each of their ports, and with
// the ports that this node has bound.
func (n *Node) clusterListeners() []string {
	bound := []string{n.peers.endpoint.Addr().String()}
	entrances := slices.Concat(n.web.entrances, n.kafka.entrances)
	if n.ops != nil {
		entrances = append(entrances, n.ops.entrances...)
	}
	for _, e := range entrances {
		bound = append(bound, e.Addr().String())
	}
	all := slices.Clone(bound)
	for _, node := range n.broker.Cluster().Nodes {
		advertised := []string{node.HTTP, node.Kafka, node.Peer}
		advertised = slices.AppendSeq(advertised, maps.Values(node.Listeners.HTTP))
		advertised = slices.AppendSeq(advertised, maps.Values(node.Listeners.Kafka))
		for _, withHost := range advertised {
			for _, withPort := range slices.Concat(advertised, bound) {
				host, _, _ := net.SplitHostPort(withHost)
				if _, port, _ := net.SplitHostPort(withPort); host != "" {
					all = append(all, net.JoinHostPort(host, port))
				}
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
