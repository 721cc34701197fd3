package clustertime

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/peer"
)

const skew = 45 * time.Second

// walls returns a round of node 1, the controller. Node i+1 has the wall clock offsets[i], and further voters are down.
func walls(voters int32, uptime time.Duration, offsets ...time.Duration) round {
	r := round{uptime: uptime, controller: 1}
	for id := range voters {
		r.voters = append(r.voters, id+1)
	}
	r.nodes = r.voters
	for i, d := range offsets {
		r.readings = append(r.readings, reading{node: int32(i + 1), wall: span{d, d}})
	}
	return r
}

// with gives a node of the round a cluster time, and names the controller.
func (r round) with(controller, node int32, cluster span) round {
	r.controller, r.readings[node-1].cluster = controller, &cluster
	return r
}

func (r round) soleVoter() round {
	r.voters = r.voters[:1]
	return r
}

func TestNext(t *testing.T) {
	const second, step, unknown = time.Second, time.Second / slewDivisor, time.Duration(-1)
	running := state{known: true}
	for name, tc := range map[string]struct {
		before state
		round  round
		want   time.Duration
	}{
		"a single node starts with its clock":     {state{}, walls(1, 0, 0), 0},
		"a fast controller starts at the median":  {state{}, walls(3, 0, 0, -skew, -skew), -skew},
		"a majority that agrees is enough":        {state{}, walls(3, 0, 0, 0), 0},
		"a minority is not":                       {state{}, walls(3, time.Hour, 0), unknown},
		"a disagreement waits for the third":      {state{}, walls(3, 0, 0, -skew), unknown},
		"and then takes the earlier clock":        {state{}, walls(3, foundAfter, 0, -skew), -skew},
		"two nodes take the earlier clock":        {state{}, walls(2, 0, 0, -skew), -skew},
		"a sole voter waits for its learner":      {state{}, walls(2, 0, 0).soleVoter(), unknown},
		"but not for long":                        {state{}, walls(2, foundAfter, 0).soleVoter(), 0},
		"and is no majority":                      {running, walls(2, second, skew, 0).soleVoter(), 0},
		"a follower does not start a time":        {state{}, walls(3, 0, 0, 0, 0).with(2, 1, span{}), unknown},
		"a new controller continues a peer's":     {state{}, walls(3, 0, 0, 0, 0).with(1, 3, span{-skew, -skew}), -skew},
		"a follower takes the controller's":       {running, walls(3, 0, 0, 0, 0).with(2, 2, span{second, 2 * second}), second},
		"and ignores other nodes":                 {running, walls(3, 0, 0, 0, 0).with(2, 3, span{skew, skew}), 0},
		"a slow response moves nothing":           {running, walls(3, 0, 0, 0, 0).with(2, 2, span{-second, second}), 0},
		"the controller's clock jumps":            {running, walls(3, second, time.Hour, 0, 0), 0},
		"a fast clock while a node is down":       {running, walls(3, second, skew, 0), 0},
		"a slow clock while a node is down":       {running, walls(3, second, 0, -skew), 0},
		"a majority moves it gradually":           {running, walls(3, second, 0, skew, skew), step},
		"a single node's clock jumps ahead":       {running, walls(1, second, skew), step},
		"a single node's clock jumps back":        {running, walls(1, second, -skew), -step},
		"a majority that is far away moves it":    {running, walls(3, second, 0, time.Hour, 2*time.Hour), time.Hour},
		"a correction stops at the nearest clock": {running, walls(2, second, step/2, skew), step / 2},
	} {
		got := tc.before.next(tc.round)
		if got.known != (tc.want != unknown) || got.known && got.offset != tc.want {
			t.Errorf("%s: got %+v, want %v", name, got, tc.want)
		}
	}
}

func TestDifferences(t *testing.T) {
	r := walls(4, 0, 0, skew, skew, 0)
	r.readings[3].wall = span{0, 3 * skew} // a slow response proves no difference
	if got, want := r.differences(), (map[int32]time.Duration{1: -skew, 2: 0, 3: 0, 4: 0}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestLearn(t *testing.T) {
	for name, tc := range map[string]struct {
		err          error
		waits, ahead time.Duration
	}{
		"from the controller":   {},
		"from an older release": {err: &peer.Refusal{}, ahead: skew},
		"from nobody":           {err: errors.New("unreachable"), waits: startTimeout, ahead: skew},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, controller := time.Now(), New(1, time.Now)
			controller.state.Store(&state{known: true})
			c := New(2, func() time.Time { return time.Now().Add(skew) })
			c.Learn(t.Context(), Peers{
				Members: func() (int32, []int32, []int32) { return 1, []int32{1, 2}, nil },
				Read:    func(context.Context, int32) ([]byte, error) { return controller.Response(), tc.err },
			}, slog.New(slog.DiscardHandler))
			if waited, ahead := time.Since(began), time.Until(c.Now()); waited != tc.waits || ahead != tc.ahead {
				t.Errorf("%s: waited %v, and is %v ahead", name, waited, ahead)
			}
		})
	}
}

func FuzzDecodeReading(f *testing.F) {
	f.Add(New(1, time.Now).Response())
	f.Add(make([]byte, 2*timeSize+1))
	f.Fuzz(func(t *testing.T, b []byte) {
		sent := time.Unix(1e9, 0)
		if r, ok := decodeReading(1, b, sent, sent.Add(time.Second)); ok && r.wall.low > r.wall.high {
			t.Errorf("an empty range: %+v", r)
		}
	})
}
