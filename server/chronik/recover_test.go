package main

import (
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/servertest"
)

// Nodes 3, 2 and 1 fail in that order, and node 2 does not return.
func TestClusterRecover(t *testing.T) {
	c := servertest.StartCluster(t, 3, servertest.WithNetwork(new(servertest.Network)),
		servertest.WithTuning(node.Tuning{Broker: server.Tuning{LogCheckGrace: 300 * time.Millisecond}}))
	t.Setenv("CHRONIK_SERVER", c.Nodes[0].URL)
	for name, replicas := range map[string][]server.NodeID{"waits": {1, 2, 3}, "lags": {2, 3}, "gone": {2}, "fine": {1}} {
		if _, err := c.Nodes[0].Broker.CreateTopic(t.Context(), server.TopicSpec{Name: name, Assignment: [][]server.NodeID{replicas}}); err != nil {
			t.Fatal(err)
		}
		must(t, "a\n", "produce", name)
	}
	// This one gets a leader that cannot commit.
	if _, err := c.Nodes[0].Broker.CreateTopic(t.Context(), server.TopicSpec{
		Name: "x", Assignment: [][]server.NodeID{{1, 2}}, Configs: map[string]string{"min.insync.replicas": "2"},
	}); err != nil {
		t.Fatal(err)
	}
	must(t, "a\n", "produce", "x")
	c.Stop(c.Nodes[2])
	must(t, "b\n", "produce", "waits")
	must(t, "b\n", "produce", "lags")
	c.Kill(c.Nodes[:2]...)
	started := make(chan error)
	go func() { started <- c.Nodes[2].Start(t.Context()) }()
	if first, third := c.Nodes[0].Start(t.Context()), <-started; first != nil || third != nil {
		t.Fatal(first, third)
	}
	t.Setenv("CHRONIK_SERVER", c.Nodes[2].URL)
	const lags, waits = "lags 0 3 2 any records from offset 1 ", "waits 0 1 2 any records from offset 2, only if node 1 has lost data on its disk "
	for _, step := range []struct {
		args string
		code int
		want string
	}{
		{"", exitUsage, "--dry-run"},
		{"--accept-data-loss --topic=", exitUsage, "is empty"},
		{"--dry-run --topic other", exitFailed, "unknown_topic"},
		{"--dry-run", exitFailed, "LOSS " + lags + waits},
		{"--dry-run --accept-data-loss -o json", exitFailed, `"offline":4,"failed":1`},
		{"--accept-data-loss --topic lags", exitOK, lags + "1 partition(s) recovered"},
		{"--accept-data-loss", exitFailed, "1 of 3 partition(s) are still offline"},
		{"--accept-data-loss --topic waits", exitOK, "no partition is offline"},
	} {
		got := chronik(t, "", strings.Fields("cluster recover "+step.args)...)
		if got.code != step.code || !strings.Contains(strings.Join(strings.Fields(got.out+got.err), " "), step.want) {
			t.Fatalf("%s: %+v, want %q", step.args, got, step.want)
		}
	}
	for name, want := range map[string]string{"waits": "a\nb\nc\n", "lags": "a\nc\n"} {
		must(t, "c\n", "produce", name)
		if got := must(t, "", "consume", name); got != want {
			t.Errorf("%s has %q", name, got)
		}
	}
}
