package metalog

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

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
		go func() { done <- l.AwaitIndex(ctx, 8) }()
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("a canceled wait: %v", err)
		}
	})
}
