package kafka_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server/auth"
)

// kadmOf returns a franz-go admin client that authenticates as user.
func (b *broker) kadmOf(t *testing.T, user string) *kadm.Client {
	t.Helper()
	return kadm.NewClient(b.client(t, kgo.SASL(plain.Auth{User: user, Pass: user + "-pw"}.AsMechanism())))
}

// An unmodified Kafka client can create ACLs, find them with every kind of filter, and delete them.
func TestACLs(t *testing.T) {
	t.Parallel()
	rule := func(kind auth.PatternType, name, principal string, op auth.Operation) auth.ACL {
		return auth.ACL{
			Pattern: auth.Pattern{Type: auth.Topic, Name: name, Kind: kind}, Principal: principal, Host: "*", Operation: op,
		}
	}
	g := newGuard(
		rule(auth.Literal, "orders", "User:alice", auth.Read), rule(auth.Literal, "orders", "User:bob", auth.Write),
		rule(auth.Prefixed, "ord", "User:alice", auth.Describe), rule(auth.Literal, "*", "User:alice", auth.Create),
		allow(auth.All, auth.Group, "orders"),
	)
	g.acls[1].Deny = true
	b := startWith(t, guarded(g))
	r := b.as(t, "admin")
	find := func(change func(*kmsg.DescribeACLsRequest)) (n int) {
		req := describeACLs()
		change(req)
		resp := r.ask(req).(*kmsg.DescribeACLsResponse)
		if resp.ErrorCode != 0 {
			return -int(resp.ErrorCode)
		}
		for i := range resp.Resources {
			n += len(resp.Resources[i].ACLs)
		}
		return n
	}
	name := kmsg.StringPtr("orders")
	for i, tt := range []struct {
		want   int
		change func(*kmsg.DescribeACLsRequest)
	}{
		{5, func(*kmsg.DescribeACLsRequest) {}},
		{4, func(r *kmsg.DescribeACLsRequest) { r.ResourceType = kmsg.ACLResourceTypeTopic }},
		{3, func(r *kmsg.DescribeACLsRequest) { r.ResourceName = name }},
		// pattern type MATCH
		{5, func(r *kmsg.DescribeACLsRequest) { r.ResourceName, r.ResourcePatternType = name, 2 }},
		// pattern type LITERAL
		{3, func(r *kmsg.DescribeACLsRequest) { r.ResourceName, r.ResourcePatternType = name, 3 }},
		// pattern type PREFIXED
		{0, func(r *kmsg.DescribeACLsRequest) { r.ResourceName, r.ResourcePatternType = name, 4 }},
		{1, func(r *kmsg.DescribeACLsRequest) { r.ResourcePatternType = 4 }},
		{1, func(r *kmsg.DescribeACLsRequest) { r.Principal = kmsg.StringPtr("User:bob") }},
		{0, func(r *kmsg.DescribeACLsRequest) { r.Host = kmsg.StringPtr("::1") }},
		{1, func(r *kmsg.DescribeACLsRequest) { r.Operation = kmsg.ACLOperationRead }},
		{1, func(r *kmsg.DescribeACLsRequest) { r.PermissionType = kmsg.ACLPermissionTypeDeny }},
		{-42, func(r *kmsg.DescribeACLsRequest) { r.Operation = 0 }},
		{-42, func(r *kmsg.DescribeACLsRequest) { r.PermissionType = 99 }},
	} {
		if got := find(tt.change); got != tt.want {
			t.Errorf("filter %d finds %d rules, want %d", i, got, tt.want)
		}
	}

	ctx := within(t, 20*time.Second)
	admin := b.kadmOf(t, "admin")
	build := kadm.NewACLs().Topics("new").Allow("User:bob").AllowHosts("*").Operations(kadm.OpRead).
		ResourcePatternType(kadm.ACLPatternPrefixed)
	made, err := admin.CreateACLs(ctx, build)
	if err != nil || len(made) != 1 || made[0].Err != nil {
		t.Fatalf("made %+v: %v", made, err)
	}
	want := rule(auth.Prefixed, "new", "User:bob", auth.Read)
	if !slices.Contains(g.ACLs(), want) {
		t.Errorf("the rules are %v", g.ACLs())
	}
	gone, err := admin.DeleteACLs(ctx, build)
	if err != nil || len(gone) != 1 || len(gone[0].Deleted) != 1 || slices.Contains(g.ACLs(), want) {
		t.Errorf("deleted %+v: %v", gone, err)
	}

	// Each ACL of one CreateAcls request succeeds or fails independently.
	one := kmsg.NewPtrCreateACLsRequest()
	one.Version = 3
	for _, principal := range []string{"User:bob", "bob", "User:nobody", "User:eve"} {
		c := kmsg.NewCreateACLsRequestCreation()
		c.ResourceType, c.ResourceName, c.Principal, c.Host = 2, "mixed", principal, "*"
		c.Operation, c.PermissionType = 3, 3
		one.Creations = append(one.Creations, c)
	}
	got := r.ask(one).(*kmsg.CreateACLsResponse).Results
	for i, code := range []*kerr.Error{nil, kerr.InvalidRequest, kerr.ClusterAuthorizationFailed, nil} {
		wantCode(t, got[i].ErrorCode, code)
	}
}

// SCRAM credentials can be set, described (without their secrets) and deleted.
func TestSCRAMUsers(t *testing.T) {
	t.Parallel()
	g := newGuard()
	b := startWith(t, guarded(g))
	ctx := within(t, 20*time.Second)
	admin := b.kadmOf(t, "admin")
	r := b.as(t, "admin")
	alter := func(req *kmsg.AlterUserSCRAMCredentialsRequest, want map[string]*kerr.Error) {
		t.Helper()
		got := r.ask(req).(*kmsg.AlterUserSCRAMCredentialsResponse).Results
		if len(got) != len(want) {
			t.Errorf("altered %+v", got)
		}
		for _, one := range got {
			wantCode(t, one.ErrorCode, want[one.User])
		}
	}
	sets := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, u := range []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: "carol", Mechanism: 1, Iterations: 4096}, {Name: "carol", Mechanism: 2, Iterations: 8192},
		{Name: "few", Mechanism: 1, Iterations: 4095}, {Name: "many", Mechanism: 1, Iterations: 16385},
		{Name: "odd", Mechanism: 7, Iterations: 4096}, {Mechanism: 1, Iterations: 4096},
		{Name: "half", Mechanism: 1, Iterations: 4096}, {Name: "half", Mechanism: 2, Iterations: 1},
		{Name: "twice", Mechanism: 1, Iterations: 4096}, {Name: "twice", Mechanism: 1, Iterations: 4096},
	} {
		u.Salt, u.SaltedPassword = []byte("salt"), []byte("salted")
		sets.Upsertions = append(sets.Upsertions, u)
	}
	alter(sets, map[string]*kerr.Error{
		"carol": nil, "few": kerr.UnacceptableCredential, "many": kerr.UnacceptableCredential,
		"odd": kerr.UnsupportedSaslMechanism, "": kerr.UnacceptableCredential, "half": kerr.UnacceptableCredential,
		"twice": kerr.DuplicateResource,
	})
	shown, err := admin.DescribeUserSCRAMs(ctx)
	if err != nil || len(shown) != 1 || len(shown["carol"].CredInfos) != 2 || shown["carol"].CredInfos[1].Iterations != 8192 {
		t.Errorf("shown %+v: %v", shown, err)
	}
	if shown, err = admin.DescribeUserSCRAMs(ctx, "eve"); err != nil || shown["eve"].Err != kerr.ResourceNotFound {
		t.Errorf("shown %+v: %v", shown, err)
	}
	deletes := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	deletes.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "carol", Mechanism: 1}, {Name: "eve", Mechanism: 1}}
	alter(deletes, map[string]*kerr.Error{"carol": nil, "eve": kerr.ResourceNotFound})
	if left := g.SCRAM("carol"); len(left) != 1 {
		t.Errorf("left %v", left)
	}
}

// Client quotas can be set, and then found with the filters of DescribeClientQuotas.
func TestClientQuotas(t *testing.T) {
	t.Parallel()
	g := newGuard()
	b := startWith(t, guarded(g))
	ctx := within(t, 20*time.Second)
	admin := b.kadmOf(t, "admin")
	entity := func(parts ...string) (e kadm.ClientQuotaEntity) {
		for i := 0; i < len(parts); i += 2 {
			c := kadm.ClientQuotaEntityComponent{Type: parts[i]}
			if parts[i+1] != "" {
				c.Name = &parts[i+1]
			}
			e = append(e, c)
		}
		return e
	}
	rate := []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1000}}
	done, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{
		{Entity: entity("user", "alice"), Ops: rate}, {Entity: entity("user", ""), Ops: rate},
		{Entity: entity("user", "alice", "client-id", "app"), Ops: rate}, {Entity: entity("ip", "::1"), Ops: rate},
		{Entity: entity("user", kafka.DefaultEntity), Ops: rate},
		{Entity: entity("client-id", "app"), Ops: []kadm.AlterClientQuotaOp{{Key: "request_percentage", Value: 1}}},
	})
	if err != nil || len(done) != 6 {
		t.Fatalf("altered %+v: %v", done, err)
	}
	for i, bad := range []bool{false, false, false, true, true, true} {
		if (done[i].Err != nil) != bad {
			t.Errorf("quota %d: %v", i, done[i].Err)
		}
	}
	for i, tt := range []struct {
		strict bool
		parts  []kadm.DescribeClientQuotaComponent
		want   int
	}{
		{false, nil, 3},
		{false, []kadm.DescribeClientQuotaComponent{{Type: "user", MatchType: kmsg.QuotasMatchTypeAny}}, 3},
		{true, []kadm.DescribeClientQuotaComponent{{Type: "user", MatchType: kmsg.QuotasMatchTypeAny}}, 2},
		{false, []kadm.DescribeClientQuotaComponent{{Type: "user", MatchType: kmsg.QuotasMatchTypeDefault}}, 1},
		{false, []kadm.DescribeClientQuotaComponent{{Type: "user", MatchName: kmsg.StringPtr("alice")}}, 2},
		{false, []kadm.DescribeClientQuotaComponent{{Type: "ip", MatchType: kmsg.QuotasMatchTypeAny}}, 0},
	} {
		found, err := admin.DescribeClientQuotas(ctx, tt.strict, tt.parts)
		if err != nil || len(found) != tt.want {
			t.Errorf("filter %d finds %+v, want %d: %v", i, found, tt.want, err)
		}
	}
}

// A client that exceeds its quota gets its response immediately, but the node delays its next request. On a
// connection that has sent a group heartbeat, the delay is at most 2 s. Heartbeats themselves are not throttled.
func TestThrottle(t *testing.T) {
	t.Parallel()
	g := newGuard(allow(auth.All, auth.Topic, "t"), allow(auth.Describe, auth.Topic, "on-the-way"),
		allow(auth.All, auth.Group, theGroup), allow(auth.All, auth.Cluster, ""))
	b := startWith(t, guarded(g))
	b.topic(t, "t", 1, nil)
	wait := func(kind string, d time.Duration) {
		g.change(func() { g.waits = map[string]time.Duration{kind: d} })
	}
	r := b.as(t, "alice")
	req := produceTo(9, "t", 0, batch(0, "x"))
	wait("producer_byte_rate", 700*time.Millisecond)
	began := time.Now()
	if got := r.ask(req).(*kmsg.ProduceResponse); got.ThrottleMillis != 700 {
		t.Errorf("told to wait for %d ms", got.ThrottleMillis)
	}
	wait("", 0)
	r.ask(fetchFrom("t", 0, 0))
	if took := time.Since(began); took < 700*time.Millisecond {
		t.Errorf("heard again after %v", took)
	}
	if n := g.count("producer_byte_rate"); n < len(req.Topics[0].Partitions[0].Records) {
		t.Errorf("%d bytes counted", n)
	}

	// With a quota of 1 KiB per second, a fetch returns at most 1 KiB.
	g.change(func() { g.rates["consumer_byte_rate"] = 1 << 10 })
	for range 8 {
		r.put("t", 0, string(make([]byte, 500)))
	}
	fetch := fetchFrom("t", 0, 0)
	fetch.Topics[0].Partitions[0].PartitionMaxBytes = 1 << 20
	if n := len(r.ask(fetch).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches); n == 0 || n > 1<<10 {
		t.Errorf("a fetch of %d bytes", n)
	}

	wait("controller_mutation_rate", time.Millisecond)
	create := (&requirement{version: 7}).request(19, "late").(*kmsg.CreateTopicsRequest)
	create.Topics[0].NumPartitions, create.Topics[0].ReplicationFactor = 1, 1
	create.Topics[0].ReplicaAssignment, create.Topics[0].Configs = nil, nil
	wantCode(t, r.ask(create).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, kerr.ThrottlingQuotaExceeded)

	made := kmsg.NewPtrMetadataRequest()
	made.Version, made.AllowAutoTopicCreation = 7, true
	made.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("on-the-way")}}
	before := g.count("controller_mutation_rate")
	if got := r.ask(made).(*kmsg.MetadataResponse); got.ThrottleMillis != 1 || g.count("controller_mutation_rate") <= before {
		t.Errorf("a topic that is made on the way is not counted: %+v", got)
	}

	wait("request_rate", time.Hour)
	beat := (&requirement{version: 4}).request(12, "")
	if got := r.ask(beat).(*kmsg.HeartbeatResponse); got.ThrottleMillis != 0 {
		t.Errorf("a heartbeat waits for %d ms", got.ThrottleMillis)
	}
	began = time.Now()
	later := kmsg.NewPtrMetadataRequest()
	later.Version = 7
	if got := r.ask(later).(*kmsg.MetadataResponse).ThrottleMillis; got != 2000 {
		t.Errorf("a member is told to wait for %d ms", got)
	}
	wait("", 0)
	r.ask(beat)
	if took := time.Since(began); took < 2*time.Second {
		t.Errorf("a member's connection was heard after %v", took)
	}

	// Shutdown must not wait for a connection's throttle time to pass.
	wait("request_rate", time.Hour)
	slow := b.as(t, "alice")
	slow.ask(fetchFrom("t", 0, 0))
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	if err := b.listener.Shutdown(ctx); err != nil {
		t.Error(err)
	}
}
