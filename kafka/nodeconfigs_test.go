package kafka_test

import (
	"errors"
	"slices"
	"strconv"
	"strings"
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

// configOf describes the named config of topic or, if topic is empty, of broker. Broker 0
// selects the defaults for all nodes. there reports whether the config was found.
func configOf(t *testing.T, adm *kadm.Client, broker int32, topic, name string) (c kadm.Config, there bool) {
	t.Helper()
	ctx := within(t, 10*time.Second)
	var found kadm.ResourceConfigs
	var err error
	switch {
	case topic != "":
		found, err = adm.DescribeTopicConfigs(ctx, topic)
	case broker == 0:
		found, err = adm.DescribeBrokerConfigs(ctx)
	default:
		found, err = adm.DescribeBrokerConfigs(ctx, broker)
	}
	if err != nil || found[0].Err != nil {
		t.Fatalf("%v %v", found, err)
	}
	for _, c = range found[0].Configs {
		if c.Key == name {
			return c, true
		}
	}
	return kadm.Config{}, false
}

// alterNode sets a config of one broker, or of all brokers if broker is 0. An empty value deletes the config.
func alterNode(t *testing.T, adm *kadm.Client, broker int32, name, value string) error {
	t.Helper()
	change, brokers := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name}, []int32{broker}
	if value != "" {
		change.Op, change.Value = kadm.SetConfig, &value
	}
	if broker == 0 {
		brokers = nil
	}
	done, err := adm.AlterBrokerConfigs(within(t, 10*time.Second), []kadm.AlterConfig{change}, brokers...)
	if err != nil {
		t.Fatal(err)
	}
	return done[0].Err
}

// DescribeConfigs for a node returns the defaults of topic configs under the names that Kafka brokers use.
func TestNodeConfigsAreTold(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	adm := b.admin(t)
	for name, want := range map[string]string{
		"message.max.bytes": "1048588", "log.retention.ms": "604800000", "log.retention.hours": "168",
		"log.cleanup.policy": "delete", "log.segment.bytes": "268435456", "compression.type": "producer",
		"socket.request.max.bytes": "104857600", "connections.max.idle.ms": "600000",
	} {
		c, _ := configOf(t, adm, 1, "", name)
		if c.Value == nil || *c.Value != want || c.Source != kmsg.ConfigSourceDefaultConfig {
			t.Errorf("%s: %+v, want %s", name, c, want)
		}
	}
	if c, there := configOf(t, adm, 0, "", "message.max.bytes"); there {
		t.Errorf("nobody set it for all nodes: %+v", c)
	}
}

// The replication throttle configs of a node can be set and deleted in the way that kafka-reassign-partitions does it.
func TestThrottlesOfNodes(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	adm := b.admin(t)
	for _, name := range []string{
		"leader.replication.throttled.rate", "follower.replication.throttled.rate",
		"replica.alter.log.dirs.io.max.bytes.per.second",
	} {
		if err := alterNode(t, adm, 1, name, ""); err != nil {
			t.Errorf("%s, which nobody set, is cleared: %v", name, err)
		}
		if err := alterNode(t, adm, 1, name, "50000000"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		c, _ := configOf(t, adm, 1, "", name)
		if c.Value == nil || *c.Value != "50000000" || c.Source != kmsg.ConfigSourceDynamicBrokerConfig {
			t.Errorf("%s: %+v", name, c)
		}
		if err := alterNode(t, adm, 1, name, ""); err != nil {
			t.Error(err)
		}
		if c, there := configOf(t, adm, 1, "", name); there {
			t.Errorf("%s is left: %+v", name, c)
		}
	}
	for _, tt := range []struct {
		broker      int32
		name, value string
		want        error
	}{
		{1, "leader.replication.throttled.rate", "fast", kerr.InvalidConfig},
		{1, "listeners", "PLAINTEXT://:9092", kerr.InvalidConfig},
		{1, "listeners", "", nil},
		{1, "no.such", "", nil},
		{0, "log.cleanup.policy", "compact", kerr.InvalidConfig},
	} {
		if err := alterNode(t, adm, tt.broker, tt.name, tt.value); !errors.Is(err, tt.want) {
			t.Errorf("%s=%s: %v, want %v", tt.name, tt.value, err, tt.want)
		}
	}
}

// A topic that does not set a config inherits the node-level value. A value set for the
// individual node overrides the value set for all nodes.
func TestDefaultsOfTopics(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	adm := b.admin(t)
	b.topic(t, "plain", 1, nil)
	b.topic(t, "own", 1, map[string]string{"max.message.bytes": "3000"})
	for ctx := within(t, 20*time.Second); alterNode(t, adm, 0, "message.max.bytes", "1000") != nil; {
		// Retry, because the change is rejected until the cluster knows that no node runs an older release.
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			t.Fatal("defaults can't be set")
		}
	}
	limit := func(topic string) int {
		found, err := b.Broker.Topic(topic)
		if err != nil {
			t.Fatal(err)
		}
		return b.Broker.TopicLimits(found).MaxMessageBytes
	}
	check := func(want int, source kmsg.ConfigSource) {
		t.Helper()
		c, _ := configOf(t, adm, 0, "plain", "max.message.bytes")
		if limit("plain") != want || limit("own") != 3000 || c.Source != source {
			t.Errorf("limits %d and %d, want %d; %+v", limit("plain"), limit("own"), want, c)
		}
	}
	check(1000, kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	if err := alterNode(t, adm, 1, "message.max.bytes", "2000"); err != nil {
		t.Fatal(err)
	}
	check(2000, kmsg.ConfigSourceDynamicBrokerConfig)
	if c, _ := configOf(t, adm, 1, "", "message.max.bytes"); *c.Value != "2000" || len(c.Synonyms) != 3 {
		t.Errorf("%+v", c)
	}
	for _, broker := range []int32{1, 0} {
		if err := alterNode(t, adm, broker, "message.max.bytes", ""); err != nil {
			t.Fatal(err)
		}
	}
	check(1048588, kmsg.ConfigSourceDefaultConfig)
}

// Kafbat UI offers quotas if it finds a release of 2.6 or later. It offers to edit ACLs if it finds 2.3 or later,
// can list the ACLs, and has the Alter permission among the cluster's authorized operations.
func TestToolsFindTheBrokerVersion(t *testing.T) {
	t.Parallel()
	b := startWith(t, guarded(newGuard(
		allow(auth.Alter, auth.Cluster, ""), allow(auth.DescribeConfigs, auth.Cluster, ""))))
	client := b.client(t, kgo.SASL(plain.Auth{User: "alice", Pass: "alice-pw"}.AsMechanism()))
	ctx := within(t, 10*time.Second)

	c, _ := configOf(t, kadm.NewClient(client), 1, "", "inter.broker.protocol.version")
	if c.MaybeValue() != "4.0-IV3" {
		t.Errorf("inter.broker.protocol.version is %q", c.MaybeValue())
	}
	versions, err := (&kmsg.ApiVersionsRequest{ClientSoftwareName: "a", ClientSoftwareVersion: "1"}).RequestWith(ctx, client)
	if err != nil || !slices.ContainsFunc(versions.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == "metadata.version" && f.MaxVersionLevel == 25
	}) {
		t.Errorf("metadata.version is not that of Kafka 4.0: %+v, %v", versions, err)
	}
	cluster, err := (&kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: true, EndpointType: 1}).RequestWith(ctx, client)
	if err != nil || cluster.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationAlter) == 0 {
		t.Errorf("Alter is not an authorized operation: %+v, %v", cluster, err)
	}
}

func TestNodeConfigsAreDescribedAsInEffect(t *testing.T) {
	t.Parallel()
	var log logBuffer
	b := startWith(t, log.option)
	adm := b.admin(t)
	_, replicas, _ := b.Broker.Internals()
	limit := strconv.Itoa(min(64<<20, replicas.MaxBatchBytes()))
	for broker := range int32(2) {
		for _, tt := range []struct{ name, declared, want string }{
			{"unclean.leader.election.enable", "true", "false"}, {"message.max.bytes", "200000000", limit}, {"log.retention.ms", "5000", "5000"},
		} {
			if err := alterNode(t, adm, broker, tt.name, tt.declared); err != nil {
				t.Fatal(err)
			}
			if c, _ := configOf(t, adm, broker, "", tt.name); c.MaybeValue() != tt.want {
				t.Errorf("broker %d: %s is %s, want %s", broker, tt.name, c.MaybeValue(), tt.want)
			}
		}
	}
	if got := log.count("a node config asks for more"); got != 4 {
		t.Errorf("%d warnings, want 4", got)
	}
}

func TestOffsetRetentionOfANodeNamesItsAlternatives(t *testing.T) {
	t.Parallel()
	change := []kadm.AlterConfig{{Name: "offsets.retention.minutes", Value: new("43200")}}
	done, err := start(t, kafka.Limits{}).admin(t).AlterBrokerConfigs(within(t, 10*time.Second), change)
	if err != nil || !strings.Contains(done[0].ErrMessage, "--group-offset-retention, or set the group config offsets.retention.minutes") {
		t.Errorf("got %+v, %v", done, err)
	}
}
