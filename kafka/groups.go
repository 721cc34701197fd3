package kafka

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

// Groups coordinates consumer groups. *coordinator.Coordinator implements it.
type Groups interface {
	Find(ctx context.Context, id string) (server.NodeID, error)
	// Home returns the partition of __consumer_offsets that stores a group's offsets.
	Home(ctx context.Context, id string) (int32, error)
	Join(ctx context.Context, id string, j group.Join) (group.Reply, error)
	Sync(ctx context.Context, id string, e group.Sync) (group.Reply, error)
	Heartbeat(ctx context.Context, id string, e group.Heartbeat) (group.Reply, error)
	Leave(ctx context.Context, id string, e group.Leave) (group.Reply, error)
	Commit(ctx context.Context, who coordinator.Committer, offsets map[group.TopicPartition]group.Commit) error
	CommitIn(ctx context.Context, who coordinator.Committer, in coordinator.InTransaction, offsets map[group.TopicPartition]group.Commit) error
	OffsetsFor(ctx context.Context, who coordinator.Committer) (map[group.TopicPartition]group.Commit, error)
	Undecided(ctx context.Context, id string) (map[group.TopicPartition]bool, error)
	ConsumerHeartbeat(ctx context.Context, id string, e group.ConsumerHeartbeat) (group.Reply, error)
	DeleteOffsets(ctx context.Context, id string, which []group.TopicPartition) ([]error, error)
	Delete(ctx context.Context, id string) error
	Describe(ctx context.Context, id string) (*group.Metadata, error)
	List(ctx context.Context) ([]*group.Metadata, error)
}

var _ Groups = (*coordinator.Coordinator)(nil)

func groupAPIs() []api {
	return []api{
		{key: 10, name: "FindCoordinator", min: 0, max: 6, handle: plain((*Listener).findCoordinator),
			permissions: permissions{auth.Group: auth.Describe, auth.TransactionalID: auth.Describe},
			note: "Share groups use the GROUP key type. The SHARE type, which only Kafka's own brokers use, " +
				"requires ClusterAction and returns the group's coordinator."},
		{key: 11, name: "JoinGroup", min: 0, max: 9, handle: handleJoinGroup,
			permissions: permissions{auth.Group: auth.Read}},
		{key: keyHeartbeat, name: "Heartbeat", min: 0, max: 4, handle: plain((*Listener).heartbeat),
			permissions: permissions{auth.Group: auth.Read}},
		{key: 13, name: "LeaveGroup", min: 0, max: 5, handle: plain((*Listener).leaveGroup),
			permissions: permissions{auth.Group: auth.Read}},
		{key: 14, name: "SyncGroup", min: 0, max: 5, handle: plain((*Listener).syncGroup),
			permissions: permissions{auth.Group: auth.Read}},
		{key: 8, name: "OffsetCommit", min: 2, max: 10, handle: plain((*Listener).offsetCommit),
			permissions: permissions{auth.Group: auth.Read, auth.Topic: auth.Read}},
		{key: 9, name: "OffsetFetch", min: 1, max: 10, handle: plain((*Listener).offsetFetch),
			permissions: permissions{auth.Group: auth.Describe, auth.Topic: auth.Describe}},
		{key: 15, name: "DescribeGroups", min: 0, max: 6, handle: plain((*Listener).describeGroups),
			permissions: permissions{auth.Group: auth.Describe}},
		{key: 16, name: "ListGroups", min: 0, max: 5, handle: plain((*Listener).listGroups),
			permissions: permissions{auth.Group: auth.Describe, auth.Cluster: auth.Describe}, policy: clusterOrResource},
		{key: 42, name: "DeleteGroups", min: 0, max: 3, handle: plain((*Listener).deleteGroups),
			permissions: permissions{auth.Group: auth.Delete}},
		{key: 47, name: "OffsetDelete", min: 0, max: 0, handle: plain((*Listener).offsetDelete),
			permissions: permissions{auth.Group: auth.Delete, auth.Topic: auth.Read}},
		{key: keyConsumerHeartbeat, name: "ConsumerGroupHeartbeat", min: 0, max: 1, handle: handleConsumerHeartbeat,
			permissions: permissions{auth.Group: auth.Read, auth.Topic: auth.Describe}},
		{key: 69, name: "ConsumerGroupDescribe", min: 0, max: 1, handle: plain((*Listener).describeConsumerGroups),
			permissions: permissions{auth.Group: auth.Describe, auth.Topic: auth.Describe}},
	}
}

// findTimeout limits a coordinator lookup, which may have to create the coordinator's topic.
const findTimeout = allocateTimeout

func (k *Listener) findCoordinator(ctx context.Context, call *call, req *kmsg.FindCoordinatorRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	call.frame.c.limitLookups(call.received)
	resp := kmsg.NewPtrFindCoordinatorResponse()
	if req.Version >= 4 {
		for _, key := range req.CoordinatorKeys {
			resp.Coordinators = append(resp.Coordinators, k.coordinatorOf(ctx, call, key, req.CoordinatorType))
		}
		return resp
	}
	c := k.coordinatorOf(ctx, call, req.CoordinatorKey, req.CoordinatorType)
	resp.ErrorCode, resp.ErrorMessage, resp.NodeID, resp.Host, resp.Port =
		c.ErrorCode, c.ErrorMessage, c.NodeID, c.Host, c.Port
	return resp
}

func (k *Listener) coordinatorOf(ctx context.Context, call *call, key string, kind int8,
) kmsg.FindCoordinatorResponseCoordinator {
	c := kmsg.NewFindCoordinatorResponseCoordinator()
	c.Key, c.NodeID, c.Port = key, -1, -1
	on := auth.Group
	if kind == 1 {
		on = auth.TransactionalID
	}
	var err error
	if kind == shareCoordinator && k.queues != nil {
		key, err = call.groupOfShareKey(key)
		kind = 0
	} else {
		err = call.authorize(on, key)
	}
	if err != nil {
		c.ErrorCode, c.ErrorMessage = requestCode(err), requestMessage(err)
		return c
	}
	find := k.groups.Find
	switch {
	case kind == 1 && k.transactions != nil:
		find = k.transactions.Find
	case kind != 0:
		c.ErrorCode = codeInvalidRequest
		c.ErrorMessage = kmsg.StringPtr("only group and transaction coordinators are supported")
		return c
	}
	node, err := find(ctx, key)
	if err != nil {
		c.ErrorCode, c.ErrorMessage = codeOf(err), message(err)
		return c
	}
	h := leaderHints{ids: []int32{node}}
	list := h.endpoints(ctx, k.broker)
	if len(list) == 0 {
		c.ErrorCode = codeCoordinatorNotAvailable
		return c
	}
	c.NodeID, c.Host, c.Port = list[0].id, list[0].host, list[0].port
	return c
}

// handleJoinGroup handles JoinGroup. It responds when the join phase of the rebalance is complete.
func handleJoinGroup(ctx context.Context, c *call, out *output) error {
	req := c.req.(*kmsg.JoinGroupRequest)
	j := group.Join{
		MemberID: req.MemberID, NewID: memberID(c.clientID), Instance: text(req.InstanceID),
		ClientID: c.clientID, Host: "/" + hostOf(c.frame.c.nc), ProtocolType: req.ProtocolType,
		Session:   time.Duration(req.SessionTimeoutMillis) * time.Millisecond,
		Rebalance: time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond,
		// Clients support MEMBER_ID_REQUIRED from version 4 (KIP-394).
		RequireKnown: req.Version >= 4,
		MaySkip:      req.Version >= 9,
	}
	if req.Version == 0 {
		j.Rebalance = j.Session
	}
	for _, p := range req.Protocols {
		j.Protocols = append(j.Protocols, group.Protocol{Name: p.Name, Metadata: p.Metadata})
	}
	var r group.Reply
	err := c.authorize(auth.Group, req.Group)
	if err == nil {
		r, err = c.frame.c.k.groups.Join(ctx, req.Group, j)
		if denied := c.authorize(auth.Group, req.Group); denied != nil { // ACLs may have changed during the wait
			r, err = group.Reply{}, denied
		}
	}
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Version, resp.ErrorCode, resp.MemberID = c.version, codeOf(err), r.MemberID
	if errors.Is(err, coordinator.ErrQueueName) {
		resp.ErrorCode = codeInconsistentProtocol // only JoinGroup uses this code for a group of another type
	}
	resp.Generation, resp.LeaderID = -1, r.Leader
	switch {
	case err == nil:
		resp.Generation, resp.ProtocolType, resp.Protocol = r.Generation, &r.ProtocolType, &r.Protocol
		resp.SkipAssignment = r.SkipAssignment
	case r.MemberID == "":
		resp.MemberID = req.MemberID
	}
	for i := range r.Members {
		m := kmsg.NewJoinGroupResponseMember()
		m.MemberID, m.ProtocolMetadata = r.Members[i].MemberID, r.Members[i].Metadata
		if r.Members[i].Instance != "" {
			m.InstanceID = &r.Members[i].Instance
		}
		resp.Members = append(resp.Members, m)
	}
	out.buf = resp.AppendTo(out.buf)
	return nil
}

// memberID generates the id of a new member as Kafka does, from the client id and a random UUID.
func memberID(clientID string) string { return clientID + "-" + uuid.NewString() }

func hostOf(nc net.Conn) string {
	host, _, err := net.SplitHostPort(nc.RemoteAddr().String())
	if err != nil {
		return nc.RemoteAddr().String()
	}
	return host
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// syncGroup handles SyncGroup. It responds once the assignment has been stored.
func (k *Listener) syncGroup(ctx context.Context, call *call, req *kmsg.SyncGroupRequest) kmsg.Response {
	e := group.Sync{
		MemberID: req.MemberID, Instance: text(req.InstanceID), Generation: req.Generation,
		ProtocolType: text(req.ProtocolType), Protocol: text(req.Protocol),
		Assignments: make(map[string][]byte, len(req.GroupAssignment)),
	}
	for i := range req.GroupAssignment {
		e.Assignments[req.GroupAssignment[i].MemberID] = req.GroupAssignment[i].MemberAssignment
	}
	var r group.Reply
	err := call.authorize(auth.Group, req.Group)
	if err == nil {
		r, err = k.groups.Sync(ctx, req.Group, e)
		if denied := call.authorize(auth.Group, req.Group); denied != nil { // ACLs may have changed during the wait
			err = denied
		}
	}
	resp := kmsg.NewPtrSyncGroupResponse()
	if resp.ErrorCode = codeOf(err); err == nil {
		resp.ProtocolType, resp.Protocol, resp.MemberAssignment = &r.ProtocolType, &r.Protocol, r.Assignment
	}
	return resp
}

func (k *Listener) heartbeat(ctx context.Context, call *call, req *kmsg.HeartbeatRequest) kmsg.Response {
	err := call.authorize(auth.Group, req.Group)
	if err == nil {
		_, err = k.groups.Heartbeat(ctx, req.Group, group.Heartbeat{
			MemberID: req.MemberID, Instance: text(req.InstanceID), Generation: req.Generation,
		})
	}
	resp := kmsg.NewPtrHeartbeatResponse()
	resp.ErrorCode = codeOf(err)
	return resp
}

// leaveGroup handles LeaveGroup. From version 3, a request lists several members, each with its own result.
func (k *Listener) leaveGroup(ctx context.Context, call *call, req *kmsg.LeaveGroupRequest) kmsg.Response {
	resp := kmsg.NewPtrLeaveGroupResponse()
	if err := call.authorize(auth.Group, req.Group); err != nil {
		resp.ErrorCode = codeOf(err)
		return resp
	}
	if req.Version < 3 {
		_, err := k.groups.Leave(ctx, req.Group, group.Leave{MemberID: req.MemberID})
		resp.ErrorCode = codeOf(err)
		return resp
	}
	for i := range req.Members {
		m := kmsg.NewLeaveGroupResponseMember()
		m.MemberID, m.InstanceID = req.Members[i].MemberID, req.Members[i].InstanceID
		_, err := k.groups.Leave(ctx, req.Group, group.Leave{MemberID: m.MemberID, Instance: text(m.InstanceID)})
		m.ErrorCode = codeOf(err)
		if coordinatorCode(m.ErrorCode) { // this error applies to the whole request
			resp.ErrorCode, resp.Members = m.ErrorCode, nil
			return resp
		}
		resp.Members = append(resp.Members, m)
	}
	return resp
}

// coordinatorCode reports whether code means that the coordinator is on another node or is not ready.
func coordinatorCode(code int16) bool {
	return code == codeNotCoordinator || code == codeCoordinatorLoading || code == codeCoordinatorNotAvailable
}
