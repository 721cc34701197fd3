package mirror

import (
	"fmt"
	"testing"
	"time"
)

func TestEachStartOfAGroupGetsItsOwnWait(t *testing.T) {
	const interval = 10 * time.Second
	var g lateGroup
	for _, request := range []struct {
		second   int64
		released bool
	}{{0, false}, {1000, false}, {1009, false}, {1018, false}, {1027, false}, {1030, true}, {1039, true}, {1041, false}} {
		now := time.Unix(request.second, 0)
		g = g.at(now, interval).failed(now, interval)
		if g.released != request.released {
			t.Errorf("%+v: %+v", request, g)
		}
	}
	r := resumer{late: map[string]lateGroup{"released": g, "waited": {}}}
	r.endWait("released")
	r.endWait("waited")
	if len(r.late) != 1 || !r.late["released"].repeats {
		t.Errorf("after a success: %+v", r.late)
	}
	for n := range maxLateGroups - 1 {
		r.late[fmt.Sprint(n)] = lateGroup{repeats: true}
	}
	if !r.makeRoom(time.Now()) || len(r.late) != maxLateGroups-1 {
		t.Errorf("%d old warnings leave no room", len(r.late))
	}
}
