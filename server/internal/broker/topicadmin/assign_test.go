package topicadmin

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
)

// laggingMetadata is a log whose entry n registers node n. Two entries are committed, but only Await applies them.
type laggingMetadata struct {
	metalog.Metadata
	image      *meta.Image
	controller meta.NodeID
	isolated   bool
}

func (m *laggingMetadata) View(f func(*meta.Image)) { f(m.image) }
func (m *laggingMetadata) Status() raft.Status      { return raft.Status{Leader: m.controller} }

func (m *laggingMetadata) ReadIndex(ctx context.Context) (uint64, error) {
	if m.isolated {
		<-ctx.Done()
	}
	return 2, ctx.Err()
}

func (m *laggingMetadata) Await(_ context.Context, index uint64) error {
	id := meta.ID{byte(index)}
	register := &meta.RegisterBroker{ID: meta.NodeID(index), Incarnation: id, Directory: id}
	_, _, _, err := m.image.Apply(index, meta.Encode(meta.Request{ID: id, Seq: m.image.Seq()}, register))
	return err
}

func TestPlacementIncludesANodeThatHasJustRegistered(t *testing.T) {
	for name, tc := range map[string]struct {
		metadata laggingMetadata
		want     string
		wait     time.Duration
	}{
		"connected":     {laggingMetadata{controller: 2}, "[[1] [2]]", 0},
		"isolated":      {laggingMetadata{controller: 2, isolated: true}, "[[1] [1]]", catchUpTimeout},
		"no controller": {laggingMetadata{isolated: true}, "[[1] [1]]", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, o := &tc.metadata, &domain.Options{Node: 1}
			m.image = meta.NewImage()
			if err := m.Await(t.Context(), 1); err != nil {
				t.Fatal(err)
			}
			log := metalog.New(o)
			log.Open(m)
			admin, start := New(o, log, nil, nil, nodes.New(t.Context(), o, log), nil), time.Now()
			got, err := admin.AssignWhenRegistered(t.Context(), domain.TopicSpec{Partitions: 2, ReplicationFactor: 1})
			if waited := time.Since(start); err != nil || fmt.Sprint(got) != tc.want || waited != tc.wait {
				t.Errorf("%s: got %v, %v after %v; want %s after %v", name, got, err, waited, tc.want, tc.wait)
			}
		})
	}
}
