package meta

import (
	"errors"
	"fmt"
	"testing"
)

func TestSetEntriesIsAtomic(t *testing.T) {
	img := NewImage()
	for i, step := range []struct {
		changes []EntryChange
		while   []EntryAt
		err     error
		want    string
	}{
		{[]EntryChange{{"a", []byte{1}}, {"b", []byte{2}}}, []EntryAt{{"s", "a", 0}}, nil, "[{s a [1] 1} {s b [2] 1}]"},
		{[]EntryChange{{"a", []byte{3}}}, []EntryAt{{"s", "a", 0}}, ErrOvertaken, "[{s a [1] 1} {s b [2] 1}]"},
		{[]EntryChange{{"a", []byte{3}}, {"", []byte{4}}}, nil, ErrInvalidCommand, "[{s a [1] 1} {s b [2] 1}]"},
		{[]EntryChange{{"a", []byte{3}}, {"b", nil}, {"c", nil}}, []EntryAt{{"s", "a", 1}}, nil, "[{s a [3] 4}]"},
	} {
		cmd := &SetEntries{Space: "s", Changes: step.changes, While: step.while}
		res, _, events, err := img.Apply(uint64(i+1), Encode(Request{ID: ID{byte(i + 1)}, Seq: img.Seq()}, cmd))
		if got := fmt.Sprint(img.Entries("s")); err != nil || !errors.Is(res.Err(), step.err) || got != step.want {
			t.Fatalf("step %d: %s, %v, %v", i, got, res.Err(), err)
		}
		if (len(events) == 1) != (step.err == nil) {
			t.Errorf("step %d: events %v", i, events)
		}
	}
}
