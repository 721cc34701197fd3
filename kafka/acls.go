package kafka

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
)

// securityAPIs manage ACLs, SCRAM credentials and quotas.
func securityAPIs() []api {
	return []api{
		{key: 29, name: "DescribeAcls", min: 1, max: 3, handle: plain((*Listener).describeACLs),
			permissions: permissions{auth.Cluster: auth.Describe}, policy: secured},
		{key: 30, name: "CreateAcls", min: 1, max: 3, handle: plain((*Listener).createACLs), policy: administrators},
		{key: 31, name: "DeleteAcls", min: 1, max: 3, handle: plain((*Listener).deleteACLs), policy: administrators},
		{key: 48, name: "DescribeClientQuotas", min: 0, max: 1, handle: plain((*Listener).describeQuotas),
			permissions: permissions{auth.Cluster: auth.DescribeConfigs}, policy: secured,
			note: "Users and client ids only. There are no IP quotas."},
		{key: 49, name: "AlterClientQuotas", min: 0, max: 1, handle: plain((*Listener).alterQuotas),
			permissions: permissions{auth.Cluster: auth.AlterConfigs}, policy: secured, note: "Users and client ids only. There are no IP quotas."},
		{key: 50, name: "DescribeUserScramCredentials", min: 0, max: 0, handle: plain((*Listener).describeSCRAM),
			permissions: permissions{auth.Cluster: auth.Describe}, policy: secured},
		{key: 51, name: "AlterUserScramCredentials", min: 0, max: 0, handle: plain((*Listener).alterSCRAM),
			policy: administrators},
	}
}

// changeTimeout limits the duration of a change to ACLs, users, tokens or quotas. These requests have no timeout field.
const changeTimeout = allocateTimeout

// aclFilter selects ACLs. A nil name, principal or host matches any value.
type aclFilter struct {
	resourceType    auth.ResourceType
	patternType     auth.PatternType
	name            *string
	principal, host *string
	op              auth.Operation
	permission      kmsg.ACLPermissionType
}

// check returns an error if the filter has an unknown resource, pattern, operation or permission type.
func (f *aclFilter) check() error {
	if f.resourceType < auth.AnyResource || f.resourceType > auth.UserResource ||
		f.patternType < auth.AnyPattern || f.patternType > auth.Prefixed ||
		f.op < auth.AnyOperation || f.op > auth.DescribeTokens ||
		f.permission < kmsg.ACLPermissionTypeAny || f.permission > kmsg.ACLPermissionTypeAllow {
		return fmt.Errorf("%w: the filter has an unknown type", auth.ErrInvalid)
	}
	return nil
}

func (f *aclFilter) matches(a auth.ACL) bool {
	same := func(want *string, is string) bool { return want == nil || *want == is }
	return (f.resourceType == auth.AnyResource || f.resourceType == a.Type) && f.matchesName(a.Pattern) &&
		same(f.principal, a.Principal) && same(f.host, a.Host) && (f.op == auth.AnyOperation || f.op == a.Operation) &&
		(f.permission == kmsg.ACLPermissionTypeAny || f.permission == permission(a))
}

// matchesName reports whether an ACL's pattern p has the filter's name and pattern type. A filter of the type Match
// also accepts a wildcard or prefixed pattern that covers the filter's name.
func (f *aclFilter) matchesName(p auth.Pattern) bool {
	switch {
	case f.patternType != auth.AnyPattern && f.patternType != auth.Match && f.patternType != p.Kind:
		return false
	case f.name == nil || *f.name == p.Name:
		return true
	case f.patternType != auth.Match:
		return false
	case p.Kind == auth.Prefixed:
		return strings.HasPrefix(*f.name, p.Name)
	}
	return p.Name == "*"
}

func permission(a auth.ACL) kmsg.ACLPermissionType {
	if a.Deny {
		return kmsg.ACLPermissionTypeDeny
	}
	return kmsg.ACLPermissionTypeAllow
}

func (k *Listener) describeACLs(_ context.Context, call *call, req *kmsg.DescribeACLsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeACLsResponse()
	f := aclFilter{
		resourceType: auth.ResourceType(req.ResourceType), patternType: auth.PatternType(req.ResourcePatternType), name: req.ResourceName,
		principal: req.Principal, host: req.Host, op: auth.Operation(req.Operation), permission: req.PermissionType,
	}
	err := call.authorizeCluster()
	if err == nil {
		err = f.check()
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		return resp
	}
	at := make(map[auth.Pattern]int)
	for _, a := range k.security.ACLs() {
		if !f.matches(a) {
			continue
		}
		i, seen := at[a.Pattern]
		if !seen {
			r := kmsg.NewDescribeACLsResponseResource()
			r.ResourceType, r.ResourceName = kmsg.ACLResourceType(a.Type), a.Name
			r.ResourcePatternType = kmsg.ACLResourcePatternType(a.Kind)
			i = len(resp.Resources)
			at[a.Pattern] = i
			resp.Resources = append(resp.Resources, r)
		}
		one := kmsg.NewDescribeACLsResponseResourceACL()
		one.Principal, one.Host = a.Principal, a.Host
		one.Operation, one.PermissionType = kmsg.ACLOperation(a.Operation), permission(a)
		resp.Resources[i].ACLs = append(resp.Resources[i].ACLs, one)
	}
	return resp
}

// errPermissionType rejects an ACL that neither allows nor denies.
var errPermissionType = fmt.Errorf("%w: an ACL's permission type must be ALLOW or DENY", auth.ErrInvalid)

// createACLs handles CreateAcls. Each ACL succeeds or fails independently.
func (k *Listener) createACLs(ctx context.Context, call *call, req *kmsg.CreateACLsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	resp := kmsg.NewPtrCreateACLsResponse()
	who, denied := call.administrator()
	errs := make([]error, len(req.Creations))
	var valid []auth.ACL
	var indexes []int
	for i := range req.Creations {
		c := &req.Creations[i]
		a := auth.ACL{
			Pattern: auth.Pattern{
				Type: auth.ResourceType(c.ResourceType), Name: c.ResourceName, Kind: auth.PatternType(c.ResourcePatternType),
			},
			Principal: c.Principal, Host: c.Host, Operation: auth.Operation(c.Operation),
			Deny: c.PermissionType == kmsg.ACLPermissionTypeDeny,
		}
		if errs[i] = denied; denied != nil {
			continue
		}
		if errs[i] = a.Check(); errs[i] == nil && !a.Deny && c.PermissionType != kmsg.ACLPermissionTypeAllow {
			errs[i] = errPermissionType
		}
		if errs[i] == nil {
			valid, indexes = append(valid, a), append(indexes, i)
		}
	}
	if len(valid) > 0 {
		for i, err := range k.security.CreateACLs(ctx, who, valid) {
			errs[indexes[i]] = call.changeResult(err)
		}
	}
	for _, err := range errs {
		r := kmsg.NewCreateACLsResponseResult()
		r.ErrorCode, r.ErrorMessage = codeOf(err), message(err)
		resp.Results = append(resp.Results, r)
	}
	return resp
}

// deleteACLs handles DeleteAcls. An ACL that matches several filters is deleted once and reported for each.
func (k *Listener) deleteACLs(ctx context.Context, call *call, req *kmsg.DeleteACLsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	resp := kmsg.NewPtrDeleteACLsResponse()
	who, denied := call.administrator()
	var all, found []auth.ACL
	if denied == nil {
		all = k.security.ACLs()
	}
	filters, errs := make([]aclFilter, len(req.Filters)), make([]error, len(req.Filters))
	for i := range req.Filters {
		from := &req.Filters[i]
		filters[i] = aclFilter{
			resourceType: auth.ResourceType(from.ResourceType), patternType: auth.PatternType(from.ResourcePatternType), name: from.ResourceName,
			principal: from.Principal, host: from.Host, op: auth.Operation(from.Operation), permission: from.PermissionType,
		}
		if errs[i] = denied; denied == nil {
			errs[i] = filters[i].check()
		}
	}
	for _, a := range all {
		for i := range filters {
			if errs[i] == nil && filters[i].matches(a) {
				found = append(found, a)
				break
			}
		}
	}
	var deleted []error
	if len(found) > 0 {
		deleted = k.security.DeleteACLs(ctx, who, found)
	}
	for i := range filters {
		r := kmsg.NewDeleteACLsResponseResult()
		r.ErrorCode, r.ErrorMessage = codeOf(errs[i]), message(errs[i])
		for j, a := range found {
			if errs[i] != nil || !filters[i].matches(a) {
				continue
			}
			m := kmsg.NewDeleteACLsResponseResultMatchingACL()
			m.ErrorCode, m.ErrorMessage = codeOf(call.changeResult(deleted[j])), message(deleted[j])
			m.ResourceType, m.ResourceName = kmsg.ACLResourceType(a.Type), a.Name
			m.ResourcePatternType, m.Principal, m.Host = kmsg.ACLResourcePatternType(a.Kind), a.Principal, a.Host
			m.Operation, m.PermissionType = kmsg.ACLOperation(a.Operation), permission(a)
			r.MatchingACLs = append(r.MatchingACLs, m)
		}
		resp.Results = append(resp.Results, r)
	}
	return resp
}
