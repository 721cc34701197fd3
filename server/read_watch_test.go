package server

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
)

func TestWatchReportsItsPartition(t *testing.T) {
	b := newBroker(t, nil)
	mustCreate(t, b, TopicSpec{Name: "t", Partitions: 2})
	changed := []chan struct{}{make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{}, 1)}
	for i, p := range []int32{0, 1, 1} {
		cancel, err := b.Watch("t", p, func() { wake.Signal(changed[i]) })
		if err != nil {
			t.Fatal(err)
		}
		defer cancel()
	}
	if _, err := appendOne(t, b, "t", 1, plain("x")); err != nil {
		t.Fatal(err)
	}
	<-changed[1]
	<-changed[2]
	if len(changed[0]) > 0 {
		t.Error("a write to partition 1 is reported for partition 0")
	}
	if err := b.DeleteTopic(t.Context(), "t"); err != nil {
		t.Fatal(err)
	}
	<-changed[0]
	if _, err := b.Watch("t", 0, func() {}); !errors.Is(err, ErrUnknownTopic) {
		t.Errorf("watching a deleted topic: %v", err)
	}
}

// Live streams wait for nothing but this call.
func TestWatchReportsAShutdown(t *testing.T) {
	b := newBroker(t, nil)
	mustCreate(t, b, TopicSpec{Name: "t", Partitions: 1})
	changed := make(chan struct{}, 1)
	cancel, err := b.Watch("t", 0, func() {
		if wake.Closed(b.Draining()) {
			wake.Signal(changed)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer cancel()
	b.Drain()
	select {
	case <-changed:
	case <-time.After(20 * time.Second):
		t.Error("the watch has not reported the shutdown")
	}
}

// A node without a replica learns of changes only from the leader's await.
func TestAwaitEndsWhenTheTopicIsDeleted(t *testing.T) {
	b := newBroker(t, nil)
	mustCreate(t, b, TopicSpec{Name: "t", Partitions: 1})
	known, err := b.Offsets(t.Context(), "t", 0)
	if err != nil {
		t.Fatal(err)
	}
	e, part, _ := b.cache.Partition("t", 0)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := b.await(ctx, e, part, known)
		ended <- err
	}()
	if err := b.DeleteTopic(t.Context(), "t"); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; !errors.Is(err, ErrUnknownTopic) {
		t.Errorf("await: %v", err)
	}
}
