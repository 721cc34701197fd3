package aclsync

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
)

// readACLs returns the source's ACLs. They need not be valid here. One request
// reads them all, so that an ALLOW is never seen without its DENY.
func readACLs(ctx context.Context, source *kgo.Client) ([]auth.ACL, error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, source)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	switch {
	case errors.Is(err, kerr.SecurityDisabled):
		return nil, errNoAuthorizer
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return nil, fmt.Errorf("read the source's ACLs: grant the mirror's user Describe on the source cluster: %w", err)
	case err != nil:
		return nil, fmt.Errorf("read the source's ACLs: %w", err)
	}
	var acls []auth.ACL
	for _, r := range resp.Resources {
		p := auth.Pattern{Type: auth.ResourceType(r.ResourceType), Name: r.ResourceName, Kind: auth.PatternType(r.ResourcePatternType)}
		if (p.Type == auth.Topic || p.Type == auth.Group) && p.Kind != auth.Literal && p.Kind != auth.Prefixed {
			return nil, fmt.Errorf("read the source's ACLs: %s %.300q has the unknown pattern type %d", p.Type, p.Name, p.Kind)
		}
		for _, a := range r.ACLs {
			acls = append(acls, auth.ACL{
				Pattern: p, Principal: a.Principal, Host: a.Host, Operation: auth.Operation(a.Operation),
				Deny: a.PermissionType != kmsg.ACLPermissionTypeAllow,
			})
		}
	}
	return acls, nil
}

// groupScope returns the mirrored groups as ACL patterns. A pattern such as "*-eu" has no such form, so it
// stands for the matching groups that the source has now.
func groupScope(ctx context.Context, r *Request) (scope []auth.Pattern, err error) {
	list := false
	for _, pattern := range r.GroupPatterns {
		if p, ok := patternOf(auth.Group, pattern); ok {
			scope = append(scope, p)
		} else {
			list = true
		}
	}
	if !list {
		return scope, nil
	}
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, r.Source)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("list the source's groups: %w", err)
	}
	for _, g := range resp.Groups {
		if g.Group != wildcard && g.ProtocolType != "share" && r.MatchGroup(g.Group) {
			scope = append(scope, literal(auth.Group, g.Group))
		}
	}
	return scope, nil
}
