package spreader

import (
	"context"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
)

// instantMetadata applies each command when it is proposed.
type instantMetadata struct {
	metalog.Metadata
	image *meta.Image
	index uint64
	log   *metalog.Log
}

func (*instantMetadata) Await(context.Context, uint64) error { return nil }

func (m *instantMetadata) View(f func(*meta.Image)) { f(m.image) }

func (m *instantMetadata) Propose(_ context.Context, c meta.Command) (meta.Result, error) {
	m.index++
	res, _, _, err := m.image.Apply(m.index, meta.Encode(meta.Request{ID: meta.ID{byte(m.index)}, Seq: m.image.Seq()}, c))
	m.log.Advance(m.index)
	return res, err
}

func TestSpreadChangesTheThrottleOfItsOwnMovesOnly(t *testing.T) {
	o := &domain.Options{Node: 1}
	log := metalog.New(o)
	log.Open(&instantMetadata{image: meta.NewImage(), log: log})
	sp := New(o, log, nil, nil, nil)
	command := func(cmd meta.Command) {
		t.Helper()
		if _, err := log.Propose(t.Context(), cmd); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []byte{1, 2} {
		command(&meta.RegisterBroker{ID: int32(id), Incarnation: meta.ID{id}, Directory: meta.ID{id}})
	}
	topic := &meta.CreateTopic{ID: meta.ID{1}, Name: "t", Assignments: [][]domain.NodeID{{1}, {1}, {1}}}
	command(topic)
	move := func(p int32, throttle int64) *meta.ReassignPartition {
		return &meta.ReassignPartition{TopicID: topic.ID, Partition: p, Target: []domain.NodeID{2}, Throttle: throttle}
	}
	for p := range int32(2) {
		if err := sp.recordMoves(t.Context(), spreadRequest{StartedMs: 1}, []*meta.ReassignPartition{move(p, 1000)}); err != nil {
			t.Fatal(err)
		}
		command(move(p, 1000))
	}
	command(move(2, 1000)) // of a drain
	expect := func(r spreadRequest, want ...int64) {
		t.Helper()
		err := sp.updateThrottles(t.Context(), r)
		var got []int64
		log.View(func(img *meta.Image) {
			topics, _ := img.Topics("", "", 0)
			for _, p := range topics[slices.IndexFunc(topics, func(t *meta.Topic) bool { return t.ID == topic.ID })].Partitions {
				got = append(got, p.Throttle)
			}
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%+v: throttles %v, %v; want %v", r, got, err, want)
		}
	}
	expect(spreadRequest{StartedMs: 1, Throttle: 2000}, 2000, 2000, 1000)
	command(move(1, 500)) // an operator's choice
	expect(spreadRequest{StartedMs: 1, Throttle: 3000}, 3000, 500, 1000)
	expect(spreadRequest{StartedMs: 2}, 3000, 500, 1000) // a later spread
}
