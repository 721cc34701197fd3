package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/group"
)

func (k *Listener) deleteGroups(ctx context.Context, call *call, req *kmsg.DeleteGroupsRequest) kmsg.Response {
	resp := kmsg.NewPtrDeleteGroupsResponse()
	for _, id := range req.Groups {
		g := kmsg.NewDeleteGroupsResponseGroup()
		err := call.authorize(auth.Group, id)
		if err == nil && k.isQueue(id) {
			err = k.deleteShareGroup(ctx, call, id)
		} else if err == nil {
			err = k.groups.Delete(ctx, id)
		}
		g.Group, g.ErrorCode, g.ErrorMessage = id, codeOf(err), message(err)
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

// describeGroups handles DescribeGroups. An unknown group is reported as Dead; version 6 and later also set an error.
func (k *Listener) describeGroups(ctx context.Context, call *call, req *kmsg.DescribeGroupsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeGroupsResponse()
	for _, id := range req.Groups {
		g := kmsg.NewDescribeGroupsResponseGroup()
		g.Group = id
		var md *group.Metadata
		denied := call.authorize(auth.Group, id)
		err := denied
		if err == nil {
			g.AuthorizedOperations = call.operations(req.IncludeAuthorizedOperations, auth.Resource{Type: auth.Group, Name: id})
			md, err = k.groups.Describe(ctx, id)
		}
		if err == nil && md.Consumer != nil {
			err = fmt.Errorf("%w: the group uses the consumer protocol; use ConsumerGroupDescribe", group.ErrUnknownGroup)
		}
		switch {
		case errors.Is(err, group.ErrUnknownGroup) && req.Version < 6:
			g.State = "Dead"
		case err != nil:
			if g.ErrorCode = codeOf(err); denied == nil {
				g.State = "Dead"
			}
			g.ErrorMessage = kmsg.StringPtr(fmt.Sprintf("group %s: %s", id, *message(err)))
		default:
			fillGroup(&g, md)
		}
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

func fillGroup(g *kmsg.DescribeGroupsResponseGroup, md *group.Metadata) {
	g.State, g.ProtocolType = md.State.String(), md.ProtocolType
	if md.State == group.Stable {
		g.Protocol = md.Protocol
	}
	for i := range md.Members {
		from := &md.Members[i]
		m := kmsg.NewDescribeGroupsResponseGroupMember()
		m.MemberID, m.ClientID, m.ClientHost, m.MemberAssignment = from.ID, from.ClientID, from.Host, from.Assignment
		if from.Instance != "" {
			m.InstanceID = &from.Instance
		}
		if md.State == group.Stable {
			m.ProtocolMetadata = from.Subscription
		}
		g.Members = append(g.Members, m)
	}
}

// Group types in ListGroups.
const (
	classicGroup  = "classic"
	consumerGroup = "consumer"
)

// listGroups handles ListGroups. It lists only the groups that this node coordinates.
func (k *Listener) listGroups(ctx context.Context, call *call, req *kmsg.ListGroupsRequest) kmsg.Response {
	resp := kmsg.NewPtrListGroupsResponse()
	list, err := k.groups.List(ctx)
	resp.ErrorCode = codeOf(err)
	for _, md := range list {
		kind := classicGroup
		if md.Consumer != nil {
			kind = consumerGroup
		}
		if !call.canList(auth.Group, md.Group) || !matchesFilter(req.StatesFilter, md.State.String()) || !matchesFilter(req.TypesFilter, kind) {
			continue
		}
		g := kmsg.NewListGroupsResponseGroup()
		g.Group, g.ProtocolType, g.GroupState, g.GroupType = md.Group, md.ProtocolType, md.State.String(), kind
		resp.Groups = append(resp.Groups, g)
	}
	if err == nil {
		shared, err := k.listShareGroups(ctx, call, req)
		resp.ErrorCode, resp.Groups = codeOf(err), append(resp.Groups, shared...)
	}
	return resp
}

// matchesFilter reports whether filter is empty or contains value, ignoring case.
func matchesFilter(filter []string, value string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(f, value) })
}
