package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/group"
)

// handleConsumerHeartbeat handles ConsumerGroupHeartbeat (KIP-848). It responds once the group's state is stored.
func handleConsumerHeartbeat(ctx context.Context, c *call, out *output) error {
	req := c.req.(*kmsg.ConsumerGroupHeartbeatRequest)
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.Version = c.version
	var r group.Reply
	err := c.authorizeSubscription(req)
	if fault := consumerHeartbeatFault(req); err == nil && fault != "" {
		resp.ErrorCode, resp.ErrorMessage = codeInvalidRequest, &fault
		out.buf = resp.AppendTo(out.buf)
		return nil
	}
	if err == nil {
		e := consumerHeartbeat(req)
		e.View = c.view()
		e.ClientID, e.Host = c.clientID, "/"+hostOf(c.frame.c.nc)
		r, err = c.frame.c.k.groups.ConsumerHeartbeat(ctx, req.Group, e)
	}
	if resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err); err == nil {
		resp.MemberID, resp.MemberEpoch = &r.MemberID, r.Generation
		resp.HeartbeatIntervalMillis = int32(r.Beat.Every.Milliseconds())
		if r.Beat.Told {
			a := kmsg.NewConsumerGroupHeartbeatResponseAssignment()
			eachTopicID(r.Beat.Assigned, func(id [16]byte, partitions []int32) {
				if topic, err := c.frame.c.k.broker.TopicByID(id); err == nil && !c.canDescribe(topic.Name) {
					return // the member has lost access, and the topic is being reassigned
				}
				t := kmsg.NewConsumerGroupHeartbeatResponseAssignmentTopic()
				t.TopicID, t.Partitions = id, partitions
				a.Topics = append(a.Topics, t)
			})
			resp.Assignment = &a
		}
	}
	out.buf = resp.AppendTo(out.buf)
	return nil
}

// view returns a filter that accepts the topics that the client may describe. The filter reflects later ACL changes.
func (c *call) view() group.View {
	p := c.frame.c.client
	if p == nil {
		return group.View{}
	}
	state, err := p.current()
	if err != nil {
		return group.View{Sees: func(string) bool { return false }} // the connection is about to close
	}
	who := state.who
	return group.View{
		Of:      strings.Join(append([]string{who.Principal, who.Token, who.Host.String()}, who.Roles...), "\x00"),
		Version: state.version,
		Sees: func(topic string) bool {
			// A revoked user keeps its last known roles here. Its member thus stays assigned until its session expires.
			if by := p.security.Current(who); by != nil {
				who = by
			}
			return p.security.Allowed(who, auth.Describe, auth.Resource{Type: auth.Topic, Name: topic})
		},
	}
}

// authorizeSubscription checks that the client may join the group and describe each topic that it names.
func (c *call) authorizeSubscription(req *kmsg.ConsumerGroupHeartbeatRequest) error {
	err := c.authorize(auth.Group, req.Group)
	for i := 0; err == nil && i < len(req.SubscribedTopicNames); i++ {
		err = c.authorize(auth.Topic, req.SubscribedTopicNames[i])
	}
	return err
}

// clientMemberIDs is the first version of ConsumerGroupHeartbeat in which clients generate member ids (KIP-1082).
const clientMemberIDs = 1

// consumerHeartbeatFault returns the reason why a heartbeat is invalid, or "" if it is valid.
func consumerHeartbeatFault(req *kmsg.ConsumerGroupHeartbeatRequest) string {
	empty := func(s *string) bool { return s != nil && *s == "" }
	joining := req.MemberEpoch == 0
	switch {
	case req.MemberID == "" && (req.Version >= clientMemberIDs || req.MemberEpoch > 0 || req.MemberEpoch == -1):
		return "the member id is required"
	case req.Group == "":
		return "the group id is empty"
	case empty(req.InstanceID):
		return "the instance id is empty"
	case empty(req.RackID):
		return "the rack is empty"
	case req.MemberEpoch < group.LeaveStaticEpoch:
		return fmt.Sprintf("invalid member epoch %d", req.MemberEpoch)
	case req.MemberEpoch == group.LeaveStaticEpoch && req.InstanceID == nil:
		return "only a static member can leave temporarily: the instance id is required"
	case joining && req.RebalanceTimeoutMillis == -1:
		return "the rebalance timeout is required when joining"
	case joining && (req.Topics == nil || len(req.Topics) > 0):
		return "the owned partitions must be an empty list when joining"
	case joining && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		return "subscribed topic names or a regex are required when joining"
	}
	return ""
}

// consumerHeartbeat converts a request to the group coordinator's event.
func consumerHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) group.ConsumerHeartbeat {
	e := group.ConsumerHeartbeat{
		MemberID: req.MemberID, Epoch: req.MemberEpoch, Instance: text(req.InstanceID), Rack: text(req.RackID),
		Rebalance: time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond, Names: req.SubscribedTopicNames,
		Regex: req.SubscribedTopicRegex, Assignor: req.ServerAssignor, Said: req.Topics != nil,
	}
	if e.MemberID == "" {
		e.MemberID = uuid.NewString()
	}
	for i := range req.Topics {
		for _, p := range req.Topics[i].Partitions {
			e.Owned = append(e.Owned, group.PartitionID{Topic: req.Topics[i].TopicID, Partition: p})
		}
	}
	return e
}

// eachTopicID calls visit with the partitions of each topic in list, which must be sorted by topic.
func eachTopicID(list []group.PartitionID, visit func(id [16]byte, partitions []int32)) {
	for len(list) > 0 {
		n := slices.IndexFunc(list, func(p group.PartitionID) bool { return p.Topic != list[0].Topic })
		if n < 0 {
			n = len(list)
		}
		partitions := make([]int32, n)
		for i, p := range list[:n] {
			partitions[i] = p.Partition
		}
		visit(list[0].Topic, partitions)
		list = list[n:]
	}
}

// hiddenTopics is Kafka's error message for a group that reads topics that the client may not describe. The usual
// message of a permission error would reveal a topic's name.
const hiddenTopics = "The group has described topic(s) that the client is not authorized to describe."

func (k *Listener) describeConsumerGroups(ctx context.Context, call *call, req *kmsg.ConsumerGroupDescribeRequest) kmsg.Response {
	resp := kmsg.NewPtrConsumerGroupDescribeResponse()
	for _, id := range req.Groups {
		g := kmsg.NewConsumerGroupDescribeResponseGroup()
		g.Group = id
		var md *group.Metadata
		err := call.authorize(auth.Group, id)
		if err == nil {
			g.AuthorizedOperations = call.operations(req.IncludeAuthorizedOperations, auth.Resource{Type: auth.Group, Name: id})
			md, err = k.groups.Describe(ctx, id)
		}
		if err == nil && md.Consumer == nil {
			err = fmt.Errorf("%w: %q does not use the consumer protocol", group.ErrUnknownGroup, id)
		}
		if err == nil {
			if denied := k.authorizeMembers(call, md); denied != nil {
				g.ErrorCode, g.ErrorMessage = codeOf(denied), kmsg.StringPtr(hiddenTopics)
				resp.Groups = append(resp.Groups, g)
				continue
			}
		}
		if g.ErrorCode, g.ErrorMessage = codeOf(err), message(err); err == nil {
			g.State, g.Epoch, g.AssignmentEpoch = md.State.String(), md.Generation, md.Consumer.AssignmentEpoch
			g.AssignorName = md.Protocol
			for i := range md.Members {
				g.Members = append(g.Members, k.describeConsumerMember(&md.Members[i]))
			}
		}
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

// authorizeMembers checks that the client may describe every topic of a group's members.
func (k *Listener) authorizeMembers(call *call, md *group.Metadata) (err error) {
	if call.frame.c.client == nil {
		return nil
	}
	check := func(topic string) {
		if err == nil {
			err = call.authorize(auth.Topic, topic)
		}
	}
	for i := range md.Members {
		d := md.Members[i].Consumer
		for _, name := range d.Names {
			check(name)
		}
		for _, list := range [...][]group.PartitionID{d.Assigned, d.Target} {
			eachTopicID(list, func(id [16]byte, _ []int32) {
				if err != nil {
					return
				}
				if topic, unknown := k.broker.TopicByID(id); unknown == nil {
					check(topic.Name)
				}
			})
		}
	}
	return err
}

// The values of MemberType: the protocol that a member uses.
const (
	classicMember  int8 = 0
	consumerMember int8 = 1
)

func (k *Listener) describeConsumerMember(from *group.Member) kmsg.ConsumerGroupDescribeResponseGroupMember {
	m := kmsg.NewConsumerGroupDescribeResponseGroupMember()
	m.MemberID, m.ClientID, m.ClientHost, m.MemberType = from.ID, from.ClientID, from.Host, consumerMember
	if from.Instance != "" {
		m.InstanceID = &from.Instance
	}
	d := from.Consumer
	if d.Classic {
		m.MemberType = classicMember
	}
	if d.Rack != "" {
		m.RackID = &d.Rack
	}
	m.MemberEpoch, m.SubscribedTopics, m.SubscribedTopicRegex = d.Epoch, d.Names, &d.Regex
	m.Assignment, m.TargetAssignment = k.assignment(d.Assigned), k.assignment(d.Target)
	return m
}

// assignment groups partitions by topic and adds the topic names. It omits deleted topics.
func (k *Listener) assignment(list []group.PartitionID) kmsg.Assignment {
	a := kmsg.NewAssignment()
	eachTopicID(list, func(id [16]byte, partitions []int32) {
		topic, err := k.broker.TopicByID(id)
		if err != nil {
			return
		}
		t := kmsg.NewAssignmentTopicPartition()
		t.TopicID, t.Topic, t.Partitions = id, topic.Name, partitions
		a.TopicPartitions = append(a.TopicPartitions, t)
	})
	return a
}
