package servertest

import (
	"testing"

	"github.com/chroniklog/chronik/server"
)

// Fetch must be able to leave a fence record out, which it can't in a stream.
func TestFetchDoesNotStreamBeforeAFence(t *testing.T) {
	parallel(t)
	n := restartedWith(t, 20)
	if _, err := n.Broker.SetFence(t.Context(), "t", 0, "token", nil); err != nil {
		t.Fatal(err)
	}
	found, err := n.Broker.LedLogs().Read(t.Context(), server.ReadRequest{Topic: "t", MaxBytes: 1 << 20, Stream: true})
	if found.Stream != nil {
		found.Stream.Close()
	}
	if err != nil || len(found.Batches) == 0 {
		t.Errorf("%d bytes, stream %v, %v; want batches", len(found.Batches), found.Stream != nil, err)
	}
}
