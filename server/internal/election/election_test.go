package election

import (
	"slices"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
)

// log has one epoch, and nothing is known to be committed.
func log(epoch int32, end int64) *Log {
	return &Log{LastEpoch: epoch, End: end, Common: partition.EpochEnd{Epoch: epoch, End: end}}
}

func inSync(node int32, l *Log) Peer {
	return Peer{Node: node, InSync: true, Complete: true, Responded: l != nil, Log: l}
}

func eligible(node int32, l *Log) Peer {
	return Peer{Node: node, Complete: true, Responded: l != nil, Log: l}
}
func lagging(node int32, l *Log) Peer { return Peer{Node: node, Responded: l != nil, Log: l} }

func TestDecide(t *testing.T) {
	committed := &Log{LastEpoch: 1, End: 20, Committed: 15, Common: partition.EpochEnd{Epoch: 1, End: 20}}
	continued := &Log{LastEpoch: 2, End: 20, Common: partition.EpochEnd{Epoch: 1, End: 12}}
	diverged := &Log{LastEpoch: 2, End: 20, Common: partition.EpochEnd{Epoch: 1, End: 8}}
	oldRelease := Peer{Node: 2, InSync: true, Complete: true, Responded: true}
	for name, c := range map[string]struct {
		c         Comparison // Own defaults to 10 records of epoch 1
		action    Action
		successor int32
	}{
		"equal logs":              {Comparison{Peers: []Peer{inSync(2, log(1, 10)), inSync(3, log(1, 9))}}, Lead, 0},
		"the longest leads":       {Comparison{Peers: []Peer{inSync(2, log(1, 11)), inSync(3, log(1, 12))}}, Resign, 3},
		"epoch before length":     {Comparison{Peers: []Peer{inSync(2, log(2, 5)), inSync(3, log(1, 12))}}, Resign, 2},
		"empty log":               {Comparison{Own: *log(-1, 0), Peers: []Peer{eligible(2, log(0, 1)), lagging(3, nil)}}, Resign, 2},
		"emptied by a trim":       {Comparison{Own: *log(-1, 50), Peers: []Peer{inSync(2, log(1, 40))}}, Lead, 0},
		"silent member":           {Comparison{Peers: []Peer{inSync(2, log(1, 10)), inSync(3, nil)}}, Wait, 0},
		"silent for too long":     {Comparison{Peers: []Peer{inSync(2, log(1, 10)), inSync(3, nil)}, Expired: true}, Lead, 0},
		"offline lagging":         {Comparison{Peers: []Peer{inSync(2, log(1, 10)), lagging(3, nil)}}, Lead, 0},
		"older release":           {Comparison{Peers: []Peer{oldRelease, lagging(3, nil)}}, Lead, 0},
		"eligible may return":     {Comparison{Peers: []Peer{eligible(2, nil), lagging(3, log(1, 10))}}, Wait, 0},
		"eligible stays away":     {Comparison{Peers: []Peer{eligible(2, nil), lagging(3, log(1, 10))}, Expired: true}, LeadUnconfirmed, 0},
		"alone below min ISR":     {Comparison{Peers: []Peer{eligible(2, nil), lagging(3, nil)}, MinISR: 2, Expired: true}, Wait, 0},
		"alone with min ISR 1":    {Comparison{Peers: []Peer{lagging(2, nil)}, MinISR: 1, Expired: true}, LeadUnconfirmed, 0},
		"lagging continues it":    {Comparison{Peers: []Peer{lagging(2, continued)}}, Resign, 2},
		"lagging diverges":        {Comparison{Peers: []Peer{lagging(2, diverged)}}, Lead, 0},
		"own retention was first": {Comparison{Own: Log{Start: 5, End: 10, LastEpoch: 1}, Peers: []Peer{lagging(2, continued)}}, Resign, 2},
		"mixed cluster":           {Comparison{Peers: []Peer{inSync(2, log(1, 10)), lagging(3, continued)}, OnlyISR: true}, Lead, 0},
		"challenged":              {Comparison{Peers: []Peer{inSync(2, log(1, 10)), lagging(3, continued)}, Challenged: true}, Resign, 3},
		"two stale disks":         {Comparison{Peers: []Peer{inSync(2, log(1, 10)), lagging(3, committed)}}, Resign, 3},
		"stale, best is away":     {Comparison{Peers: []Peer{eligible(2, nil), lagging(3, committed)}, Expired: true}, Resign, 0},
		"knows it is short":       {Comparison{Own: Log{End: 10, Committed: 30, LastEpoch: 1}, Peers: []Peer{lagging(2, continued)}}, Resign, 0},
		"follower that is short":  {Comparison{Own: Log{End: 10, Committed: 30, LastEpoch: 1}}, Resign, 0},
	} {
		if c.c.Own == (Log{}) {
			c.c.Own = *log(1, 10)
		}
		if action, successor := c.c.Decide(); action != c.action || successor != c.successor {
			t.Errorf("%s: action %d with successor %d, want %d with %d", name, action, successor, c.action, c.successor)
		}
	}
}

// No timeout lets a suspect log lead, or hand over to a replica that may be incomplete.
func TestSuspectLogWaitsForACompleteReplica(t *testing.T) {
	continued := &Log{LastEpoch: 1, End: 12, Common: partition.EpochEnd{Epoch: 1, End: 12}}
	resigned := Peer{Node: 2, WasComplete: true, Responded: true, Log: log(1, 9)}
	for name, c := range map[string]struct {
		peers    []Peer
		required []int32
		action   Action
	}{
		"in-sync replica is offline":  {[]Peer{inSync(2, nil), lagging(3, log(1, 10))}, []int32{2}, Wait},
		"eligible replica is offline": {[]Peer{eligible(2, nil), lagging(3, log(1, 5))}, []int32{2}, Wait},
		"lagging replica is ahead":    {[]Peer{eligible(2, nil), lagging(3, continued)}, []int32{2}, Wait},
		"either complete replica":     {[]Peer{inSync(2, nil), eligible(3, nil), lagging(4, nil)}, []int32{2, 3}, Wait},
		"one of them confirms":        {[]Peer{inSync(2, nil), eligible(3, log(1, 10))}, nil, Lead},
		"only complete replica":       {[]Peer{lagging(2, nil), lagging(3, log(1, 5))}, []int32{2}, Wait},
		"all have responded":          {[]Peer{lagging(2, log(1, 5)), lagging(3, log(1, 5))}, nil, Lead},
		"predecessor was behind":      {[]Peer{resigned, lagging(3, nil)}, nil, LeadUnconfirmed},
	} {
		comparison := Comparison{Own: *log(1, 10), Peers: c.peers, Suspect: true, Expired: true}
		action, _ := comparison.Decide()
		if required := comparison.Required(); action != c.action || !slices.Equal(required, c.required) {
			t.Errorf("%s: action %d requiring %v, want %d requiring %v", name, action, required, c.action, c.required)
		}
	}
}

// The only complete replica has ten records of epoch 1. The other one has epoch 2 from offset 4 on.
func TestSuspectLogThatPartsFromALaterEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		suspect                      bool
		ownCommitted, theirCommitted int64
		action                       Action
		successor                    int32
	}{
		"the other's records are committed": {true, 4, 6, Resign, 2},
		"its own records are committed":     {true, 10, 4, Lead, 0},
		"an unclean election parted them":   {true, 10, 6, Resign, 0},
		"neither watermark tells":           {true, 4, 4, Resign, 0},
		"its disk is current":               {false, 4, 4, Lead, 0},
	} {
		theirs := &Log{LastEpoch: 2, End: 6, Committed: c.theirCommitted, Common: partition.EpochEnd{Epoch: 1, End: 4}}
		comparison := Comparison{Own: Log{LastEpoch: 1, End: 10, Committed: c.ownCommitted}, Peers: []Peer{lagging(2, theirs)}, Suspect: c.suspect}
		if action, successor := comparison.Decide(); action != c.action || successor != c.successor {
			t.Errorf("%s: action %d with successor %d, want %d with %d", name, action, successor, c.action, c.successor)
		}
	}
}

func TestUnclean(t *testing.T) {
	oldRelease := Peer{Node: 1, Responded: true}
	for name, c := range map[string]struct {
		peers []Peer
		want  int32
	}{
		"not the empty one":     {[]Peer{lagging(1, log(-1, 0)), lagging(2, log(0, 5)), lagging(3, log(0, 5))}, 2},
		"the longest":           {[]Peer{lagging(1, log(3, 5)), lagging(2, log(3, 6))}, 2},
		"complete among equals": {[]Peer{lagging(1, log(3, 5)), inSync(2, log(3, 5)), lagging(3, log(3, 5))}, 2},
		"longer than complete":  {[]Peer{lagging(1, log(3, 6)), inSync(2, log(3, 5))}, 1},
		"the highest epoch":     {[]Peer{lagging(1, log(3, 50)), lagging(2, log(4, 6)), inSync(3, nil)}, 2},
		"unknown before empty":  {[]Peer{oldRelease, lagging(2, log(-1, 0))}, 1},
		"records before others": {[]Peer{oldRelease, lagging(2, log(0, 1))}, 2},
		"corrupt":               {[]Peer{lagging(1, Corrupt()), lagging(2, log(-1, 0))}, 2},
		"only corrupt":          {[]Peer{lagging(1, Corrupt())}, 0},
		"nobody":                {[]Peer{inSync(1, nil)}, 0},
	} {
		if got := Unclean(c.peers); got != c.want {
			t.Errorf("%s: elected %d, want %d", name, got, c.want)
		}
	}
}
