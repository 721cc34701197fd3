package proof

import (
	"context"

	"github.com/chroniklog/chronik/server"
)

// keyStreams has the optional methods for the records of one key.
type keyStreams interface {
	PlaceKey(topic string, key []byte) (server.KeyPlacement, error)
	AllowExpiry(ctx context.Context, id server.TopicID) error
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
