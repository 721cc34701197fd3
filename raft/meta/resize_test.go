package meta

import (
	"fmt"
	"testing"
)

func TestKeepPrefersTheLeaderThenSyncThenRacks(t *testing.T) {
	l := &loads{rack: map[NodeID]int{1: 0, 2: 0, 3: 1}}
	all := []NodeID{1, 2, 3}
	for _, tt := range []struct {
		p    Partition
		n    int
		want string
	}{
		{Partition{Replicas: all, ISR: all, Leader: 2}, 1, "[2]"},
		{Partition{Replicas: all, ISR: all, Leader: 1}, 2, "[1 3]"},
		{Partition{Replicas: all, ISR: all, Leader: 3}, 2, "[1 3]"},
		{Partition{Replicas: all, ISR: []NodeID{1, 2}, Leader: 1}, 2, "[1 2]"},
		{Partition{Replicas: all, ISR: []NodeID{3}}, 1, "[3]"},
		{Partition{Replicas: all, ISR: all, Leader: 1}, 4, "[1 2 3]"},
	} {
		if got := fmt.Sprint(l.keep(&tt.p, tt.n)); got != tt.want {
			t.Errorf("%d of %+v: %s, want %s", tt.n, tt.p, got, tt.want)
		}
	}
}
