package meta

import (
	"errors"
	"slices"
	"testing"
)

// Until the cluster agrees on a newer version, the log and the store use only the previous release's formats.
func TestVersionsAreAgreedOn(t *testing.T) {
	w := newWorld(t)
	for id := NodeID(1); id <= 4; id++ {
		w.apply(&RegisterBroker{ID: id, Incarnation: ID{byte(id)}})
	}
	topic := ID{7}
	w.apply(&CreateTopic{ID: topic, Name: "t", Assignments: [][]NodeID{{1, 2, 3}}})
	move := func() *Partition {
		w.request(Request{Version: w.image.Version()}, &ReassignPartition{TopicID: topic, Target: []NodeID{4}})
		return &w.image.topics[topic].Partitions[0]
	}
	if p := move(); len(p.Former) > 0 || w.store[string(partitionKey(topic, 0))][0] != recordVersion {
		t.Fatalf("before: %+v", p)
	}
	w.apply(&ReassignPartition{TopicID: topic})
	w.apply(AgreeOn(commandVersion))
	if v := w.image.Version(); v != commandVersion {
		t.Fatalf("agreed on %d", v)
	}
	if p := move(); !slices.Equal(p.Former, []NodeID{1, 2, 3}) || !w.load().Equal(w.image) {
		t.Fatalf("after: %+v", p)
	}
	w.apply(AgreeOn(commandVersion + 1)) // as a newer release would; Version caps it
	if v := w.image.Version(); v != commandVersion {
		t.Fatalf("this release can't write %d", v)
	}
}

// A command is not written in a version that would lose the conditions under which
// it was proposed.
func TestConditionsNeedTheirVersion(t *testing.T) {
	c := &SetEntry{Space: "s", Key: "k", While: []EntryAt{{Space: "s", Key: "other"}}}
	_, got, err := Decode(Encode(Request{Version: Needs(c)}, c))
	if err != nil || !slices.Equal(got.(*SetEntry).While, c.While) {
		t.Errorf("%+v, %v", got, err)
	}
	if _, got, err = Decode(Encode(Request{Version: Needs(c) - 1}, c)); err != nil || got.(*SetEntry).While != nil {
		t.Errorf("the last release reads %+v, %v", got, err)
	}
	if v := Needs(&SetEntry{Space: "s", Key: "k"}); v != firstVersion {
		t.Errorf("without conditions it takes version %d", v)
	}
	c.While = make([]EntryAt, MaxConditions+1)
	if _, _, err := Decode(Encode(Request{}, c)); !errors.Is(err, ErrCorrupt) {
		t.Errorf("too many conditions: %v", err)
	}
}

// Entries are read and written in the previous release's encoding.
func TestEntriesOfTheLastRelease(t *testing.T) {
	raw := "\x03\x12" + "0123456789abcdef" + "\x02\x05" + "\x01s\x01k\x01v" + "\x00\x01\x07"
	r, c, err := Decode([]byte(raw))
	e, ok := c.(*SetEntry)
	if err != nil || !ok || e.Space != "s" || e.Key != "k" || string(e.Value) != "v" || !e.Check || e.IfVersion != 7 || e.While != nil {
		t.Fatalf("%+v, %v", c, err)
	}
	if again := string(Encode(r, c)); again != raw {
		t.Errorf("%q became %q", raw, again)
	}
}
