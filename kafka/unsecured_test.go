package kafka_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
)

// A listener without a Security responds like Kafka without an authorizer.
func TestSecurityAPIsWithoutSecurity(t *testing.T) {
	t.Parallel()
	r := startFake(t, nil, kafka.Limits{}).raw(t)
	for key, version := range map[int16]int16{29: 3, 30: 3, 31: 3, 49: 1, 51: 0} {
		resp := r.ask((&requirement{version: version}).request(key, "t"))
		if got := codes(reflect.ValueOf(resp)); !slices.Equal(got, []int16{kerr.SecurityDisabled.Code}) {
			t.Errorf("%s: codes %v, want SECURITY_DISABLED", kmsg.NameForKey(key), got)
		}
		if !strings.Contains(string(resp.AppendTo(nil)), "--secret-file") {
			t.Errorf("%s does not say how to enable security", kmsg.NameForKey(key))
		}
	}
	quotas := r.ask(kmsg.NewPtrDescribeClientQuotasRequest()).(*kmsg.DescribeClientQuotasResponse)
	if quotas.ErrorCode != 0 || quotas.Entries == nil || len(quotas.Entries) > 0 {
		t.Errorf("quotas: %+v, want an empty list", quotas)
	}
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	if users := r.ask(req).(*kmsg.DescribeUserSCRAMCredentialsResponse); users.ErrorCode != 0 || len(users.Results) > 0 {
		t.Errorf("users: %+v, want none", users)
	}
	req.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: "alice"}}
	wantCode(t, r.ask(req).(*kmsg.DescribeUserSCRAMCredentialsResponse).Results[0].ErrorCode, kerr.ResourceNotFound)
}
