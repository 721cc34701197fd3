package forward

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
)

func TestLinkedAppendNeedsItsPredecessor(t *testing.T) {
	c, l := connect(t)
	for _, step := range []struct {
		name        string
		link        partition.Link
		fails, want error
	}{
		{"the first", partition.Link{ID: 1}, nil, nil},
		{"after an accepted one", partition.Link{ID: 2, After: 1}, nil, nil},
		{"rejected", partition.Link{ID: 3, After: 2}, partition.ErrFenced, partition.ErrFenced},
		{"after a rejected one", partition.Link{ID: 4, After: 3}, nil, partition.ErrThrottled},
		{"after that", partition.Link{ID: 5, After: 4}, nil, partition.ErrThrottled},
		{"after a lost one", partition.Link{ID: 7, After: 6}, nil, partition.ErrThrottled},
	} {
		l.fails, l.asked = step.fails, nil
		_, err := c.Record(t.Context(), someID, &partition.RecordAppend{Link: step.link}, same).Wait(t.Context())
		if !errors.Is(err, step.want) || errors.Is(err, partition.ErrThrottled) != (l.asked == nil) {
			t.Errorf("%s: %v, want %v; the leader got %v", step.name, err, step.want, l.asked)
		}
	}
}

func TestAcceptedLinksAreLimited(t *testing.T) {
	var a acceptedLinks
	for id := range int64(2*maxLinks + 1) {
		a.add(id)
	}
	if a.has(maxLinks-1) || !a.has(maxLinks) {
		t.Errorf("holds %d ids, want the last %d", len(a.recent)+len(a.older), maxLinks+1)
	}
}
