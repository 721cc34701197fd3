package copier

import (
	"testing"

	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

func TestSuspectFrom(t *testing.T) {
	const end = 30
	epochs := []mirrorspec.Epoch{{Epoch: -1}, {Epoch: 2, Start: 10}, {Epoch: 5, Start: 20}}
	for name, c := range map[string]struct {
		epochs []mirrorspec.Epoch
		answer source.EpochEnd
		want   int64
	}{
		"a clean election":                    {epochs, source.EpochEnd{Epoch: 5, End: 40}, end},
		"exactly the copied records":          {epochs, source.EpochEnd{Epoch: 5, End: end}, end},
		"the last epoch was cut":              {epochs, source.EpochEnd{Epoch: 5, End: 25}, 25},
		"an older epoch goes on for longer":   {epochs, source.EpochEnd{Epoch: 2, End: 40}, 20},
		"two epochs are lost":                 {epochs, source.EpochEnd{Epoch: 1, End: 15}, 10},
		"the source knows no epochs":          {epochs, source.EpochEnd{Epoch: -1, End: -1}, 10},
		"the log ends with a skipped gap":     {append(epochs[:3:3], mirrorspec.Epoch{Epoch: -1, Start: 25}), source.EpochEnd{Epoch: -1, End: 40}, end},
		"a failover has lost all stored ones": {nil, source.EpochEnd{Epoch: -1, End: 40}, 0},
	} {
		if from, suspect := suspectFrom(c.epochs, c.answer, end); from != c.want || suspect != (c.want < end) {
			t.Errorf("%s: from %d, suspect %v", name, from, suspect)
		}
	}
}
