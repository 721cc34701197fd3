package meta

import (
	"slices"
	"testing"
)

func TestAddTrim(t *testing.T) {
	for _, tt := range []struct {
		name string
		add  Trim
		want []Trim
	}{
		{"none", Trim{Epoch: 9}, []Trim{{80, 3}}},
		{"included", Trim{70, 3}, []Trim{{80, 3}}},
		{"higher", Trim{90, 4}, []Trim{{90, 4}}},
		{"of offsets that were used again", Trim{25, 5}, []Trim{{80, 3}, {25, 5}}},
	} {
		stored := []Trim{{80, 3}}
		p := Partition{Trims: stored}
		if p.addTrim(tt.add); !slices.Equal(p.Trims, tt.want) || stored[0] != (Trim{80, 3}) {
			t.Errorf("%s: %v, want %v; the earlier state has %v", tt.name, p.Trims, tt.want, stored)
		}
	}
	var p Partition
	for epoch := range int32(maxTrims + 1) {
		p.addTrim(Trim{Offset: int64(100 - epoch), Epoch: epoch})
	}
	if len(p.Trims) != maxTrims || p.Trims[0].Epoch != 1 {
		t.Errorf("the oldest was not dropped: %v", p.Trims)
	}
}
