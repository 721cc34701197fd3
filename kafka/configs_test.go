package kafka_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/record"
)

// The topic configs that Apache Kafka's tools set are stored and returned by DescribeConfigs,
// even if they have no effect in Chronik.
func TestConfigsOfTools(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	ctx, adm := within(t, 30*time.Second), b.admin(t)
	for name, configs := range map[string]string{
		"streams-2.2": "cleanup.policy=delete segment.bytes=52428800 segment.index.bytes=52428800 segment.ms=600000 retention.ms=-1",
		"mirrored": "cleanup.policy=compact segment.jitter.ms=5 index.interval.bytes=8192 file.delete.delay.ms=1000 " +
			"compression.gzip.level=3 compression.lz4.level=3 compression.zstd.level=7 local.retention.ms=1000 " +
			"local.retention.bytes=1000 remote.log.copy.disable=true remote.log.delete.on.disable=true",
		"moved": "leader.replication.throttled.replicas=0:1,0:2 follower.replication.throttled.replicas=*",
	} {
		set := make(map[string]*string)
		for _, c := range strings.Fields(configs) {
			key, value, _ := strings.Cut(c, "=")
			set[key] = &value
		}
		if _, err := adm.CreateTopic(ctx, 1, 1, set, name); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		found, err := adm.DescribeTopicConfigs(ctx, name)
		if err != nil || found[0].Err != nil {
			t.Fatal(err, found)
		}
		for _, c := range found[0].Configs {
			want, wanted := set[c.Key]
			if wanted != (c.Source == kmsg.ConfigSourceDynamicTopicConfig) || wanted && *want != *c.Value {
				t.Errorf("%s: %+v", name, c)
			}
		}
	}
}

// Deleting a topic config succeeds even if it is not set, or exists only in other Kafka
// releases. MirrorMaker deletes every config that has its default value in the source cluster.
func TestDeletingUnsetConfigs(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	ctx, adm := within(t, 30*time.Second), b.admin(t)
	b.topic(t, "t", 1, map[string]string{"segment.jitter.ms": "5"})
	for _, name := range []string{"segment.jitter.ms", "retention.ms", "message.format.version"} {
		for _, alter := range []func([]kadm.AlterConfig) (kadm.AlterConfigsResponses, error){
			func(c []kadm.AlterConfig) (kadm.AlterConfigsResponses, error) {
				return adm.ValidateAlterTopicConfigs(ctx, c, "t")
			},
			func(c []kadm.AlterConfig) (kadm.AlterConfigsResponses, error) {
				return adm.AlterTopicConfigs(ctx, c, "t")
			},
		} {
			if done, err := alter([]kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: name}}); err != nil || done[0].Err != nil {
				t.Errorf("%s: %v %v", name, done, err)
			}
		}
	}
	if now, err := b.Broker.Topic("t"); err != nil || len(now.Configs) != 0 {
		t.Errorf("%v %v", now.Configs, err)
	}
	set := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "message.format.version", Value: kmsg.StringPtr("3.0")}}
	if done, err := adm.AlterTopicConfigs(ctx, set, "t"); err != nil || !errors.Is(done[0].Err, kerr.InvalidConfig) {
		t.Errorf("an unknown one was set: %v %v", done, err)
	}
}

// In DescribeConfigs, an empty list of config names selects all configs, as null does. Some clients cannot send null.
func TestDescribeConfigsByName(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	b.topic(t, "t", 1, nil)
	r := b.raw(t)
	for version := int16(1); version <= 4; version++ {
		count := func(names []string) int {
			req, want := kmsg.NewPtrDescribeConfigsRequest(), kmsg.NewDescribeConfigsRequestResource()
			want.ResourceType, want.ResourceName, want.ConfigNames = kmsg.ConfigResourceTypeTopic, "t", names
			req.Version, req.Resources = version, append(req.Resources, want)
			return len(r.ask(req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs)
		}
		got := []int{count(nil), count([]string{}), count([]string{"segment.ms", "retention.ms"}), count([]string{"no.such"})}
		if all := len(topicconfig.Describe(nil, 1)); !slices.Equal(got, []int{all, all, 2, 0}) {
			t.Errorf("version %d: %v configs", version, got)
		}
	}
}

// The topic's compression level applies to records from both Kafka and HTTP producers.
func TestCompressionLevels(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	r := b.raw(t)
	var words []string
	for i := range 3000 {
		words = append(words, fmt.Sprintf("%x", i*i*7919%65521))
	}
	text := strings.Join(words, " ")
	sizes := func(name, level string) (list []int) {
		b.topic(t, name, 1, map[string]string{"compression.type": "gzip", "compression.gzip.level": level})
		r.put(name, 0, text)
		b.put(t, name, text, "")
		got, err := b.Broker.LedLogs().Read(t.Context(), server.ReadRequest{Topic: name, MaxBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		for rest := got.Batches; len(rest) > 0; {
			h, err := record.ParseHeader(rest)
			if err != nil || h.Codec() != record.CodecGzip {
				t.Fatalf("%+v: %v", h, err)
			}
			list, rest = append(list, h.Size()), rest[h.Size():]
		}
		return list
	}
	fast, small := sizes("fast", "1"), sizes("small", "9")
	if len(fast) != 2 || len(small) != 2 || small[0] >= fast[0] || small[1] >= fast[1] {
		t.Errorf("batches of %v bytes at level 1, %v at 9", fast, small)
	}
}
