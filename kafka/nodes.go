package kafka

import (
	"context"
	"net"
	"strconv"

	"github.com/chroniklog/chronik/server"
)

// endpoint is the address of a node's Kafka listener.
type endpoint struct {
	id     int32
	host   string
	port   int32
	rack   *string // nil if the node has no rack
	fenced bool
}

// endpoints returns the nodes' addresses for the listener on which the request arrived. It
// includes nodes that are down only if fenced is set.
func endpoints(ctx context.Context, info *server.ClusterInfo, fenced bool) []endpoint {
	via := server.ViaOf(ctx)
	list := make([]endpoint, 0, len(info.Nodes))
	for i := range info.Nodes {
		n := &info.Nodes[i]
		if !n.Alive && !fenced {
			continue
		}
		host, port, err := net.SplitHostPort(n.KafkaFor(via))
		if err != nil {
			continue // the node has no such listener
		}
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			continue
		}
		e := endpoint{id: n.ID, host: host, port: int32(number), fenced: !n.Alive}
		if n.Rack != "" {
			e.rack = &n.Rack
		}
		list = append(list, e)
	}
	return list
}

// clusterView is the cluster as it appears to a client of one listener.
type clusterView struct {
	server.ClusterInfo
	via server.Via
	// noListenerCode is the error code for a leader that has no address for this listener.
	noListenerCode int16
	call           *call
	// operations is set if the client has requested its authorized operations for each topic.
	operations bool
}

// viewCluster returns the cluster as it appears to the client that sent the request.
func (k *Listener) viewCluster(ctx context.Context, call *call, noListenerCode int16) *clusterView {
	return &clusterView{call: call, ClusterInfo: k.broker.Cluster(), via: server.ViaOf(ctx), noListenerCode: noListenerCode}
}

// leader returns the leader id to report, or -1 and an error code if the client cannot reach a leader.
func (s *clusterView) leader(id server.NodeID) (int32, int16) {
	if id == 0 {
		return -1, codeLeaderNotAvailable
	}
	if s.via.Name != "" {
		for i := range s.Nodes {
			if n := &s.Nodes[i]; n.ID == id && n.KafkaFor(s.via) == "" {
				return -1, s.noListenerCode
			}
		}
	}
	return id, codeNone
}

// controller returns the controller's node id, or -1 if there is no controller.
func controller(info *server.ClusterInfo) int32 {
	if info.Controller == 0 {
		return -1
	}
	return info.Controller
}

// offlineReplicas returns the replicas whose nodes are down.
func offlineReplicas(info *server.ClusterInfo, replicas []server.NodeID) (list []int32) {
	for _, id := range replicas {
		alive := false
		for i := range info.Nodes {
			if info.Nodes[i].ID == id {
				alive = info.Nodes[i].Alive
			}
		}
		if !alive {
			list = append(list, id)
		}
	}
	return list
}

// leader is a leader hint (KIP-951): the node id and leader epoch of a partition's current leader.
type leader struct {
	id, epoch int32
}

// leaderHints collects the nodes that a response names as leaders, so that it can include their addresses.
type leaderHints struct {
	ids []int32
}

// leaderFor returns the leader hint for a partition's error code. Its fields are -1 if the
// error is not about leadership or the leader is unknown.
func (k *Listener) leaderFor(topic string, p int32, code int16) leader {
	none := leader{id: -1, epoch: -1}
	if code != codeNotLeader && code != codeFencedLeaderEpoch {
		return none
	}
	info, err := k.broker.PartitionState(topic, p)
	if err != nil || info.Leader == 0 || k.ext.exclusion.Excluded() { // a client that gets a hint asks no other node
		return none
	}
	return leader{id: info.Leader, epoch: info.LeaderEpoch}
}

// add records the node of a leader hint, ignoring duplicates and empty hints.
func (h *leaderHints) add(l leader) {
	if l.id < 0 {
		return
	}
	for _, id := range h.ids {
		if id == l.id {
			return
		}
	}
	h.ids = append(h.ids, l.id)
}

// endpoints returns the addresses of the recorded nodes.
func (h *leaderHints) endpoints(ctx context.Context, b Broker) (list []endpoint) {
	if len(h.ids) == 0 {
		return nil
	}
	info := b.Cluster()
	for _, e := range endpoints(ctx, &info, true) {
		for _, id := range h.ids {
			if e.id == id {
				list = append(list, e)
			}
		}
	}
	return list
}
