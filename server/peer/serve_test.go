package peer_test

import (
	"context"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/peer/peertest"
)

// gated responds to a call when the channel that its payload names is closed. It groups only echo.
type gated map[string]chan struct{}

func (gated) Begin(_ context.Context, _ peer.Method, _ []byte, reply peer.Reply) func() {
	reply([]byte("alone"), false)
	return nil
}

func (g gated) BeginGrouped(ctx context.Context, m peer.Method, payload []byte, reply peer.Reply) (<-chan struct{}, func(), bool) {
	if m != echo {
		return nil, nil, false
	}
	name := string(payload)
	return g[name], func() {
		select {
		case <-g[name]:
			reply([]byte(name), ctx.Err() != nil)
		case <-ctx.Done():
			reply(nil, true)
		}
	}, true
}

// A grouped call waits for no other call of its message, and ends with the connection.
func TestGroupedCallsEndIndependently(t *testing.T) {
	gates := gated{"first": make(chan struct{}), "second": make(chan struct{}), "never": make(chan struct{})}
	var serving sync.WaitGroup
	var turn sync.Mutex
	caller := peer.NewCaller(func(context.Context) (peer.Conn, error) {
		mine, theirs := peertest.Pipe()
		serving.Go(func() { _ = peer.Serve(context.Background(), theirs, gates) })
		return mine, nil
	}).InTurns(&turn)
	defer serving.Wait()
	defer caller.Close()
	responses := make(chan string, 8)
	done := func(response []byte, _ error) { responses <- string(response) }
	turn.Lock()
	for _, name := range []string{"never", "second", "first", "second", "first"} {
		caller.Go(context.Background(), echo, []byte(name), done)
	}
	caller.Go(context.Background(), refuse, nil, done)
	turn.Unlock()
	expect := func(want ...string) {
		t.Helper()
		for _, w := range want {
			if got := <-responses; got != w {
				t.Fatalf("got %q, want %q", got, w)
			}
		}
	}
	expect("alone")
	close(gates["first"])
	expect("first", "first")
	close(gates["second"])
	expect("second", "second")
}
