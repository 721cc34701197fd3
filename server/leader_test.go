package server

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
)

// This node takes over a partition whose leader dies, and logs the messages that operators search for.
func TestFailoverHere(t *testing.T) {
	var log bytes.Buffer
	b := newBroker(t, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	propose := func(c meta.Command) {
		t.Helper()
		if _, err := b.meta.Propose(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	propose(&meta.RegisterBroker{ID: 2, Incarnation: [16]byte{9}, Directory: [16]byte{8}, HTTP: "two:1"})
	mustCreate(t, b, TopicSpec{Name: "t", Assignment: [][]NodeID{{2, 1}}})
	_, err := appendOne(t, b, "t", 0, plain("x"))
	var notLeader *NotLeaderError
	if !errors.As(err, &notLeader) || notLeader.Leader != 2 || notLeader.Addr != "two:1" {
		t.Fatalf("append while node 2 leads: %v", err)
	}
	if err := b.meta.ProposeAndAwait(t.Context(), "fence", &meta.FenceBroker{ID: 2}); err != nil {
		t.Fatal(err)
	}
	if res, err := appendOne(t, b, "t", 0, plain("x")); err != nil || res.Offset != 0 || res.LeaderEpoch != 1 {
		t.Errorf("append after the failover: %+v %v", res, err)
	}
	if info, err := b.Partition(t.Context(), "t", 0); err != nil || info.Leader != 1 || len(info.ISR) != 1 {
		t.Errorf("partition: %+v %v", info, err)
	}
	if c := b.Cluster(); c.UnderReplicatedPartitions != 1 || len(c.Nodes) != 2 || c.Nodes[1].Alive {
		t.Errorf("cluster: %+v", c)
	}
	for _, want := range []string{
		`msg="initializing partition metadata" topic=t`, `msg="leader timeout" topic=t partition=0 leader=2`,
		`msg="elected new leader" topic=t partition=0 leader=1 epoch=1 isr=[1]`,
	} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, log.String())
		}
	}
}

func TestLeadersCompareByTheirListeners(t *testing.T) {
	byName := map[string]string{"in": "a:1", "internal": "b:2", "public": "[::1]:3"}
	leader := func() Leader { return Leader{Node: 1, HTTP: "first:1", listeners: nodes.PackListeners(byName)} }
	l, node := leader(), NodeInfo{HTTP: "first:1", Listeners: Listeners{HTTP: byName}}
	for _, name := range []string{"", "in", "internal", "public", "unknown", "a:1"} {
		for _, via := range []Via{{Name: name}, {Name: name, First: true}} {
			if got, want := l.HTTPFor(via), node.HTTPFor(via); got != want {
				t.Errorf("HTTPFor(%+v) = %q, want %q", via, got, want)
			}
		}
		if l != leader() { // in the loop, because the order of a map varies
			t.Error("leaders with equal listeners differ")
		}
	}
	byName["public"] = "c:4"
	if l == leader() {
		t.Error("leaders with different listeners are equal")
	}
}
