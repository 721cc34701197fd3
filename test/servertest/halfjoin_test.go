package servertest

import (
	"context"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/wait"
)

// A node that joins and can't be reached at the address that it gave is a
// member, and never a broker: topics are made without it.
func TestClusterHalfJoined(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 1)
	stray := c.Prepare(WithConfig(func(cfg *config.Config) { cfg.PeerAdvertise = c.freeAddr() }))
	ctx, cancel := context.WithCancel(t.Context())
	joining := make(chan error, 1)
	go func() { joining <- stray.tryStartWithin(ctx) }()
	wait.Until(t, "it is a member", func() bool {
		return slices.Contains(c.Nodes[0].Broker.Cluster().RaftLearners, 2)
	})
	begin := time.Now()
	a := call(t, c.Nodes[0], "POST /v1/topics", `{"name":"t"}`, jsonType).want(t, http.StatusCreated)
	t.Logf("%v: %s", time.Since(begin), a.body)
	produce(t, c.Nodes[0], "t", "x")
	cancel()
	if err := <-joining; err == nil {
		t.Error("it started")
	}
}
