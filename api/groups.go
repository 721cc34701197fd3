package api

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

// Groups are the cluster's consumer groups; *coordinator.Front implements it.
type Groups interface {
	Attend(ctx context.Context, a coordinator.Attendance) (coordinator.Seat, error)
	Watch(ctx context.Context, id string, h group.Heartbeat, wait time.Duration) error
	Commit(ctx context.Context, who coordinator.Committer, offsets []coordinator.Committed) error
	CommitIn(ctx context.Context, who coordinator.Committer, in coordinator.InTransaction, offsets []coordinator.Committed) error
	// Home is the partition of coordinator.Topic that has the group's offsets.
	Home(ctx context.Context, id string) (int32, error)
	Reset(ctx context.Context, id string, offsets []coordinator.Committed) error
	Leave(ctx context.Context, id, memberID string) error
	Delete(ctx context.Context, id string) error
	Describe(ctx context.Context, id string) (coordinator.Description, error)
	List(ctx context.Context) ([]*group.Metadata, error)
	// Secret signs ack tokens.
	Secret() []byte
}

// visibleGroups lists the groups with a prefix that the caller may describe.
func (s *Server) visibleGroups(ctx context.Context, prefix string) listing[*group.Metadata] {
	return listing[*group.Metadata]{
		fetch: func(after string, n int) (list []*group.Metadata, more bool, err error) {
			l := coordinator.Listing{Prefix: prefix, After: after, Limit: n}
			if s.ext.pages != nil {
				list, err = s.ext.pages.Page(ctx, l)
			} else {
				list, err = s.groups.List(ctx)
				list = l.Cut(list)
			}
			return list, len(list) >= n, err
		},
		name:    func(md *group.Metadata) string { return md.Group },
		visible: func(md *group.Metadata) bool { return s.authz.MayDescribe(identityOf(ctx), auth.Group, md.Group) },
	}
}

// maxGroupID is the longest group id or instance id, in bytes.
const maxGroupID = 249

// checkGroup validates a group id.
func checkGroup(id string) error {
	if !request.IsPlainText(id, maxGroupID) {
		return problem.Errorf(problem.CodeInvalidGroup, "group %s: expected 1 to %d bytes of UTF-8 without control characters",
			problem.Quote(id), maxGroupID)
	}
	return nil
}

// ListGroups implements GET /v1/groups.
func (s *Server) ListGroups(
	ctx context.Context, req gen.ListGroupsRequestObject,
) (gen.ListGroupsResponseObject, error) {
	after, limit, err := s.parsePage(req.Params.Limit, req.Params.PageToken)
	if err != nil {
		return nil, err
	}
	list, next, err := s.visibleGroups(ctx, deref(req.Params.Prefix)).page(after, limit)
	if err != nil {
		return nil, err
	}
	out := gen.ListGroups200JSONResponse{Groups: []gen.GroupSummary{}, NextPageToken: next}
	for _, md := range list {
		out.Groups = append(out.Groups, gen.GroupSummary{
			Group: md.Group, Type: groupType(md), State: gen.GroupState(md.State.String()), ProtocolType: md.ProtocolType,
		})
	}
	if deref(req.Params.Lag) {
		s.addGroupLag(ctx, out.Groups)
	}
	return out, nil
}

// DescribeGroup implements GET /v1/groups/{group}.
func (s *Server) DescribeGroup(
	ctx context.Context, req gen.DescribeGroupRequestObject,
) (gen.DescribeGroupResponseObject, error) {
	d, err := s.describeGroup(ctx, req.Group)
	if err != nil {
		return nil, err
	}
	md := d.Metadata
	hidden := func(topic string) bool { return !s.authz.MayDescribe(identityOf(ctx), auth.Topic, topic) }
	out := gen.DescribeGroup200JSONResponse{
		Group: md.Group, Type: groupType(md), State: gen.GroupState(md.State.String()), Generation: md.Generation,
		ProtocolType: md.ProtocolType, Protocol: md.Protocol, Coordinator: d.Coordinator, Members: []gen.GroupMember{},
	}
	for i := range md.Members {
		m := memberJSON(md, &md.Members[i])
		m.Topics = slices.DeleteFunc(m.Topics, hidden)
		m.Assignment = slices.DeleteFunc(m.Assignment, func(tp gen.TopicPartition) bool { return hidden(tp.Topic) })
		out.Members = append(out.Members, m)
	}
	out.Partitions, out.Lag = s.groupPartitions(ctx, &d)
	return out, nil
}

func groupType(md *group.Metadata) gen.GroupType {
	if md.Consumer != nil {
		return gen.Consumer
	}
	return gen.Classic
}

func (s *Server) describeGroup(ctx context.Context, id string) (coordinator.Description, error) {
	if err := checkGroup(id); err != nil {
		return coordinator.Description{}, err
	}
	d, err := s.groups.Describe(ctx, id)
	if who := identityOf(ctx); err == nil && s.security != nil { // omit the topics that the caller may not describe
		d.Offsets = slices.DeleteFunc(slices.Clone(d.Offsets), func(o coordinator.Committed) bool {
			return !s.authz.MayDescribe(who, auth.Topic, o.Topic)
		})
	}
	return d, err
}

// memberJSON describes a member. It omits a subscription or assignment of a Kafka member that cannot be parsed.
func memberJSON(md *group.Metadata, m *group.Member) gen.GroupMember {
	out := gen.GroupMember{
		Member: m.ID, Protocol: gen.Kafka, ClientId: m.ClientID, Host: strings.TrimPrefix(m.Host, "/"),
		Leader: m.ID == md.Leader, SessionMs: m.Session.Milliseconds(), Instance: optional(m.Instance),
		Topics: []string{}, Assignment: []gen.TopicPartition{},
	}
	if group.Hosted(m.ID) {
		out.Protocol = gen.Http
	}
	if sub, err := group.ParseSubscription(m.Subscription); err == nil && len(sub.Topics) > 0 {
		out.Topics = sub.Topics
		slices.Sort(out.Topics)
	}
	list, err := group.ParseAssignment(m.Assignment)
	if err != nil || !md.Shared() {
		return out
	}
	for _, tp := range list {
		out.Assignment = append(out.Assignment, gen.TopicPartition{Topic: tp.Topic, Partition: tp.Partition})
	}
	return out
}

// DeleteGroup implements DELETE /v1/groups/{group}.
func (s *Server) DeleteGroup(
	ctx context.Context, req gen.DeleteGroupRequestObject,
) (gen.DeleteGroupResponseObject, error) {
	if err := checkGroup(req.Group); err != nil {
		return nil, err
	}
	return gen.DeleteGroup204Response{}, s.groups.Delete(ctx, req.Group)
}

// RemoveMember implements DELETE /v1/groups/{group}/members/{member}.
func (s *Server) RemoveMember(
	ctx context.Context, req gen.RemoveMemberRequestObject,
) (gen.RemoveMemberResponseObject, error) {
	if err := checkGroup(req.Group); err != nil {
		return nil, err
	}
	return gen.RemoveMember204Response{}, s.groups.Leave(ctx, req.Group, req.Member)
}
