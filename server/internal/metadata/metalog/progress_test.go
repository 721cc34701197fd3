package metalog

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
)

func TestAwaitIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(&domain.Options{})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		l.Applied(7, nil)
		go func() { done <- l.AwaitApplied(ctx) }()
		for _, index := range []uint64{6, 0} {
			l.Advance(index)
			if synctest.Wait(); len(done) > 0 {
				t.Fatalf("index 7 is reached after Advance(%d)", index)
			}
		}
		l.Advance(7)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		go func() { done <- l.awaitCache(ctx, 8) }()
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("a canceled wait: %v", err)
		}
	})
}

// silentMetadata applies each command at index 9, without an event.
type silentMetadata struct{ emptyMetadata }

func (silentMetadata) Propose(context.Context, meta.Command) (meta.Result, error) {
	return meta.Result{Index: 9}, nil
}

func TestCommitOfACommandThatChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(&domain.Options{})
		l.Open(silentMetadata{})
		l.Applied(7, nil)
		done := make(chan error, 1)
		go func() { done <- l.ProposeAndAwait(t.Context(), "repeat", &meta.SetRemoteRanges{}) }()
		if synctest.Wait(); len(done) > 0 {
			t.Fatal("it returned before the cache had the earlier change")
		}
		l.Advance(7)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}
