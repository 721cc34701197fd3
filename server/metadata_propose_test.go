package server

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
)

func TestOnlyRequestedMetadataChangesCountAsWrites(t *testing.T) {
	b, ctx := newBroker(t, nil), TrackWrites(t.Context())
	_, autoCreated := b.ResolveTopic(ctx, "t", true)
	_, internal := b.EnsureInternalTopic(ctx, TopicSpec{Name: "__consumer_offsets"})
	_, _, allocated := b.AllocateProducerID(ctx)
	if err := errors.Join(autoCreated, internal, allocated); err != nil || MayHaveWritten(ctx) {
		t.Fatalf("side effects: %v, counted %v", err, MayHaveWritten(ctx))
	}
	if _, err := b.propose(ctx, &meta.DeleteTopic{ID: newTopicID()}); !errors.Is(err, ErrUnknownTopic) || MayHaveWritten(ctx) {
		t.Fatalf("a rejected command: %v, counted %v", err, MayHaveWritten(ctx))
	}
	if err := b.DeleteTopic(ctx, "t"); err != nil || !MayHaveWritten(ctx) {
		t.Errorf("an applied command: %v, counted %v", err, MayHaveWritten(ctx))
	}
}
