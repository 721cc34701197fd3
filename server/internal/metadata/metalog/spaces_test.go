package metalog

import (
	"context"
	"errors"
	"testing"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
)

// emptyMetadata has no topics, and a controller that fails with err.
type emptyMetadata struct {
	Metadata
	err error
}

func (emptyMetadata) View(read func(*meta.Image))                   { read(meta.NewImage()) }
func (emptyMetadata) Await(context.Context, uint64) error           { return nil }
func (m emptyMetadata) Quorum(context.Context) (raft.Quorum, error) { return raft.Quorum{}, m.err }

func TestAbsenceNeedsTheController(t *testing.T) {
	for _, err := range []error{nil, errors.New("no controller")} {
		l := Log{Metadata: emptyMetadata{err: err}}
		if absent := l.PartitionAbsent(t.Context(), "t", 0); absent != (err == nil) {
			t.Errorf("with %v, the partition is absent: %t", err, absent)
		}
	}
}
