package kafka_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/servertest"
)

// startShareGroups starts a node with the two-partition topic "jobs" and the consumer group theGroup.
// It returns the node and an administrator's connection once the group coordinator is ready.
func startShareGroups(t *testing.T, g kafka.Security, opts ...servertest.Option) (*broker, *raw) {
	t.Helper()
	b := startWith(t, guarded(g), opts...)
	b.topic(t, "jobs", 2, nil)
	admin := b.as(t, "admin")
	admin.makeGroup("jobs")
	return b, admin
}

// beat sends a ShareGroupHeartbeat for the member "m", and checks that the response has the error want.
func (r *raw) beat(want *kerr.Error, group string, epoch int32, topics ...string) *kmsg.ShareGroupHeartbeatResponse {
	r.t.Helper()
	resp := r.ask(&kmsg.ShareGroupHeartbeatRequest{
		Version: 1, GroupID: group, MemberID: "m", MemberEpoch: epoch, SubscribedTopicNames: topics,
	}).(*kmsg.ShareGroupHeartbeatResponse)
	wantCode(r.t, resp.ErrorCode, want)
	return resp
}

func (r *raw) describeShareGroup(group string) kmsg.ShareGroupDescribeResponseGroup {
	return r.ask(&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{group}}).(*kmsg.ShareGroupDescribeResponse).Groups[0]
}

// shareOffsets describes each partition of a share group as "TOPIC/PARTITION=START_OFFSET+LAG", separated by spaces.
func (r *raw) shareOffsets(group string) string {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Version: 1, Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	var list []string
	for _, t := range r.ask(req).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics {
		for _, p := range t.Partitions {
			wantCode(r.t, p.ErrorCode, nil)
			list = append(list, fmt.Sprintf("%s/%d=%d+%d", t.Topic, p.Partition, p.StartOffset, p.Lag))
		}
	}
	return strings.Join(list, " ")
}

// firstError sends a request, and checks that the first error code in the response is want. Nil means no error.
func (r *raw) firstError(want *kerr.Error, req kmsg.Request) {
	r.t.Helper()
	failed := slices.DeleteFunc(codes(reflect.ValueOf(r.ask(req))), func(code int16) bool { return code == 0 })
	wantCode(r.t, append(failed, 0)[0], want)
}

func shareReset(group, topic string, offset int64) kmsg.Request {
	return &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}},
	}}
}

func shareForget(group, topic string) kmsg.Request {
	return &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic}}}
}

// groupConfig builds a request that sets a group config, or deletes it if value is nil.
func groupConfig(group, name string, value *string) *kmsg.IncrementalAlterConfigsRequest {
	c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: value}
	if value == nil {
		c.Op = kmsg.IncrementalAlterConfigOpDelete
	}
	return &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{c},
	}}}
}

func (b *broker) definition(name string) *queue.Queue {
	q, _ := b.Node.Node().Queues().Lookup(name)
	return q
}

func (b *broker) define(t *testing.T, name string, s queue.Settings) *queue.Queue {
	t.Helper()
	q, _, err := b.Node.Node().Queues().Configure(t.Context(), name, func(*queue.Settings) (queue.Settings, error) { return s, nil })
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func TestShareHeartbeatMaintainsTheQueue(t *testing.T) {
	t.Parallel()
	b, r := startShareGroups(t, newGuard())
	r.beat(kerr.GroupIDNotFound, theGroup, 0, "jobs")
	r.beat(kerr.GroupIDNotFound, "s", 1, "jobs")
	r.beat(kerr.InvalidRequest, "s", 0, make([]string, queue.MaxTopics+1)...)
	r.beat(kerr.InvalidRequest, "s", 0, "__consumer_offsets")
	r.beat(kerr.InvalidRequest, strings.Repeat("s", queue.MaxNameBytes+1), 0, "jobs")
	if list := b.Node.Node().Queues().List(); len(list) != 0 {
		t.Fatalf("a rejected heartbeat has created %s", list[0].Name)
	}

	resp := r.beat(nil, "s", 0, "jobs", "later")
	want, first := queue.KafkaDefaults(), b.definition("s")
	if want.Topics = []string{"jobs"}; !reflect.DeepEqual(first.Settings, want) || resp.HeartbeatIntervalMillis != 5000 {
		t.Errorf("settings %+v, response %+v", first.Settings, resp)
	}
	if resp = r.beat(nil, "s", resp.MemberEpoch); resp.Assignment != nil || b.definition("s") != first {
		t.Errorf("a heartbeat without news changed the assignment or the queue: %+v", resp)
	}
	assigned := func(topic server.Topic, topics ...string) {
		t.Helper()
		resp = r.beat(nil, "s", resp.MemberEpoch, topics...)
		last := resp.Assignment.TopicPartitions[len(resp.Assignment.TopicPartitions)-1]
		if last.TopicID != topic.ID || len(last.Partitions) != int(topic.Partitions) {
			t.Errorf("the assignment of %+v is %+v", topic, last)
		}
		if got := b.definition("s").Settings.Topics; !slices.Equal(got, []string{"jobs", "later"}) {
			t.Errorf("the queue reads %v", got)
		}
	}
	assigned(b.topic(t, "later", 1, nil))
	if err := b.Broker.DeleteTopic(t.Context(), "later"); err != nil {
		t.Fatal(err)
	}
	again := b.topic(t, "later", 3, nil)
	assigned(again)
	assigned(again, "later")

	r.beat(nil, "s", -1)
	if err := b.Broker.DeleteTopic(t.Context(), "later"); err != nil {
		t.Fatal(err)
	}
	r.firstError(nil, shareForget("s", "later"))
	if got := b.definition("s").Settings.Topics; !slices.Equal(got, []string{"jobs"}) {
		t.Errorf("after deleting the offsets of a deleted topic, the queue reads %v", got)
	}
}

func TestShareMembersExpire(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	_, r := startShareGroups(t, newGuard(), servertest.WithClock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }))
	epoch := r.beat(nil, "s", 0, "jobs").MemberEpoch
	if g := r.describeShareGroup("s"); g.GroupState != "Stable" || len(g.Members) != 1 || g.Members[0].ClientID != "raw" {
		t.Errorf("with a member: %+v", g)
	}
	ahead.Store(int64(45 * time.Second))
	if g := r.describeShareGroup("s"); g.GroupState != "Empty" || len(g.Members) != 0 {
		t.Errorf("after the session timeout: %+v", g)
	}
	r.beat(kerr.UnknownMemberID, "s", epoch)
}

func TestShareGroupOffsetsAndDeletion(t *testing.T) {
	t.Parallel()
	b, r := startShareGroups(t, newGuard())
	for range 3 {
		r.put("jobs", 0, "x")
	}
	offsets := func(want string) {
		t.Helper()
		if got := r.shareOffsets("s"); got != want {
			t.Errorf("the offsets are %q, want %q", got, want)
		}
	}
	forget := shareForget("s", "jobs")
	remove := &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"s"}}
	r.beat(nil, "s", 0, "jobs")
	for _, req := range []kmsg.Request{shareReset("s", "jobs", 1), forget, remove} {
		r.firstError(kerr.NonEmptyGroup, req)
	}
	offsets("jobs/0=3+0 jobs/1=0+0")
	r.beat(nil, "s", -1)
	r.firstError(kerr.InvalidRequest, shareReset("s", "jobs", -1))
	r.firstError(nil, shareReset("s", "jobs", 1))
	offsets("jobs/0=1+2 jobs/1=0+0")
	r.firstError(nil, forget)
	offsets("")
	r.firstError(kerr.UnknownTopicOrPartition, forget)
	r.firstError(nil, remove)
	r.firstError(kerr.GroupIDNotFound, remove)
	if b.definition("s") != nil {
		t.Error("the queue remains")
	}
}

func TestShareConfigsBeforeTheFirstMember(t *testing.T) {
	t.Parallel()
	b, r := startShareGroups(t, newGuard())
	r.put("jobs", 0, "x")
	const reset = "share.auto.offset.reset"
	dryRun := groupConfig("s", reset, new("earliest"))
	dryRun.ValidateOnly = true
	r.firstError(nil, dryRun)
	r.firstError(nil, groupConfig("s", reset, nil))
	r.firstError(kerr.InvalidConfig, groupConfig("s", reset, new("none")))
	r.firstError(kerr.InvalidConfig, groupConfig("s", "group.share.session.timeout.ms", new("50000")))
	if b.definition("s") != nil {
		t.Fatal("a request that sets nothing has created the queue")
	}
	r.firstError(nil, groupConfig("s", reset, new("earliest")))
	r.firstError(nil, groupConfig("s", "share.heartbeat.interval.ms", new("7000")))
	resp := r.beat(nil, "s", 0, "jobs")
	if got := r.shareOffsets("s"); resp.HeartbeatIntervalMillis != 7000 || got != "jobs/0=0+1 jobs/1=0+0" {
		t.Errorf("offsets %q, response %+v", got, resp)
	}
	r.beat(nil, "unconfigured", 0, "jobs")
	list := &kmsg.ListConfigResourcesRequest{Version: 1, ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}}
	if got := r.ask(list).(*kmsg.ListConfigResourcesResponse).ConfigResources; len(got) != 1 || got[0].Name != "s" {
		t.Errorf("the groups with configs are %+v", got)
	}
}

// Adding a topic to a share group's queue exposes the topic's records to the queue's consumers, dead-letter topic or
// push endpoint. A member therefore needs more than the Describe permission to add a topic.
func TestShareMembersCannotDivertRecords(t *testing.T) {
	t.Parallel()
	g := &auditedGuard{guard: newGuard()}
	b, admin := startShareGroups(t, g)
	b.topic(t, "secret", 1, nil)
	s := queue.Defaults("http")
	s.Topics = []string{"jobs"}
	before := b.define(t, "http", s)
	s.DeadLetterTopic, s.Push = "", &queue.Push{URL: "http://hooks.invalid/", Concurrency: 1, Timeout: time.Second}
	s.Paused = true
	push := b.define(t, "push", s)
	r := b.as(t, "alice")
	grant := func(more ...auth.ACL) {
		g.grant(append(more, allow(auth.Read, auth.Group, "http"), allow(auth.Read, auth.Topic, "jobs"))...)
	}

	grant(allow(auth.Describe, auth.Topic, "secret"))
	r.beat(nil, "http", 0, "jobs", "secret")
	grant()
	if got := r.describeShareGroup("http"); got.ErrorCode != kerr.TopicAuthorizationFailed.Code || len(got.Members) != 0 {
		t.Errorf("a hidden topic is described: %+v", got)
	}
	r.beat(nil, "http", -1)
	grant(allow(auth.Read, auth.Topic, "secret"))
	g.take()
	r.beat(kerr.TopicAuthorizationFailed, "http", 0, "secret")
	if got := g.take(); len(got) != 1 || got[0].Operation != auth.Write || got[0].Resource.Name != "http.dead" {
		t.Errorf("recorded %+v", got)
	}
	r.firstError(kerr.TopicAuthorizationFailed, shareReset("http", "secret", 0))
	admin.beat(kerr.InvalidRequest, "push", 0, "secret")
	admin.firstError(kerr.InvalidRequest, shareReset("push", "secret", 0))
	admin.beat(nil, "push", 0, "jobs")
	if b.definition("http") != before || b.definition("push") != push {
		t.Fatal("a queue has changed")
	}

	grant(allow(auth.Read, auth.Topic, "secret"), allow(auth.Write, auth.Topic, "http.dead"))
	r.beat(nil, "http", 0, "secret")
	want := before.Settings
	want.DeadLetterOwner = &queue.Owner{Principal: "User:alice"}
	if got := b.definition("http").Settings.DeadLetterOwner; got != nil {
		want.DeadLetterOwner.Host = got.Host
	}
	if want.Topics = []string{"jobs", "secret"}; !reflect.DeepEqual(b.definition("http").Settings, want) {
		t.Errorf("the settings are %+v", b.definition("http").Settings)
	}
	grant()
	if got := r.shareOffsets("http"); strings.Contains(got, "secret") || !strings.Contains(got, "jobs") {
		t.Errorf("without Describe on one topic, the offsets are %q", got)
	}
}

// changeGuard is a fake Security that collects the changes that the listener reports to the audit log.
type changeGuard struct {
	*guard
	changes []string
}

func (g *changeGuard) RecordChange(who *auth.Identity, detail string, outcomeUnknown bool) {
	g.change(func() { g.changes = append(g.changes, fmt.Sprint(who.Principal, " ", detail, " ", outcomeUnknown)) })
}

func TestShareGroupChangesAreAudited(t *testing.T) {
	t.Parallel()
	g := &changeGuard{guard: newGuard()}
	_, r := startShareGroups(t, unproved{g})
	r.beat(kerr.InvalidRequest, "s", 0, "__consumer_offsets")
	// The second iteration changes nothing, so it must add no audit events.
	for range 2 {
		r.beat(nil, "s", 0, "jobs")
		r.firstError(nil, groupConfig("s", "share.delivery.count.limit", new("2")))
	}
	r.firstError(kerr.NonEmptyGroup, shareReset("s", "jobs", 0))
	r.beat(nil, "s", -1)
	r.firstError(nil, shareReset("s", "jobs", 0))
	r.firstError(nil, shareForget("s", "jobs"))
	r.firstError(nil, &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"s"}})
	want := []string{
		`User:admin create queue "s": topics=jobs false`,
		`User:admin alter queue "s": share.delivery.count.limit=2 false`,
		`User:admin reset queue "s": jobs/0=0 false`,
		`User:admin alter queue "s": topics= false`,
		`User:admin delete queue "s" false`,
	}
	g.change(func() {
		if !slices.Equal(g.changes, want) {
			t.Errorf("audited:\n%s", strings.Join(g.changes, "\n"))
		}
	})
}

// switchedCatalog is a QueueCatalog that reports queues as unavailable, as during a rolling
// upgrade, until upgraded is set.
type switchedCatalog struct {
	kafka.QueueCatalog
	upgraded atomic.Bool
}

func (c *switchedCatalog) Available() bool { return c.upgraded.Load() }

func TestShareVersionIsFinalizedAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	var catalog switchedCatalog
	r := startWith(t, func(o *kafka.Options) { catalog.QueueCatalog, o.Queues.Catalog = o.Queues.Catalog, &catalog }).raw(t)
	epoch := int64(0)
	for _, upgraded := range []bool{false, true} {
		catalog.upgraded.Store(upgraded)
		resp := r.ask(&kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "a", ClientSoftwareVersion: "1"}).(*kmsg.ApiVersionsResponse)
		finalized := slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
			return f.Name == "share.version" && f.MaxVersionLevel == 1
		})
		if finalized != upgraded || len(resp.SupportedFeatures) != 3 || resp.FinalizedFeaturesEpoch <= epoch {
			t.Errorf("upgraded %v: supported %+v, finalized %+v", upgraded, resp.SupportedFeatures, resp.FinalizedFeatures)
		}
		epoch = resp.FinalizedFeaturesEpoch
	}
}
