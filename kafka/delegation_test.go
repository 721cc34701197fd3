package kafka_test

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
)

// The delegation token APIs pass their request fields to the Security, and return its results and errors.
func TestDelegationTokens(t *testing.T) {
	t.Parallel()
	b := startFake(t, newGuard(), kafka.Limits{})
	r := b.as(t, "alice")
	create := kmsg.NewPtrCreateDelegationTokenRequest()
	create.Version, create.MaxLifetimeMillis = 1, 60_000
	create.Renewers = []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "User", PrincipalName: "bob"}}
	made := r.ask(create).(*kmsg.CreateDelegationTokenResponse)
	if made.ErrorCode != 0 || made.PrincipalName != "alice" || made.TokenID != "id" || string(made.HMAC) != "hmac" || made.MaxTimestamp != 60_000 {
		t.Errorf("made %+v", made)
	}
	create.Version, create.OwnerPrincipalType, create.OwnerPrincipalName = 3, kmsg.StringPtr("User"), kmsg.StringPtr("bob")
	wantCode(t, r.ask(create).(*kmsg.CreateDelegationTokenResponse).ErrorCode, kerr.DelegationTokenAuthorizationFailed)
	create.OwnerPrincipalType = kmsg.StringPtr("Group")
	wantCode(t, r.ask(create).(*kmsg.CreateDelegationTokenResponse).ErrorCode, kerr.InvalidPrincipalType)
	create.OwnerPrincipalName, create.Renewers[0].PrincipalType = nil, "Group"
	wantCode(t, r.ask(create).(*kmsg.CreateDelegationTokenResponse).ErrorCode, kerr.InvalidPrincipalType)

	renew := kmsg.NewPtrRenewDelegationTokenRequest()
	renew.Version, renew.HMAC, renew.RenewTimeMillis = 2, []byte("hmac"), math.MaxInt64
	if got := r.ask(renew).(*kmsg.RenewDelegationTokenResponse); got.ErrorCode != 0 || got.ExpiryTimestamp != math.MaxInt64/int64(time.Millisecond) {
		t.Errorf("renewed %+v", got)
	}
	renew.HMAC = nil
	wantCode(t, r.ask(renew).(*kmsg.RenewDelegationTokenResponse).ErrorCode, kerr.DelegationTokenNotFound)

	expire := kmsg.NewPtrExpireDelegationTokenRequest()
	expire.Version, expire.HMAC = 2, []byte("hmac")
	for period, want := range map[int64]int64{-1: 7, 5000: 5000} {
		expire.ExpiryPeriodMillis = period
		if got := r.ask(expire).(*kmsg.ExpireDelegationTokenResponse); got.ErrorCode != 0 || got.ExpiryTimestamp != want {
			t.Errorf("after %d: %+v", period, got)
		}
	}
	expire.HMAC, expire.ExpiryPeriodMillis = nil, -1
	wantCode(t, r.ask(expire).(*kmsg.ExpireDelegationTokenResponse).ErrorCode, kerr.DelegationTokenOwnerMismatch)

	describe := kmsg.NewPtrDescribeDelegationTokenRequest()
	describe.Version = 3
	for owner, want := range map[string]int{"": 1, "alice": 1, "bob": 0} {
		if describe.Owners = nil; owner != "" {
			describe.Owners = []kmsg.DescribeDelegationTokenRequestOwner{{PrincipalType: "User", PrincipalName: owner}}
		}
		got := r.ask(describe).(*kmsg.DescribeDelegationTokenResponse)
		if got.ErrorCode != 0 || len(got.TokenDetails) != want {
			t.Errorf("of %q: %+v", owner, got)
		}
		if want > 0 && (len(got.TokenDetails[0].Renewers) != 1 || len(got.TokenDetails[0].HMAC) != 0) {
			t.Errorf("of %q: %+v", owner, got.TokenDetails[0])
		}
	}
}
