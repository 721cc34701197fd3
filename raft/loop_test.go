package raft

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

func TestCallThatReturnedErrClosedNeverRuns(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	n := &Node{ctx: ctx, control: make(chan func(*Core))}
	result := make(chan error)
	go func() {
		result <- n.runOnLoop(func(*Core) error {
			t.Error("the call ran after its caller had returned")
			return nil
		})
	}()
	queued := <-n.control
	stop()
	if err := <-result; !errors.Is(err, ErrClosed) {
		t.Errorf("got %v, want ErrClosed", err)
	}
	queued(nil)
}

func TestCallReturnsIfItPanicsOnTheLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		n := &Node{ctx: ctx, control: make(chan func(*Core))}
		go func() {
			defer stop()
			defer func() { _ = recover() }()
			(<-n.control)(nil)
		}()
		if err := n.runOnLoop(func(*Core) error { panic("broken") }); !errors.Is(err, ErrClosed) {
			t.Errorf("got %v, want ErrClosed", err)
		}
	})
}
