package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/membership"
)

// maxMemberText limits the length of each string stored for a member: its id, client id, rack and topics.
const maxMemberText = 255

// shareMembers holds the members of the share groups that this node coordinates. No timer expires their sessions.
// Instead, each access removes expired members, even from groups that another node now coordinates.
type shareMembers struct {
	now    func() time.Time
	mu     sync.Mutex
	groups membership.Groups
}

func (s *shareMembers) check(h membership.Heartbeat) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.groups.Check(s.now(), h)
}

func (s *shareMembers) apply(h membership.Heartbeat, session time.Duration, topics []membership.Topic) (membership.Reply, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.groups.Apply(s.now(), h, session, topics)
}

func (s *shareMembers) describe(name string) (epoch int32, members []membership.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.groups.Describe(s.now(), name)
}

func (s *shareMembers) empty(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.groups.Empty(s.now(), name)
}

func (k *Listener) shareHeartbeat(ctx context.Context, call *call, req *kmsg.ShareGroupHeartbeatRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	resp := kmsg.NewPtrShareGroupHeartbeatResponse()
	err := call.authorize(auth.Group, req.GroupID)
	for i := 0; err == nil && i < len(req.SubscribedTopicNames); i++ {
		err = call.authorize(auth.Topic, req.SubscribedTopicNames[i])
	}
	if fault := shareHeartbeatFault(req); err == nil && fault != "" {
		resp.ErrorCode, resp.ErrorMessage = codeInvalidRequest, &fault
		return resp
	}
	var reply membership.Reply
	var interval time.Duration
	if err == nil {
		reply, interval, err = k.applyShareHeartbeat(ctx, call, req)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = shareGroupError(err)
		return resp
	}
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = &req.MemberID, reply.Epoch, int32(interval.Milliseconds())
	if reply.Assignment != nil {
		a := kmsg.NewShareGroupHeartbeatResponseAssignment()
		for _, share := range reply.Assignment {
			t := kmsg.NewShareGroupHeartbeatResponseAssignmentTopicPartition()
			t.TopicID, t.Partitions = share.Topic.ID, share.Partitions()
			a.TopicPartitions = append(a.TopicPartitions, t)
		}
		resp.Assignment = &a
	}
	return resp
}

// shareHeartbeatFault returns the reason why a heartbeat is invalid, or "" if it is valid.
func shareHeartbeatFault(req *kmsg.ShareGroupHeartbeatRequest) string {
	tooLong := func(s string) bool { return len(s) > maxMemberText }
	switch {
	case strings.TrimSpace(req.MemberID) == "":
		return "the member id is required"
	case strings.TrimSpace(req.GroupID) == "":
		return "the group id is empty"
	case req.RackID != nil && strings.TrimSpace(*req.RackID) == "":
		return "the rack is empty"
	case req.MemberEpoch < membership.LeaveEpoch:
		return fmt.Sprintf("invalid member epoch %d", req.MemberEpoch)
	case req.MemberEpoch == membership.JoinEpoch && len(req.SubscribedTopicNames) == 0:
		return "subscribed topic names are required when joining"
	case len(req.SubscribedTopicNames) > queue.MaxTopics:
		return fmt.Sprintf("a share group can read %d topics, not %d; use several groups", queue.MaxTopics, len(req.SubscribedTopicNames))
	case tooLong(req.MemberID), tooLong(text(req.RackID)), slices.ContainsFunc(req.SubscribedTopicNames, tooLong):
		return fmt.Sprintf("the member id, the rack or a topic name is longer than %d bytes", maxMemberText)
	}
	return ""
}

// applyShareHeartbeat executes a valid heartbeat, and returns the time until the next one.
func (k *Listener) applyShareHeartbeat(ctx context.Context, call *call, req *kmsg.ShareGroupHeartbeatRequest,
) (reply membership.Reply, interval time.Duration, err error) {
	h := membership.Heartbeat{
		Group: req.GroupID, Member: req.MemberID, Epoch: req.MemberEpoch, Topics: req.SubscribedTopicNames,
		Client: membership.Client{
			ID: fmt.Sprintf("%.*s", maxMemberText, call.clientID), Host: "/" + hostOf(call.frame.c.nc), Rack: text(req.RackID),
		},
	}
	q, err := k.coordinatedQueue(ctx, h.Group)
	// If the queue was deleted over HTTP, the next heartbeat of an existing member re-creates it.
	if errors.Is(err, queue.ErrUnknownQueue) && (h.Epoch == membership.JoinEpoch || !k.queues.members.empty(h.Group)) {
		err = nil
	}
	if err != nil {
		return reply, 0, err
	}
	if h.Epoch == membership.LeaveEpoch {
		reply, err = k.queues.members.apply(h, 0, nil)
		return reply, 0, err
	}
	names, err := k.queues.members.check(h)
	if err != nil {
		return reply, 0, err
	}
	topics := k.assignableTopics(call, names)
	if missing := call.missingTopics(q, topics); q == nil || len(missing) > 0 {
		if q, err = k.addTopics(ctx, call, h.Group, missing); err != nil {
			return reply, 0, err
		}
	}
	session, interval := shareTimes(&q.Settings)
	reply, err = k.queues.members.apply(h, session, topics)
	return reply, interval, err
}

// assignableTopics returns the topics that exist and that the client may describe.
func (k *Listener) assignableTopics(call *call, names []string) (list []membership.Topic) {
	for _, name := range names {
		if !call.canDescribe(name) {
			continue
		}
		if t, err := k.broker.Topic(name); err == nil {
			list = append(list, membership.Topic{Name: name, ID: t.ID, Partitions: t.Partitions})
		}
	}
	return list
}

// missingTopics returns the topics that must be added to queue q, which may be nil. It omits topics that the client may
// not read. As in Kafka, those are still assigned to the member, which gets an authorization error when it fetches.
func (c *call) missingTopics(q *queue.Queue, topics []membership.Topic) (names []string) {
	for _, t := range topics {
		present := q != nil && slices.Contains(q.Settings.Topics, t.Name)
		if !present && c.allowedQuietly(auth.Read, auth.Resource{Type: auth.Topic, Name: t.Name}) {
			names = append(names, t.Name)
		}
	}
	return names
}
