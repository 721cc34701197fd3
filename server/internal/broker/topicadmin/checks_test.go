package topicadmin

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
)

func TestCheckAssignment(t *testing.T) {
	brokers := []domain.NodeID{1, 2, 3}
	for _, bad := range [][][]domain.NodeID{{{}}, {{1}, {1, 2}}, {{1, 1}}, {{1}, {4}}} {
		if err := checkAssignment(bad, brokers); !errors.Is(err, domain.ErrInvalidReplication) {
			t.Errorf("%v: %v", bad, err)
		}
	}
	if err := checkAssignment([][]domain.NodeID{{1, 2}, {3, 1}}, brokers); err != nil {
		t.Error(err)
	}
}

// The caller's partition count can be older than the metadata.
func TestPartitionLimitCountsATopicOnce(t *testing.T) {
	m, o := &laggingMetadata{image: meta.NewImage()}, &domain.Options{MaxPartitions: 2}
	if err := m.Await(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	create := &meta.CreateTopic{ID: meta.ID{1}, Name: "t", Assignments: [][]domain.NodeID{{1}, {1}}}
	if _, _, _, err := m.image.Apply(2, meta.Encode(meta.Request{ID: meta.ID{2}, Seq: m.image.Seq()}, create)); err != nil {
		t.Fatal(err)
	}
	a := &Admin{o: o, meta: metalog.New(o)}
	a.meta.Open(m)
	for _, tc := range []struct {
		name     string
		from, to int32
		want     error
	}{{"t", 0, 2, nil}, {"t", 1, 2, nil}, {"t", 1, 3, domain.ErrInvalidPartitions}, {"other", 0, 1, domain.ErrInvalidPartitions}} {
		if err := a.checkPartitions(tc.name, tc.from, tc.to); !errors.Is(err, tc.want) {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}
