package queue

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/entries"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/queue/internal/statelog"
)

// laggingMetadata applies its pending commands only when the node catches up.
type laggingMetadata struct {
	metalog.Metadata
	image   *meta.Image
	index   uint64
	pending []meta.Command
}

func (m *laggingMetadata) View(read func(*meta.Image)) { read(m.image) }

func (m *laggingMetadata) Quorum(context.Context) (raft.Quorum, error) { return raft.Quorum{}, nil }

func (m *laggingMetadata) Await(context.Context, uint64) error {
	for _, cmd := range m.pending {
		m.index++
		res, _, _, err := m.image.Apply(m.index, meta.Encode(meta.Request{}, cmd))
		if err := cmp.Or(err, res.Err()); err != nil {
			return err
		}
	}
	m.pending = nil
	return nil
}

type clusterWithoutSecret struct{ Cluster }

func (clusterWithoutSecret) Secret() []byte { return nil }

func TestOnlyUnusedStateIsObsolete(t *testing.T) {
	q := sampleDefinition(2) // Partition 0 was reset, so it is in generation 2.
	kept, unsubscribed, deleted := q.Subscriptions["t"].TopicID, server.TopicID{8}, server.TopicID{9}
	m := &laggingMetadata{image: meta.NewImage(), pending: []meta.Command{
		&meta.RegisterBroker{ID: 1, Incarnation: meta.ID{1}},
		&meta.CreateTopic{ID: kept, Name: "t", Assignments: [][]meta.NodeID{{1}, {1}}},
		&meta.CreateTopic{ID: unsubscribed, Name: "u", Assignments: [][]meta.NodeID{{1}}},
		&meta.SetEntry{Space: server.QueueSpace, Key: q.Name, Value: encodeQueue(q)},
	}}
	log := metalog.New(&domain.Options{})
	log.Open(m)
	c := &Catalog{
		o: Options{Cluster: clusterWithoutSecret{}, Logger: slog.New(slog.DiscardHandler)}, entries: &entries.New(log, nil).Queues,
		notes: map[string]struct{}{}, byName: map[string]definition{},
	}
	live := []statelog.Key{{Queue: q.ID, Topic: kept, Generation: 2}, {Queue: q.ID, Topic: kept, Partition: 1, Generation: 1}}
	want := []statelog.Key{
		{Queue: q.ID, Topic: kept, Generation: 1},
		{Queue: q.ID, Topic: unsubscribed, Generation: 2},
		{Queue: q.ID, Topic: deleted, Generation: 2},
		{Queue: ID{9}, Topic: kept, Generation: 2},
	}
	if got, err := c.obsolete(t.Context(), slices.Concat(live, want)); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	m.pending = []meta.Command{&meta.SetEntry{Space: server.QueueSpace, Key: "unreadable", Value: []byte("?")}}
	if got, err := c.obsolete(t.Context(), want); err != nil || len(got) > 0 {
		t.Errorf("with an unreadable definition: %v, %v", got, err)
	}
}
