package kafka_test

import (
	"bytes"
	"log/slog"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
)

// described returns the values that DescribeConfigs reports.
func (r *raw) described(kind kmsg.ConfigResourceType, name string) map[string]string {
	req := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}}
	values := map[string]string{}
	for _, c := range r.ask(req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		values[c.Name] = *c.Value
	}
	return values
}

// logBuffer collects the lines that a listener logs at the default level.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBuffer) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

func (l *logBuffer) option(o *kafka.Options) { o.Logger = slog.New(slog.NewTextHandler(l, nil)) }

func TestTopicDeclarationsAreAcceptedAndDescribedAsInEffect(t *testing.T) {
	t.Parallel()
	var log logBuffer
	b := startWith(t, log.option)
	r := b.raw(t)
	topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: 1, ReplicationFactor: -1}
	configs := map[string][2]string{ // declared, in effect
		"min.insync.replicas": {"2", "1"}, "max.message.bytes": {"104857600", ""}, "unclean.leader.election.enable": {"true", "false"},
		"errors.deadletterqueue.group.enable": {"true", "true"}, "remote.copy.lag.ms": {"60000", "60000"},
		"remote.copy.lag.bytes": {"1000", "1000"}, "max.decompressed.message.bytes": {"1000", "1000"},
	}
	for name, values := range configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &values[0]})
	}
	r.firstError(nil, &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
	r.put("t", 0, "first")
	other := groupConfig("t", "retention.ms", new("-1"))
	other.Resources[0].ResourceType = kmsg.ConfigResourceTypeTopic
	r.firstError(nil, other)
	got := r.described(kmsg.ConfigResourceTypeTopic, "t")
	created, _ := b.Broker.Topic("t")
	configs["max.message.bytes"] = [2]string{1: strconv.Itoa(min(b.Broker.TopicLimits(created).MaxMessageBytes, 64<<20))}
	for name, values := range configs {
		if got[name] != values[1] {
			t.Errorf("%s is described as %s, want %s", name, got[name], values[1])
		}
	}
	if log.count("in_effect=") != 3 || log.count("config=min.insync.replicas declared=2 in_effect=1") != 1 {
		t.Errorf("logged %s", &log.text)
	}
}

func TestUnsupportedRequestsAreLoggedOnce(t *testing.T) {
	t.Parallel()
	var log logBuffer
	b := startWith(t, log.option)
	send := func(key, version byte, clientID string) {
		r := b.raw(t)
		r.write(append([]byte{0, 0, 0, byte(10 + len(clientID)), 0, key, 0, version, 0, 0, 0, 1, 0, byte(len(clientID))}, clientID...))
		r.closed()
	}
	for range 30 {
		send(19, 1, "billing")
	}
	send(88, 0, "streams")
	for i := range 30 {
		send(19, 0, strings.Repeat("x", i))
	}
	if log.count("api=CreateTopics api_key=19 version=1 supported_versions=2-7 client_id=billing") != 1 ||
		log.count("api_key=88 version=0 supported_versions=none client_id=streams") != 1 || log.count("unsupported request") != 20 {
		t.Errorf("logged %s", &log.text)
	}
}

func TestConsumerGroupConfigs(t *testing.T) {
	t.Parallel()
	b, r := startShareGroups(t, newGuard())
	set := map[string]string{
		"consumer.session.timeout.ms": "60000", "consumer.heartbeat.interval.ms": "6000", "offsets.retention.minutes": "43200",
		"consumer.assignor.offload.enable": "false", "streams.rack.aware.assignment.tags": "zone,rack",
	}
	for name, value := range set {
		r.firstError(nil, groupConfig("billing", name, &value))
	}
	r.firstError(kerr.InvalidConfig, groupConfig("billing", "consumer.session.timeout.ms", new("6000")))
	r.firstError(kerr.InvalidConfig, groupConfig("billing", "offsets.retention.minutes", new("0")))
	dryRun := groupConfig("billing", "offsets.retention.minutes", new("1"))
	dryRun.ValidateOnly = true
	r.firstError(nil, dryRun)
	partlyValid := groupConfig("billing", "offsets.retention.minutes", new("1"))
	partlyValid.Resources[0].Configs = append(partlyValid.Resources[0].Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "x", Value: new("1")})
	r.firstError(kerr.InvalidConfig, partlyValid)
	got := r.described(kmsg.ConfigResourceTypeGroupConfig, "billing")
	for name, value := range set {
		if got[name] != value {
			t.Errorf("%s is described as %q, want %q", name, got[name], value)
		}
	}
	joined := r.ask(&kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: "billing", MemberID: "m", RebalanceTimeoutMillis: 1000, SubscribedTopicNames: []string{"jobs"},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}).(*kmsg.ConsumerGroupHeartbeatResponse)
	if joined.ErrorCode != 0 || joined.HeartbeatIntervalMillis != 6000 || b.definition("billing") != nil {
		t.Errorf("the member gets %+v, and the queue is %+v", joined, b.definition("billing"))
	}
	list := &kmsg.ListConfigResourcesRequest{Version: 1, ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}}
	for _, want := range []int{1, 0} {
		if got := r.ask(list).(*kmsg.ListConfigResourcesResponse).ConfigResources; len(got) != want {
			t.Errorf("the groups with configs are %+v", got)
		}
		r.firstError(nil, resetGroupConfigs("billing"))
	}
}

func resetGroupConfigs(group string) kmsg.Request {
	return &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}}}
}

const letterTopicConfig, letterCopyConfig = "errors.deadletterqueue.topic.name", "errors.deadletterqueue.copy.record.enable"

func TestShareDeadLettersHaveKafkasForm(t *testing.T) {
	t.Parallel()
	const reject = 3
	j := startJobs(t, 1)
	m := j.member("m")
	j.producer.firstError(nil, groupConfig(theGroup, letterTopicConfig, new("dlq.jobs")))
	j.put(0, "omitted")
	m.want(m.waiting(), "0:0-0#1")
	m.want(m.acknowledgement(acked(0, 0, reject)), "")
	j.consume(t, "dlq.jobs", 1)
	j.producer.firstError(nil, groupConfig(theGroup, letterCopyConfig, new("true")))
	j.put(0, "copied")
	m.want(m.waiting(), "0:1-1#1")
	m.want(m.acknowledgement(acked(1, 1, reject)), "")
	for i, letter := range j.consume(t, "dlq.jobs", 2) {
		var context []string
		for _, h := range letter.Headers {
			if name, ok := strings.CutPrefix(h.Key, "__dlq.errors."); ok {
				context = append(context, name+"="+string(h.Value))
			}
		}
		want := "topic=jobs partition=0 offset=" + "01"[i:i+1] + " group=" + theGroup + " delivery.count=1 message=Offset rejected by client."
		if got := strings.Join(context, " "); got != want || string(letter.Value) != []string{"", "copied"}[i] {
			t.Errorf("letter %d has the value %q and %s", i, letter.Value, got)
		}
	}
}

func TestDeadLetterConfigsCannotDivertRecords(t *testing.T) {
	t.Parallel()
	g := newGuard()
	b, admin := startShareGroups(t, g)
	s := queue.Defaults("s")
	s.Topics = []string{"jobs"}
	b.define(t, "s", s)
	admin.firstError(nil, resetGroupConfigs("s"))
	if got := admin.described(kmsg.ConfigResourceTypeGroupConfig, "s"); got[letterTopicConfig] != "s.dead" || got[letterCopyConfig] != "true" {
		t.Errorf("the dead letters that were chosen over HTTP are described as %v", got)
	}
	r, divert := b.as(t, "alice"), groupConfig("s", letterTopicConfig, new("mine"))
	alter, read, write := allow(auth.AlterConfigs, auth.Group, "s"), allow(auth.Read, auth.Topic, "jobs"), allow(auth.Write, auth.Topic, "mine")
	g.grant(alter, write)
	r.firstError(kerr.ClusterAuthorizationFailed, divert)
	if topic, shown := r.described(kmsg.ConfigResourceTypeGroupConfig, "s")[letterTopicConfig]; shown {
		t.Errorf("the hidden topic %s is described", topic)
	}
	g.grant(alter, read)
	r.firstError(kerr.TopicAuthorizationFailed, divert)
	g.grant(alter, read, write)
	r.firstError(nil, divert)
	if got := b.definition("s").Settings; got.DeadLetterTopic != "mine" || got.DeadLetterOwner.Principal != "User:alice" {
		t.Errorf("the settings are %+v", got)
	}
}

func TestDeadLetterTopicDoesNotChangeTheFormOfLetters(t *testing.T) {
	t.Parallel()
	const reject = 3
	j := startJobs(t, 1)
	m := j.member("m")
	overHTTP := func(topic string) {
		s := j.definition(theGroup).Settings
		s.DeadLetterTopic, s.DeadLetterOwner = topic, &queue.Owner{Principal: "User:creator"}
		j.define(t, theGroup, s)
	}
	overKafka := func(topic *string) { j.producer.firstError(nil, groupConfig(theGroup, letterTopicConfig, topic)) }
	wantCopy := func(want string) {
		t.Helper()
		if got := j.producer.described(kmsg.ConfigResourceTypeGroupConfig, theGroup)[letterCopyConfig]; got != want {
			t.Errorf("%s is %s, want %s", letterCopyConfig, got, want)
		}
	}
	overHTTP("first")
	before := j.definition(theGroup).Settings
	overKafka(new("first"))
	if after := j.definition(theGroup).Settings; !reflect.DeepEqual(before, after) {
		t.Errorf("the same topic has changed %+v to %+v", before, after)
	}
	overKafka(new("second"))
	wantCopy("true")
	j.put(0, "payload")
	m.want(m.waiting(), "0:0-0#1")
	m.want(m.acknowledgement(acked(0, 0, reject)), "")
	if letter := j.consume(t, "second", 1)[0]; string(letter.Value) != "payload" {
		t.Errorf("the letter has the value %q", letter.Value)
	}
	overKafka(nil)
	overKafka(new("third"))
	wantCopy("true")

	j.producer.firstError(nil, groupConfig(theGroup, letterCopyConfig, nil))
	overHTTP("fourth")
	wantCopy("false")
}

func TestReadingOwnDeadLettersIsRejectedWithARemedy(t *testing.T) {
	t.Parallel()
	var log logBuffer
	b := startWith(t, log.option)
	b.topic(t, "jobs", 1, nil)
	admin := b.as(t, "admin")
	admin.makeGroup("jobs")
	admin.firstError(nil, groupConfig("loop", letterTopicConfig, new("jobs")))
	resp := admin.beat(kerr.InvalidRequest, "loop", 0, "jobs")
	const remedy = "use another group id, or set the group config " + letterTopicConfig
	if !strings.Contains(*resp.ErrorMessage, remedy) || log.count(remedy) != 1 {
		t.Errorf("got %+v and %d log lines", resp, log.count(remedy))
	}
}
