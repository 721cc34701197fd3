package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/secret"
	"github.com/chroniklog/chronik/test/servertest"
)

// A change applies on every node when its command returns, or the command names the node.
func TestCommandsNameNodesThatLackAChange(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "chronik.secret")
	if err := secret.New(file, time.Now()); err != nil {
		t.Fatal(err)
	}
	var network servertest.Network
	c := servertest.StartCluster(t, 3, servertest.WithEnforced(), servertest.WithNetwork(&network),
		servertest.WithConfig(func(c *config.Config) { c.SecretFile = file }))
	controller := c.Nodes[0].Broker.Cluster().Controller
	front, follower := c.Nodes[controller-1], c.Nodes[controller%3]
	root := func(args ...string) result {
		return chronik(t, "", append(args, "--secret-file", file, "--server", strings.TrimPrefix(front.URL, "http://"))...)
	}
	for _, args := range [][]string{
		{"user", "create", "shop"}, {"acl", "deny", "shop", "read", "topic:t"}, {"acl", "deny", "shop", "read", "topic:t"},
	} {
		if got := root(args...); got.code != exitOK || strings.Contains(got.err, "not confirmed") {
			t.Fatalf("%s: %+v", args, got)
		}
		if got, want := follower.Node().Security().Accounts().Index, front.Node().Security().Accounts().Index; got != want {
			t.Errorf("%s: a node is at %d, want %d", args, got, want)
		}
	}
	network.CutOff(follower)
	defer network.Mend()
	for _, state := range []string{"alive", "fenced"} { // the first command waits until the node is fenced
		got := root("user", "alter", "shop", "--new-password")
		if got.code != exitOK || got.out == "" || !strings.Contains(got.err, fmt.Sprintf("node %d has not confirmed", controller%3+1)) {
			t.Errorf("a node that is cut off and %s: %+v", state, got)
		}
	}
}
