package cluster

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
)

func TestOnlyTheFaultyNodeLooksDisconnected(t *testing.T) {
	quiet := reach{quiet: silentChecks}
	for name, tc := range map[string]struct {
		heardAgo    time.Duration
		thirdFenced bool
		reached     map[int32]reach
		want        bool
	}{
		"connected":                      {reached: map[int32]reach{2: {}, 3: {}}},
		"one other node is unreachable":  {reached: map[int32]reach{2: {}, 3: quiet}},
		"only heartbeats pass":           {reached: map[int32]reach{2: quiet, 3: quiet}, want: true},
		"the controller is unreachable":  {heardAgo: time.Minute, reached: map[int32]reach{2: quiet, 3: {}}, want: true},
		"no node reaches the controller": {heardAgo: time.Minute, thirdFenced: true, reached: map[int32]reach{2: quiet}},
	} {
		c := &Cluster{o: Options{Node: 1, Metadata: ledBy2{&registry{}}}}
		heard := time.Now().Add(time.Second - tc.heardAgo)
		c.heard.Store(&heard)
		if got := c.looksDisconnected([]meta.Broker{{ID: 1}, {ID: 2}, {ID: 3, Fenced: tc.thirdFenced}}, tc.reached); got != tc.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestDisconnectionDoesNotFlap(t *testing.T) {
	var d disconnection
	for _, step := range []struct {
		found  bool
		checks int
		want   bool
	}{
		{true, failChecks - 1, false}, {false, 1, false}, {true, failChecks - 1, false}, {true, 1, true},
		{false, recoverChecks - 1, true}, {true, 1, true}, {false, recoverChecks - 1, true}, {false, 1, false},
	} {
		for range step.checks {
			d.note(step.found)
		}
		if d.reported.Load() != step.want {
			t.Fatalf("after %+v", step)
		}
	}
}
