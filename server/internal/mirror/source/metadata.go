package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// Metadata describes the source cluster.
type Metadata struct {
	ClusterID string
	Brokers   []string // the advertised addresses
	BrokerIDs []int32
	Topics    map[string]Topic
}

// Topic is a topic of the source.
type Topic struct {
	ID       uuid.UUID // zero before Kafka 2.8, and with an older inter.broker.protocol.version
	Internal bool
	Err      error
	Leaders  []Leader // by partition
}

// Leader is the leader of a partition. Broker is -1 if there is none, and Epoch before Kafka 2.1.
type Leader struct{ Broker, Epoch int32 }

// Partition names a partition of the source.
type Partition = mirrorspec.SourcePartition

// Describe returns the named topics, or all if topics is nil. It never creates one.
func (c *Client) Describe(ctx context.Context, topics []string) (Metadata, error) {
	m, err := c.describe(ctx, c, topics)
	if err == nil {
		c.seeds.known.Store(new(c.seeds.known.Load().After(&m)))
	}
	return m, err
}

// DescribeAtEach returns each broker's view of the named topics. One that is cut off or lags has an old view.
func (c *Client) DescribeAtEach(ctx context.Context, brokers []int32, topics []string) ([]Metadata, error) {
	views := make([]Metadata, len(brokers))
	var g errgroup.Group
	g.SetLimit(16)
	for i, id := range brokers {
		g.Go(func() (err error) { views[i], err = c.describe(ctx, c.Broker(int(id)), topics); return err })
	}
	return views, g.Wait()
}

func (c *Client) describe(ctx context.Context, from kmsg.Requestor, topics []string) (Metadata, error) {
	req := kmsg.NewPtrMetadataRequest()
	if topics != nil {
		req.Topics = []kmsg.MetadataRequestTopic{}
	}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	answer, err := c.requestUntilSilent(ctx, from, req)
	if err != nil {
		return Metadata{}, fmt.Errorf("read the source's metadata: %w", err)
	}
	resp := answer.(*kmsg.MetadataResponse)
	m := Metadata{Topics: map[string]Topic{}}
	if resp.ClusterID != nil {
		m.ClusterID = fmt.Sprintf("%.200s", *resp.ClusterID)
	}
	for _, b := range resp.Brokers {
		m.Brokers = append(m.Brokers, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
		m.BrokerIDs = append(m.BrokerIDs, b.NodeID)
	}
	for _, t := range resp.Topics {
		topic := Topic{ID: t.TopicID, Internal: t.IsInternal, Err: kerr.ErrorForCode(t.ErrorCode)}
		slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
		for i, p := range t.Partitions {
			if topic.Leaders = append(topic.Leaders, Leader{p.Leader, p.LeaderEpoch}); int(p.Partition) != i {
				topic.Err = errors.New("the source's list of partitions is incomplete")
			}
		}
		if t.Topic != nil {
			m.Topics[*t.Topic] = topic
		}
	}
	return m, nil
}

// ErrReplaced means that the source's cluster or topic has another id.
var ErrReplaced = errors.New("the source was replaced")

// CheckCluster returns an ErrReplaced unless the cluster has the expected id.
func (m *Metadata) CheckCluster(want string) error {
	if m.ClusterID != want {
		return fmt.Errorf("%w: its cluster id is %q instead of %q", ErrReplaced, m.ClusterID, want)
	}
	return nil
}

// Find returns a topic, unless it is missing or is not the expected one.
func (m *Metadata) Find(name string, want mirrorspec.Identity) (Topic, error) {
	t, found := m.Topics[name]
	switch err := m.CheckCluster(want.ClusterID); {
	case err != nil:
		return t, err
	case !found:
		return t, fmt.Errorf("topic %q at the source: %w", name, kerr.UnknownTopicOrPartition)
	case t.Err != nil:
		return t, fmt.Errorf("topic %q at the source: %w", name, t.Err)
	case t.ID != want.TopicID && t.ID != uuid.Nil && want.TopicID != uuid.Nil:
		return t, fmt.Errorf("%w: topic %q was deleted and created again", ErrReplaced, name)
	}
	return t, nil
}

// Leader returns the leader of a partition, or an error if there is none.
func (t *Topic) Leader(p Partition) (Leader, error) {
	if int(p.Number) >= len(t.Leaders) || t.Leaders[p.Number].Broker < 0 {
		return Leader{}, fmt.Errorf("%s has no leader at the source", p)
	}
	return t.Leaders[p.Number], nil
}

// Config is the effective value of a topic config.
type Config struct {
	Value string
	Set   bool // on the topic itself
}

// Configs returns the configs of topics, and the errors of those whose configs are unreadable.
func (c *Client) Configs(ctx context.Context, topics []string) (configs map[string]map[string]Config, failed map[string]error) {
	configs, failed = map[string]map[string]Config{}, map[string]error{}
	for chunk := range slices.Chunk(topics, 500) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range chunk {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
		}
		resp, err := c.requestUntilSilent(ctx, c, req)
		for _, name := range chunk {
			failed[name] = cmp.Or(err, errOmitted)
		}
		if err != nil {
			continue
		}
		for _, r := range resp.(*kmsg.DescribeConfigsResponse).Resources {
			if failed[r.ResourceName] = kerr.ErrorForCode(r.ErrorCode); r.ErrorCode != 0 {
				continue
			}
			configs[r.ResourceName] = map[string]Config{}
			for _, config := range r.Configs {
				if config.Value != nil {
					configs[r.ResourceName][config.Name] = Config{*config.Value, config.Source == kmsg.ConfigSourceDynamicTopicConfig}
				}
			}
		}
	}
	return configs, failed
}

var errOmitted = errors.New("the source's response omits it")
