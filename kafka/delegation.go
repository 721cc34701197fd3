package kafka

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
)

// delegationAPIs manage delegation tokens, with which programs authenticate as a user (KIP-48).
func delegationAPIs() []api {
	return []api{
		{key: 38, name: "CreateDelegationToken", min: 1, max: 3, handle: plain((*Listener).createDelegation), policy: anyLogin,
			note: "A token for another user requires CreateTokens on that user. Denied to clients that authenticated with a token."},
		{key: 39, name: "RenewDelegationToken", min: 1, max: 2, handle: plain((*Listener).renewDelegation), policy: anyLogin,
			note: "Only for the token's owner and renewers. Denied to clients that authenticated with a token."},
		{key: 40, name: "ExpireDelegationToken", min: 1, max: 2, handle: plain((*Listener).expireDelegation), policy: anyLogin,
			note: "Only for the token's owner and renewers. Denied to clients that authenticated with a token."},
		{key: 41, name: "DescribeDelegationToken", min: 1, max: 3, handle: plain((*Listener).describeDelegations), policy: anyLogin,
			note: "Another user's tokens require DescribeTokens on that user. The HMAC is returned only when a token is created."},
	}
}

// userType is the only principal type that can own or renew a token.
const userType = "User"

// identityOrAnonymous returns the client's identity, or an anonymous one if its credentials were revoked.
func (c *call) identityOrAnonymous() *auth.Identity {
	if who := c.identity(); who != nil {
		return who
	}
	return &auth.Identity{Principal: auth.Anonymous}
}

// millisToDuration converts milliseconds, and caps values that are too large. Negative values stay negative.
func millisToDuration(millis int64) time.Duration {
	return time.Duration(min(millis, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

func (k *Listener) createDelegation(ctx context.Context, call *call, req *kmsg.CreateDelegationTokenRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	resp := kmsg.NewPtrCreateDelegationTokenResponse()
	owner := ""
	if req.OwnerPrincipalName != nil && *req.OwnerPrincipalName != "" {
		if owner = *req.OwnerPrincipalName; req.OwnerPrincipalType == nil || *req.OwnerPrincipalType != userType {
			resp.ErrorCode = codePrincipalType
			return resp
		}
	}
	var renewers []string
	for _, r := range req.Renewers {
		if r.PrincipalType != userType {
			resp.ErrorCode = codePrincipalType
			return resp
		}
		renewers = append(renewers, r.PrincipalName)
	}
	d, hmac, err := k.security.CreateDelegation(ctx, call.identityOrAnonymous(), owner, renewers, millisToDuration(req.MaxLifetimeMillis))
	if resp.ErrorCode = codeOf(call.changeResult(err)); err != nil {
		return resp
	}
	resp.PrincipalType, resp.PrincipalName = userType, d.Owner
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = userType, d.Requester
	resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = d.CreatedMs, d.ExpiresMs, d.MaxMs
	resp.TokenID, resp.HMAC = d.ID, hmac
	return resp
}

func (k *Listener) renewDelegation(ctx context.Context, call *call, req *kmsg.RenewDelegationTokenRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	resp := kmsg.NewPtrRenewDelegationTokenResponse()
	var err error
	resp.ExpiryTimestamp, err = k.security.RenewDelegation(ctx, call.identityOrAnonymous(), req.HMAC, millisToDuration(req.RenewTimeMillis))
	resp.ErrorCode = codeOf(call.changeResult(err))
	return resp
}

// expireDelegation handles ExpireDelegationToken. The token expires now, or after the requested period.
func (k *Listener) expireDelegation(ctx context.Context, call *call, req *kmsg.ExpireDelegationTokenRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	resp := kmsg.NewPtrExpireDelegationTokenResponse()
	var err error
	if who := call.identityOrAnonymous(); req.ExpiryPeriodMillis <= 0 {
		resp.ExpiryTimestamp, err = k.security.EndDelegation(ctx, who, req.HMAC)
	} else {
		resp.ExpiryTimestamp, err = k.security.RenewDelegation(ctx, who, req.HMAC, millisToDuration(req.ExpiryPeriodMillis))
	}
	resp.ErrorCode = codeOf(call.changeResult(err))
	return resp
}

func (k *Listener) describeDelegations(ctx context.Context, call *call, req *kmsg.DescribeDelegationTokenRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeDelegationTokenResponse()
	var owners []string
	for _, o := range req.Owners {
		if o.PrincipalType == userType {
			owners = append(owners, o.PrincipalName)
		}
	}
	if req.Owners != nil && len(owners) == 0 {
		return resp // no requested owner has the principal type User, so no token can match
	}
	list, err := k.security.Delegations(ctx, call.identityOrAnonymous(), owners)
	resp.ErrorCode = codeOf(call.changeResult(err))
	for i := range list {
		d := &list[i]
		t := kmsg.NewDescribeDelegationTokenResponseTokenDetail()
		t.PrincipalType, t.PrincipalName = userType, d.Owner
		t.TokenRequesterPrincipalType, t.TokenRequesterPrincipalName = userType, d.Requester
		t.IssueTimestamp, t.ExpiryTimestamp, t.MaxTimestamp, t.TokenID = d.CreatedMs, d.ExpiresMs, d.MaxMs, d.ID
		for _, name := range d.Renewers {
			r := kmsg.NewDescribeDelegationTokenResponseTokenDetailRenewer()
			r.PrincipalType, r.PrincipalName = userType, name
			t.Renewers = append(t.Renewers, r)
		}
		resp.TokenDetails = append(resp.TokenDetails, t)
	}
	return resp
}
