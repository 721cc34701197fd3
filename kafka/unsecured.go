package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// securityDisabled explains SECURITY_DISABLED to the user of an admin tool.
const securityDisabled = "authentication is not enabled: start the nodes with --secret-file to use ACLs, quotas and SCRAM users"

// unsecuredAPIs replaces securityAPIs on a node without a Security. As in Kafka without an
// authorizer, the ACL APIs return SECURITY_DISABLED, and there are no quotas or users to describe.
// Unlike Kafka, the node also rejects new quotas and users, because it could not apply them.
func unsecuredAPIs() []api {
	handlers := map[int16]handlerFunc{
		kmsg.DescribeACLs.Int16():              plain(rejectDescribeACLs),
		kmsg.CreateACLs.Int16():                plain(rejectCreateACLs),
		kmsg.DeleteACLs.Int16():                plain(rejectDeleteACLs),
		kmsg.AlterClientQuotas.Int16():         plain(rejectAlterQuotas),
		kmsg.AlterUserSCRAMCredentials.Int16(): plain(rejectAlterSCRAM),
	}
	list := securityAPIs()
	for i := range list {
		if handler, ok := handlers[list[i].key]; ok {
			list[i].handle = handler
		}
	}
	return list
}

func rejectDescribeACLs(*Listener, context.Context, *call, *kmsg.DescribeACLsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeACLsResponse()
	resp.ErrorCode, resp.ErrorMessage = codeSecurityDisabled, kmsg.StringPtr(securityDisabled)
	return resp
}

func rejectCreateACLs(_ *Listener, _ context.Context, _ *call, req *kmsg.CreateACLsRequest) kmsg.Response {
	resp, r := kmsg.NewPtrCreateACLsResponse(), kmsg.NewCreateACLsResponseResult()
	r.ErrorCode, r.ErrorMessage = codeSecurityDisabled, kmsg.StringPtr(securityDisabled)
	for range req.Creations {
		resp.Results = append(resp.Results, r)
	}
	return resp
}

func rejectDeleteACLs(_ *Listener, _ context.Context, _ *call, req *kmsg.DeleteACLsRequest) kmsg.Response {
	resp, r := kmsg.NewPtrDeleteACLsResponse(), kmsg.NewDeleteACLsResponseResult()
	r.ErrorCode, r.ErrorMessage = codeSecurityDisabled, kmsg.StringPtr(securityDisabled)
	for range req.Filters {
		resp.Results = append(resp.Results, r)
	}
	return resp
}

func rejectAlterQuotas(_ *Listener, _ context.Context, _ *call, req *kmsg.AlterClientQuotasRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterClientQuotasResponse()
	for i := range req.Entries {
		e := quotaResult(&req.Entries[i])
		e.ErrorCode, e.ErrorMessage = codeSecurityDisabled, kmsg.StringPtr(securityDisabled)
		resp.Entries = append(resp.Entries, e)
	}
	return resp
}

func rejectAlterSCRAM(_ *Listener, _ context.Context, _ *call, req *kmsg.AlterUserSCRAMCredentialsRequest) kmsg.Response {
	resp, seen := kmsg.NewPtrAlterUserSCRAMCredentialsResponse(), seenSet[string]{}
	reject := func(user string) {
		if !seen.repeats(user) {
			r := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
			r.User, r.ErrorCode, r.ErrorMessage = user, codeSecurityDisabled, kmsg.StringPtr(securityDisabled)
			resp.Results = append(resp.Results, r)
		}
	}
	for i := range req.Deletions {
		reject(req.Deletions[i].Name)
	}
	for i := range req.Upsertions {
		reject(req.Upsertions[i].Name)
	}
	return resp
}
