package servertest

import (
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/topicconfig"
)

func TestBrokerConfigsAreWhatANewTopicGets(t *testing.T) {
	parallel(t)
	for want, n := range map[string]*Node{
		"3 2": StartCluster(t, 3).Nodes[0],
		"1 1": Start(t, WithConfig(func(c *config.Config) { c.MinInsyncReplicas = 2 })),
	} {
		admin := kadm.NewClient(kafkaClient(t, []*Node{n}))
		topic, err := admin.CreateTopic(t.Context(), -1, -1, nil, "t")
		n.must(err)
		described, err := admin.DescribeBrokerConfigs(t.Context(), 1)
		n.must(err)
		reported := map[string]string{}
		for _, c := range described[0].Configs {
			reported[c.Key] = c.MaybeValue()
			if name := topicconfig.Default(c.Key); name != "" {
				if got := topic.Configs[name]; got.MaybeValue() != c.MaybeValue() {
					t.Errorf("%s is %s, but the topic has %s", c.Key, c.MaybeValue(), got.MaybeValue())
				}
			}
		}
		factor := reported["default.replication.factor"]
		if got := factor + " " + reported["min.insync.replicas"]; got != want || factor != strconv.Itoa(int(topic.ReplicationFactor)) {
			t.Errorf("the defaults are %s, want %s; the topic has %d replicas", got, want, topic.ReplicationFactor)
		}
	}
}
