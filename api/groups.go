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

// Groups are the cluster's consumer groups; *coordinator.Front has them.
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

// groupPager are Groups that can tell of some without listing them all.
type groupPager interface {
	Page(ctx context.Context, l coordinator.Listing) ([]*group.Metadata, error)
}

// groupList is a part of all groups, by name.
func (s *Server) groupList(ctx context.Context, l coordinator.Listing) ([]*group.Metadata, error) {
	if p, ok := s.groups.(groupPager); ok {
		return p.Page(ctx, l)
	}
	list, err := s.groups.List(ctx)
	return l.Cut(list), err
}

// groupsFor is a part of the groups that whoever asks may know of.
func (s *Server) groupsFor(ctx context.Context, l coordinator.Listing) (page []*group.Metadata, err error) {
	who := identityOf(ctx)
	for {
		list, err := s.groupList(ctx, l)
		if err != nil {
			return nil, err
		}
		for _, md := range list {
			if len(page) < l.Limit && s.sees(who, auth.Group, md.Group) {
				page = append(page, md)
			}
		}
		if len(list) < l.Limit || len(page) == l.Limit {
			return page, nil
		}
		l.After = list[len(list)-1].Group
	}
}

// maxGroupID bounds a group's id and an instance id, in bytes.
const maxGroupID = 249

// checkGroup judges a group id.
func checkGroup(id string) error {
	if !request.IsPlainText(id, maxGroupID) {
		return problem.New(problem.CodeInvalidGroup, "group %s: expected 1 to %d bytes of UTF-8 without control characters",
			problem.Quote(id), maxGroupID)
	}
	return nil
}

// ListGroups implements GET /v1/groups.
func (s *Server) ListGroups(
	ctx context.Context, req gen.ListGroupsRequestObject,
) (gen.ListGroupsResponseObject, error) {
	limit := int32(defaultPage)
	if l := req.Params.Limit; l != nil {
		if *l < 1 || int(*l) > s.limits.MaxPage {
			return nil, problem.InvalidParameter("limit", "expected an integer from 1 to %d, got %d", s.limits.MaxPage, *l)
		}
		limit = *l
	}
	after := ""
	if t := req.Params.PageToken; t != nil {
		name, err := parsePageToken(*t)
		if err != nil {
			return nil, err
		}
		after = name
	}
	list, err := s.groupsFor(ctx, coordinator.Listing{
		Prefix: deref(req.Params.Prefix), After: after, Limit: int(limit) + 1, // one more tells of the next page
	})
	if err != nil {
		return nil, err
	}
	out := gen.ListGroups200JSONResponse{Groups: []gen.GroupSummary{}}
	for _, md := range list {
		if len(out.Groups) == int(limit) {
			token := pageToken(out.Groups[limit-1].Group)
			out.NextPageToken = &token
			break
		}
		out.Groups = append(out.Groups, gen.GroupSummary{
			Group: md.Group, Type: groupType(md), State: gen.GroupState(md.State.String()), ProtocolType: md.ProtocolType,
		})
	}
	if deref(req.Params.Lag) {
		s.summarize(ctx, out.Groups)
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
	md, who := d.Metadata, identityOf(ctx)
	out := gen.DescribeGroup200JSONResponse{
		Group: md.Group, Type: groupType(md), State: gen.GroupState(md.State.String()), Generation: md.Generation,
		ProtocolType: md.ProtocolType, Protocol: md.Protocol, Coordinator: d.Coordinator, Members: []gen.GroupMember{},
	}
	for i := range md.Members {
		m := memberJSON(md, &md.Members[i])
		m.Topics = slices.DeleteFunc(m.Topics, func(topic string) bool { return !s.sees(who, auth.Topic, topic) })
		m.Assignment = slices.DeleteFunc(m.Assignment, func(tp gen.TopicPartition) bool { return !s.sees(who, auth.Topic, tp.Topic) })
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
	if who := identityOf(ctx); err == nil && s.security != nil { // topics that he may not know of are left out
		d.Offsets = slices.DeleteFunc(slices.Clone(d.Offsets), func(o coordinator.Committed) bool {
			return !s.sees(who, auth.Topic, o.Topic)
		})
	}
	return d, err
}

// memberJSON shows a member. What a Kafka member says that can't be read is
// left out.
func memberJSON(md *group.Metadata, m *group.Member) gen.GroupMember {
	out := gen.GroupMember{
		Member: m.ID, Protocol: gen.Kafka, ClientId: m.ClientID, Host: strings.TrimPrefix(m.Host, "/"),
		Leader: m.ID == md.Leader, SessionMs: m.Session.Milliseconds(),
		Topics: []string{}, Assignment: []gen.TopicPartition{},
	}
	if group.Hosted(m.ID) {
		out.Protocol = gen.Http
	}
	if m.Instance != "" {
		out.Instance = &m.Instance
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
	err := checkGroup(req.Group)
	if err == nil {
		err = s.groups.Delete(ctx, req.Group)
	}
	if err != nil {
		return nil, err
	}
	return gen.DeleteGroup204Response{}, nil
}

// RemoveMember implements DELETE /v1/groups/{group}/members/{member}.
func (s *Server) RemoveMember(
	ctx context.Context, req gen.RemoveMemberRequestObject,
) (gen.RemoveMemberResponseObject, error) {
	err := checkGroup(req.Group)
	if err == nil {
		err = s.groups.Leave(ctx, req.Group, req.Member)
	}
	if err != nil {
		return nil, err
	}
	return gen.RemoveMember204Response{}, nil
}
