package proof

import (
	"context"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// keyStreams has the optional methods for the records of one key.
type keyStreams interface {
	KeyPartitions(topic string, key []byte) ([]int32, partition.Layout, error)
	AllowExpiry(ctx context.Context, id server.TopicID) error
}

// KeyPartitions is part of choosing partitions.
func (j watchingBroker) KeyPartitions(topic string, key []byte) ([]int32, partition.Layout, error) {
	j.touch(context.Background(), "Broker.ChoosePartition", topic)
	return j.Broker.(keyStreams).KeyPartitions(topic, key)
}

// AllowExpiry takes the id that a checked call has returned.
func (j watchingBroker) AllowExpiry(ctx context.Context, id server.TopicID) error {
	return j.Broker.(keyStreams).AllowExpiry(ctx, id)
}
