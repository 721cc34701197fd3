package compat

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// withoutSecurity compares the ACL, quota and SCRAM APIs where neither side has an authorizer.
func (o *oracle) withoutSecurity() {
	o.each("no authorizer", func(*side, int16) kmsg.Request {
		req := kmsg.NewPtrDescribeACLsRequest()
		req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = 1, 1, 1, 1 // any
		return req
	})
	o.each("no authorizer", func(*side, int16) kmsg.Request {
		req := kmsg.NewPtrCreateACLsRequest()
		req.Creations = append(req.Creations, aRule(func(*kmsg.CreateACLsRequestCreation) {}))
		return req
	})
	o.each("no authorizer", func(*side, int16) kmsg.Request {
		req := kmsg.NewPtrDeleteACLsRequest()
		req.Filters = []kmsg.DeleteACLsRequestFilter{{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}}
		return req
	})
	o.each("no authorizer", func(*side, int16) kmsg.Request { return kmsg.NewPtrDescribeClientQuotasRequest() })
	for _, users := range [][]kmsg.DescribeUserSCRAMCredentialsRequestUser{nil, {{Name: "alice"}}} {
		o.each(fmt.Sprintf("no authorizer, %d users", len(users)), func(*side, int16) kmsg.Request {
			req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
			req.Users = users
			return req
		})
	}
	o.each("no authorizer", func(*side, int16) kmsg.Request {
		req := kmsg.NewPtrAlterClientQuotasRequest()
		req.ValidateOnly, req.Entries = true, []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: kmsg.StringPtr("c")}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1 << 20}},
		}}
		return req
	})
	o.each("no authorizer", func(*side, int16) kmsg.Request {
		req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		req.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "alice", Mechanism: 1}}
		return req
	})
}
