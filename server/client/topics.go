package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"time"
)

// Topic is a topic as the server describes it.
type Topic struct {
	ID                string            `json:"id"`
	Name              string            `json:"name"`
	Partitions        int32             `json:"partitions"`
	ReplicationFactor int16             `json:"replication_factor"`
	Configs           map[string]string `json:"configs"`                  // those that were set
	ConfigsHidden     bool              `json:"configs_hidden,omitempty"` // in a list: the user may not see Configs
	Internal          bool              `json:"internal"`
	CreatedAt         time.Time         `json:"created_at"`
	// EffectiveConfigs is every config with its value, when one topic is
	// described.
	EffectiveConfigs []ConfigEntry `json:"effective_configs,omitempty"`
	// WriteRules replaces EffectiveConfigs for a caller who may write, but not see the configs.
	WriteRules *WriteRules `json:"write_rules,omitempty"`
	// AutomaticReplication means that nobody has chosen ReplicationFactor, so it grows with the cluster.
	AutomaticReplication bool `json:"automatic_replication,omitempty"`
	// UnevenReplication means that some partitions have fewer replicas than ReplicationFactor.
	UnevenReplication bool `json:"uneven_replication,omitempty"`
	// Warnings are set in the response to a change that deletes records, moves keys or lowers durability.
	Warnings []string `json:"warnings,omitempty"`
}

// WriteRules are the configs that a writer needs to place and size its records.
type WriteRules struct {
	Partitioner     string `json:"partitioner"`
	MaxMessageBytes int    `json:"max_message_bytes"`
	Compacted       bool   `json:"compacted"`
	Validated       bool   `json:"validated,omitempty"` // records are checked against a schema
}

// ConfigEntry is one config of a topic.
type ConfigEntry struct {
	Name      string `json:"name"`
	Value     string `json:"value"`
	Default   string `json:"default"`
	IsDefault bool   `json:"is_default"`
}

// TopicSpec asks for a topic; zero fields take the server's defaults.
type TopicSpec struct {
	Name              string            `json:"name,omitempty"`
	Partitions        int32             `json:"partitions,omitempty"`
	ReplicationFactor int16             `json:"replication_factor,omitempty"`
	Configs           map[string]string `json:"configs,omitempty"`
}

// Partition is one partition of a topic: who has it and how far it reaches.
type Partition struct {
	Partition        int32   `json:"partition"`
	Leader           int32   `json:"leader"`
	LeaderEpoch      int32   `json:"leader_epoch"`
	Replicas         []int32 `json:"replicas"`
	ISR              []int32 `json:"isr"`
	LogStartOffset   int64   `json:"log_start_offset"`
	HighWatermark    int64   `json:"high_watermark"`
	LastStableOffset int64   `json:"last_stable_offset"`
	Bytes            int64   `json:"bytes"`
	// LocalStartOffset is the first offset on the leader's disk, and RemoteEndOffset the first that is not in
	// tiered storage. They and RemoteBytes are nil unless the topic is tiered.
	LocalStartOffset *int64 `json:"local_start_offset,omitempty"`
	RemoteEndOffset  *int64 `json:"remote_end_offset,omitempty"`
	RemoteBytes      *int64 `json:"remote_bytes,omitempty"`
	// WaitingFor is set while the partition is offline until one of these nodes returns.
	WaitingFor *[]int32 `json:"waiting_for,omitempty"`
	// UnderSpread is set if the replicas are in fewer racks than they could be.
	UnderSpread bool `json:"under_spread,omitempty"`
	// OffsetsUnknown: nobody leads the partition, or its leader did not answer.
	// The offsets and Bytes are 0 then, and left out of JSON.
	OffsetsUnknown bool `json:"-"`
}

// UnmarshalJSON notes whether there are offsets.
func (p *Partition) UnmarshalJSON(text []byte) error {
	type plain Partition
	var seen struct {
		HighWatermark *int64 `json:"high_watermark"`
	}
	if err := errors.Join(json.Unmarshal(text, (*plain)(p)), json.Unmarshal(text, &seen)); err != nil {
		return err
	}
	p.OffsetsUnknown = seen.HighWatermark == nil
	return nil
}

// MarshalJSON leaves out what is unknown.
func (p Partition) MarshalJSON() ([]byte, error) {
	type plain Partition
	if !p.OffsetsUnknown {
		return json.Marshal(plain(p))
	}
	return json.Marshal(struct { // whose own members hide those of plain
		plain
		LogStartOffset   *int64 `json:"log_start_offset,omitempty"`
		HighWatermark    *int64 `json:"high_watermark,omitempty"`
		LastStableOffset *int64 `json:"last_stable_offset,omitempty"`
		Bytes            *int64 `json:"bytes,omitempty"`
	}{plain: plain(p)})
}

// Partitions lists a topic's partitions in order.
func (c *Client) Partitions(ctx context.Context, topic string) ([]Partition, error) {
	var answer struct {
		Partitions []Partition `json:"partitions"`
	}
	err := c.Call(ctx, http.MethodGet, Path("topics", topic, "partitions"), nil, &answer)
	return answer.Partitions, err
}

// CreateTopic makes a new topic.
func (c *Client) CreateTopic(ctx context.Context, spec TopicSpec) (Topic, error) {
	return callFor[Topic](ctx, c, http.MethodPost, Path("topics"), spec)
}

// EnsureTopic makes a topic unless it exists.
func (c *Client) EnsureTopic(ctx context.Context, spec TopicSpec) (Topic, error) {
	name := spec.Name
	spec.Name = ""
	return callFor[Topic](ctx, c, http.MethodPut, Path("topics", name), spec)
}

// Topic describes one topic.
func (c *Client) Topic(ctx context.Context, name string) (Topic, error) {
	return callFor[Topic](ctx, c, http.MethodGet, Path("topics", name), nil)
}

// AlterTopic sets configs; a nil value returns a config to its default.
func (c *Client) AlterTopic(ctx context.Context, name string, configs map[string]*string) (Topic, error) {
	patch := struct {
		Configs map[string]*string `json:"configs"`
	}{configs}
	return callFor[Topic](ctx, c, http.MethodPatch, Path("topics", name), patch)
}

// AddPartitions raises the number of partitions to count. A compacted topic
// refuses without force, since keys then move.
func (c *Client) AddPartitions(ctx context.Context, name string, count int32, force bool) (Topic, error) {
	raise := struct {
		Count int32 `json:"count"`
		Force bool  `json:"force,omitempty"`
	}{count, force}
	return callFor[Topic](ctx, c, http.MethodPost, Path("topics", name, "partitions"), raise)
}

// TopicReplication is a new replication factor for a topic.
type TopicReplication struct {
	ReplicationFactor int16 `json:"replication_factor"`
	Throttle          int64 `json:"throttle_bytes_per_second,omitempty"` // of the copying to new replicas; 0: no limit
	ValidateOnly      bool  `json:"validate_only,omitempty"`             // check the request, and change nothing
}

// SetReplication starts to add or remove replicas of a topic's partitions. It does not wait until new replicas are in sync.
func (c *Client) SetReplication(ctx context.Context, name string, r TopicReplication) (Topic, error) {
	return callFor[Topic](ctx, c, http.MethodPut, Path("topics", name, "replication"), r)
}

// DeleteTopic removes a topic and its records.
func (c *Client) DeleteTopic(ctx context.Context, name string) error {
	return c.Call(ctx, http.MethodDelete, Path("topics", name), nil, nil)
}

// Topics calls yield with every topic whose name begins with prefix, in order
// of name, page by page, until it returns an error.
func (c *Client) Topics(ctx context.Context, prefix string, yield func(Topic) error) error {
	return eachItem(ctx, c, "topics", prefix, url.Values{"limit": {"500"}}, yield)
}
