package proof

import (
	"context"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// keyStreams has the optional methods for the records of one key.
type keyStreams interface {
	PlaceKey(topic string, key []byte) (server.KeyPlacement, error)
	AllowExpiry(ctx context.Context, id server.TopicID) error
	AllowStreams(ctx context.Context, id server.TopicID) error
	KeyStream(ctx context.Context, topic string, p int32, key []byte, from int64) (partition.KeyStream, error)
	OfflinePartitions(topic string) []int32
	EraseKey(ctx context.Context, topic string, key []byte, purge bool) (server.Erasure, error)
	ErasureHolders(context.Context, server.Topic, server.Erasure) ([]server.Holder, error)
}

// PlaceKey is part of choosing partitions.
func (j watchingBroker) PlaceKey(topic string, key []byte) (server.KeyPlacement, error) {
	j.touch(context.Background(), "Broker.ChoosePartition", topic)
	return j.Broker.(keyStreams).PlaceKey(topic, key)
}

// AllowExpiry takes the id that a checked call has returned.
func (j watchingBroker) AllowExpiry(ctx context.Context, id server.TopicID) error {
	return j.Broker.(keyStreams).AllowExpiry(ctx, id)
}

// AllowStreams takes the id that a checked call has returned.
func (j watchingBroker) AllowStreams(ctx context.Context, id server.TopicID) error {
	return j.Broker.(keyStreams).AllowStreams(ctx, id)
}

func (j watchingBroker) KeyStream(ctx context.Context, topic string, p int32, key []byte, from int64) (partition.KeyStream, error) {
	j.touch(ctx, "Broker.KeyOffset", topic)
	return j.Broker.(keyStreams).KeyStream(ctx, topic, p, key, from)
}

func (j watchingBroker) OfflinePartitions(topic string) []int32 {
	j.touch(context.Background(), "Broker.Topic", topic)
	return j.Broker.(keyStreams).OfflinePartitions(topic)
}

// EraseKey needs the permission of a trim.
func (j watchingBroker) EraseKey(ctx context.Context, topic string, key []byte, purge bool) (server.Erasure, error) {
	j.touch(ctx, "Broker.Trim", topic)
	return j.Broker.(keyStreams).EraseKey(ctx, topic, key, purge)
}

func (j watchingBroker) ErasureHolders(ctx context.Context, t server.Topic, e server.Erasure) ([]server.Holder, error) {
	j.touch(ctx, "Broker.Topic", t.Name)
	return j.Broker.(keyStreams).ErasureHolders(ctx, t, e)
}
