package api

import (
	"context"
	"slices"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// clusterAdmin describes the cluster and changes the roles of its nodes.
type clusterAdmin interface {
	Cluster() server.ClusterInfo
	Node(id server.NodeID) (server.NodeInfo, error)
	Moving(ctx context.Context, leaving server.NodeID) (bytes int64, err error)
	Load(ctx context.Context) []server.NodeLoad
	DrainNode(ctx context.Context, id server.NodeID, replicas bool, throttle int64) (server.NodeInfo, error)
	EndDrain(ctx context.Context, id server.NodeID) (server.NodeInfo, error)
	RemoveNode(ctx context.Context, id server.NodeID) error
	MoveController(ctx context.Context, id server.NodeID) error
	ElectPreferred(ctx context.Context, topic string) (elected int, err error)
	ElectLeader(ctx context.Context, topic string, p int32) error
	ElectUnclean(ctx context.Context, topic string, p int32, leader server.NodeID) error
	ReassignThrottled(ctx context.Context, topic string, p int32, replicas []server.NodeID, throttle int64,
	) (server.PartitionInfo, error)
	CancelReassign(ctx context.Context, topic string, p int32) (server.PartitionInfo, error)
}

// DescribeNode implements GET /v1/cluster/nodes/{node}.
func (s *Server) DescribeNode(
	ctx context.Context, req gen.DescribeNodeRequestObject,
) (gen.DescribeNodeResponseObject, error) {
	n, err := s.broker.Node(req.Node)
	if err != nil {
		return nil, err
	}
	out := nodeJSON(ctx, n)
	out.ClockOffsetMs = s.clockOffset(n.ID)
	if n.Leaving > 0 {
		if left, err := s.broker.Moving(ctx, req.Node); err == nil { // otherwise the field is omitted
			out.BytesLeft = &left
		}
	}
	return gen.DescribeNode200JSONResponse(out), nil
}

// DrainNode implements POST /v1/cluster/nodes/{node}/drain.
func (s *Server) DrainNode(
	ctx context.Context, req gen.DrainNodeRequestObject,
) (gen.DrainNodeResponseObject, error) {
	body := deref(req.Body)
	throttle, err := parseThrottle(body.ThrottleBytesPerSecond)
	if err != nil {
		return nil, err
	}
	n, err := s.broker.DrainNode(ctx, req.Node, deref(body.Replicas), throttle)
	return gen.DrainNode202JSONResponse(nodeJSON(ctx, n)), err
}

// EndDrain implements DELETE /v1/cluster/nodes/{node}/drain.
func (s *Server) EndDrain(ctx context.Context, req gen.EndDrainRequestObject) (gen.EndDrainResponseObject, error) {
	n, err := s.broker.EndDrain(ctx, req.Node)
	return gen.EndDrain200JSONResponse(nodeJSON(ctx, n)), err
}

// RemoveNode implements DELETE /v1/cluster/nodes/{node}.
func (s *Server) RemoveNode(
	ctx context.Context, req gen.RemoveNodeRequestObject,
) (gen.RemoveNodeResponseObject, error) {
	return gen.RemoveNode204Response{}, s.broker.RemoveNode(ctx, req.Node)
}

// MoveController implements POST /v1/cluster/controller.
func (s *Server) MoveController(
	ctx context.Context, req gen.MoveControllerRequestObject,
) (gen.MoveControllerResponseObject, error) {
	if req.Body.Node < 1 {
		return nil, problem.InvalidField("node", "expected a node id of 1 or more, got %d", req.Body.Node)
	}
	if err := s.broker.MoveController(ctx, req.Body.Node); err != nil {
		return nil, err
	}
	info := s.broker.Cluster()
	return gen.MoveController200JSONResponse{Controller: info.Controller, Term: int64(info.RaftTerm)}, nil
}

// ReassignPartition implements PUT …/partitions/{partition}/replicas.
func (s *Server) ReassignPartition(
	ctx context.Context, req gen.ReassignPartitionRequestObject,
) (gen.ReassignPartitionResponseObject, error) {
	throttle, err := parseThrottle(req.Body.ThrottleBytesPerSecond)
	if err != nil {
		return nil, err
	}
	before, _ := s.broker.PartitionState(req.Topic, req.Partition) // ReassignThrottled reports an unknown partition
	info, err := s.broker.ReassignThrottled(ctx, req.Topic, req.Partition, req.Body.Replicas, throttle)
	out := partitionJSON(info)
	out.Warnings = optionalWarnings(s.reassignmentWarnings(req.Topic, before, req.Body.Replicas))
	return gen.ReassignPartition202JSONResponse(out), err
}

// CancelReassignment implements DELETE …/partitions/{partition}/replicas.
func (s *Server) CancelReassignment(
	ctx context.Context, req gen.CancelReassignmentRequestObject,
) (gen.CancelReassignmentResponseObject, error) {
	info, err := s.broker.CancelReassign(ctx, req.Topic, req.Partition)
	return gen.CancelReassignment200JSONResponse(partitionJSON(info)), err
}

// minThrottle is the minimum in openapi.yaml. A batch can have a megabyte, which takes 17 minutes at this rate.
const minThrottle = 1024

// parseThrottle validates a limit in bytes per second. It returns 0 if there is none.
func parseThrottle(given *int64) (int64, error) {
	if given == nil {
		return 0, nil
	}
	if *given < minThrottle {
		return 0, problem.InvalidField("throttle_bytes_per_second",
			"expected %d or more, got %d; omit it to move replicas without a throttle", minThrottle, *given)
	}
	return *given, nil
}

// nodeJSON describes a node, with its addresses for the listener that received the request.
func nodeJSON(ctx context.Context, n server.NodeInfo) gen.Node {
	via := server.ViaOf(ctx)
	kafka := server.Via{Name: via.Name, First: true} // the Kafka listeners may have other names
	out := gen.Node{
		Id: n.ID, Http: n.HTTPFor(via), Kafka: n.KafkaFor(kafka), Peer: n.Peer, Alive: n.Alive, Draining: &n.Draining, Voter: &n.Voter,
		Leaders: new(int32(n.Leaders)), Replicas: new(int32(n.Replicas)), Reassigning: new(int32(n.Leaving)), Rack: optional(n.Rack),
		Health: optional(n.Health), HealthReason: optional(n.HealthReason),
	}
	if !n.Alive {
		out.DownSince = optionalTime(n.DownSince)
	}
	return out
}

func (s *Server) clockOffset(node server.NodeID) *int64 {
	if offset, known := s.clockOffsets()[node]; known {
		return new(offset.Milliseconds())
	}
	return nil
}

// DescribeCluster implements GET /v1/cluster.
func (s *Server) DescribeCluster(
	ctx context.Context, _ gen.DescribeClusterRequestObject,
) (gen.DescribeClusterResponseObject, error) {
	info := s.broker.Cluster()
	s.countVisible(identityOf(ctx), &info)
	nodes := make([]gen.Node, len(info.Nodes))
	for i, n := range info.Nodes {
		nodes[i] = nodeJSON(ctx, n)
		nodes[i].ClockOffsetMs = s.clockOffset(n.ID)
	}
	out := gen.DescribeCluster200JSONResponse{
		ClusterId: info.ClusterID, NodeId: info.NodeID, Controller: info.Controller,
		AsOf: optionalTime(info.AsOf), Version: &s.version, TraceUrl: s.traceURL, MaxFormatVersion: new(int(meta.CommandVersion())),
		Nodes: nodes, Topics: new(int32(info.Topics)), Partitions: new(int32(info.Partitions)),
		OfflinePartitions:         int32(info.OfflinePartitions),
		UnderReplicatedPartitions: int32(info.UnderReplicatedPartitions),
		Raft: gen.Raft{
			Term: int64(info.RaftTerm), Commit: int64(info.RaftCommit), Applied: int64(info.RaftApplied),
			LastIndex: int64(info.RaftLastIndex), Voters: nonNil(info.RaftVoters), Learners: nonNil(info.RaftLearners),
		},
		Limits: s.limits.json(),
	}
	if info.ReadOnly != "" {
		out.ReadOnly = &info.ReadOnly
	}
	s.addRacks(&out)
	s.addIntegrity(identityOf(ctx), &out)
	return out, nil
}

// json describes the limits to clients.
func (l Limits) json() gen.Limits {
	return gen.Limits{
		RecordBytes: l.MaxRecordBytes, BatchBytes: l.MaxBatchBytes, BatchRecords: int32(l.MaxBatchRecords),
		ControlBytes: l.MaxControlBytes, InFlightBytes: l.MaxInFlightBytes,
		ReadRecords: int32(l.MaxReadRecords), ReadBytes: l.MaxReadBytes, WaitSeconds: l.MaxWait.Seconds(),
		RecordHeaders: int32(l.MaxHeaders), RecordHeaderBytes: int32(l.MaxHeaderBytes),
		KeyBytes: int32(l.MaxKeyBytes), Page: int32(l.MaxPage),
		HeartbeatSeconds: l.Heartbeat.Seconds(), AppendTimeoutSeconds: l.AppendTimeout.Seconds(),
	}
}

// countVisible limits the topic, partition and replica counts to the topics that the
// caller may describe. Describe on the cluster shows the totals, as the metrics do.
// The health counts stay cluster-wide: an alert on them must not go silent.
func (s *Server) countVisible(who *auth.Identity, info *server.ClusterInfo) {
	if s.authz.May(who, auth.Describe, auth.TheCluster()) {
		return
	}
	info.Topics, info.Partitions, info.Nodes = 0, 0, slices.Clone(info.Nodes)
	nodes := make(map[server.NodeID]*server.NodeInfo, len(info.Nodes))
	for i := range info.Nodes {
		n := &info.Nodes[i]
		n.Leaders, n.Replicas, n.Leaving = 0, 0, 0
		nodes[n.ID] = n
	}
	for after := ""; ; {
		page, next, _ := s.visibleTopics(who, "").page(after, s.limits.MaxPage) // listing topics cannot fail
		for _, t := range page {
			after = t.Name
			info.Topics++
			info.Partitions += int(t.Partitions)
			s.countReplicas(t, nodes)
		}
		if next == nil {
			return
		}
	}
}

// countReplicas adds a topic's partitions to the counts of their nodes.
func (s *Server) countReplicas(t server.Topic, nodes map[server.NodeID]*server.NodeInfo) {
	for p := range t.Partitions {
		state, err := s.broker.PartitionState(t.Name, p)
		if err != nil {
			return // deleted since it was listed
		}
		for _, id := range state.Replicas {
			n := nodes[id]
			if n == nil {
				continue
			}
			n.Replicas++
			if id == state.Leader {
				n.Leaders++
			}
			if len(state.Target) > 0 && !slices.Contains(state.Target, id) {
				n.Leaving++
			}
		}
	}
}
