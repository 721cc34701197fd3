package logobject

import (
	"fmt"
	"slices"
	"testing"
)

func TestPartsBeforeAGapFitTheEpochs(t *testing.T) {
	kept, discarded := Key{Link: Link{3, 1}}, Key{Link: Link{5, 2}, First: 3, ParentSum: 1}
	head := Key{Link: Link{9, 4}, First: 7, ParentSum: 3, Epoch: 1}
	listing := NewListing([]Key{kept, discarded, head})
	for start, want := range map[int64]string{3: "[7 3 0]", 4: "[7 3 0]", 5: "[7 5 3 0]"} {
		var firsts []int64
		for part := range listing.PartsIn(Ref{Head: head.Link}, Identity{Epochs: []EpochStart{{start, 1}}}) {
			firsts = append(firsts, part.First)
		}
		if fmt.Sprint(firsts) != want {
			t.Errorf("with a new epoch at %d, the parts begin at %v, want %s", start, firsts, want)
		}
	}
}

func TestSubstitutesEndAtTheSameLink(t *testing.T) {
	damaged := Key{Link: Link{9, 4}}
	before, last := Key{Link: Link{7, 3}, First: 5, ParentSum: 2}, Key{Link: damaged.Link, First: 7, ParentSum: 3}
	listing := NewListing([]Key{{Link: Link{4, 8}}, before, damaged, {Link: Link{9, 5}}, last})
	if got := listing.Substitutes(damaged); !slices.Equal(got, []Key{last, before}) {
		t.Error(got)
	}
}

func TestPartsBeforeAGapAreOfTheSameCopy(t *testing.T) {
	own, other := Key{Link: Link{3, 1}}, Key{Link: Link{5, 2}}
	head := Key{Link: Link{9, 4}, First: 7, ParentSum: 3}
	var id Identity
	for _, link := range []Link{own.Link, head.parent(), head.Link} {
		id.Add(link)
	}
	want := []Part{{Key: head}, {Key{Link: head.parent(), First: 3}, true}, {Key: own}}
	if got := slices.Collect(NewListing([]Key{own, other, head}).PartsIn(Ref{Head: head.Link}, id)); !slices.Equal(got, want) {
		t.Error(got)
	}
}
