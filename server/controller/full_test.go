package controller

import (
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
)

// tell has all brokers beat, those named with a full disk, and lets a period of
// care go by.
func (w *world) tell(full ...meta.NodeID) {
	w.now += w.core.rules.CareMs
	for _, b := range w.img.Brokers() {
		h := Heartbeat{Broker: b.ID, Epoch: b.Epoch, Healthy: true}
		for _, id := range full {
			h.Full = h.Full || id == b.ID
		}
		w.core.Heard(w.now, h)
	}
}

// wantLed holds leaders of single partitions, and who drains, against what is
// wanted.
func (w *world) wantLed(why string, by map[meta.ID]meta.NodeID, draining ...meta.NodeID) {
	w.t.Helper()
	for topic, leader := range by {
		if p := w.partition(topic); p.Leader != leader {
			w.t.Errorf("%s: %x is led by %d, want %d", why, topic[0], p.Leader, leader)
		}
	}
	for _, b := range w.img.Brokers() {
		want := false
		for _, id := range draining {
			want = want || id == b.ID
		}
		if b.Draining != want {
			w.t.Errorf("%s: broker %d drains: %v", why, b.ID, b.Draining)
		}
	}
}

// A broker with a full disk leads nothing that another one can, and leads again
// when it has had space for a while.
func TestFullDiskLeadsNothing(t *testing.T) {
	w := newWorld(t, 3)
	first, second, alone := w.topic(1, true, 1, 2, 3), w.topic(2, true, 2, 3, 1), w.topic(3, true, 1)
	home := map[meta.ID]meta.NodeID{first: 1, second: 2, alone: 1}
	away := map[meta.ID]meta.NodeID{first: 2, second: 2, alone: 1}
	w.core.Lead(w.now, w.img)
	w.tell()
	w.want(w.settle())
	w.tell(1)
	w.want(w.settle(), "*meta.SetEntry", "*meta.DrainBroker")
	w.wantLed("full", away, 1)

	w.core = NewCore(DefaultRules()) // the next controller goes on
	w.core.Lead(w.now, w.img)
	w.tell(1)
	w.want(w.settle())
	for range 29 {
		w.tell()
		w.want(w.settle())
	}
	w.wantLed("space for a moment", away, 1)
	w.tell()
	w.settle()
	w.tell()
	w.settle()
	w.wantLed("space", home)
	w.tell()
	w.want(w.settle())
	if noted, _ := w.img.Full(&meta.Broker{ID: 1}); noted {
		t.Error("the note stays")
	}
}

// With every disk full nobody is better than another: all stays as it is. The
// first that has space gets what it can lead at once.
func TestAllDisksFull(t *testing.T) {
	w := newWorld(t, 3)
	topics := map[meta.ID]meta.NodeID{w.topic(1, true, 1, 2, 3): 1, w.topic(2, true, 2, 3, 1): 2, w.topic(3, true, 3, 1, 2): 3}
	w.core.Lead(w.now, w.img)
	for range 5 {
		w.tell(1, 2, 3)
		w.want(w.settle())
	}
	w.wantLed("all full", topics)
	w.tell(1, 2)
	w.settle()
	for topic := range topics {
		topics[topic] = 3
	}
	w.wantLed("3 has space", topics, 1, 2)
	for range 5 {
		w.tell(1, 2, 3)
		w.want(w.settle())
	}
	w.wantLed("all full again", topics, 1, 2)
	for range 3 {
		w.tell(2, 3)
		w.settle()
	}
	for topic := range topics {
		topics[topic] = 1
	}
	w.wantLed("1 has space", topics, 2, 3)
}

// What an operator drains stays drained when there is space, and what one lets
// lead again although it is full is drained again.
func TestOperatorsDrainOfFullBroker(t *testing.T) {
	w := newWorld(t, 2)
	topic := w.topic(1, true, 1, 2)
	w.core.Lead(w.now, w.img)
	w.apply(&meta.DrainBroker{ID: 1, Draining: true})
	w.tell(1)
	w.want(w.settle())
	for range 40 {
		w.tell()
		w.want(w.settle())
	}
	w.wantLed("an operator's", map[meta.ID]meta.NodeID{topic: 2}, 1)
	w.apply(&meta.DrainBroker{ID: 1})
	w.tell(1)
	w.settle()
	w.wantLed("full", map[meta.ID]meta.NodeID{topic: 2}, 1)
}

// A broker of a release that does not tell counts as one with space; one that
// was not heard from does not.
func TestWhoHasSpace(t *testing.T) {
	w := newWorld(t, 2)
	w.topic(1, true, 1, 2)
	w.core.Lead(w.now, w.img)
	b, _ := w.img.Broker(1)
	w.now += 1000
	w.core.Heard(w.now, Heartbeat{Broker: 1, Epoch: b.Epoch, Healthy: true, Full: true})
	w.want(w.settle())
	if id := w.core.Successor(w.now, 1, []meta.NodeID{1, 2}, w.img); id != 0 {
		t.Errorf("successor %d", id)
	}
	w.heard(2)
	if id := w.core.Successor(w.now, 1, []meta.NodeID{1}, w.img); id != 0 {
		t.Errorf("successor %d has no vote", id)
	}
	if id := w.core.Successor(w.now, 1, []meta.NodeID{1, 2}, w.img); id != 2 {
		t.Errorf("successor %d", id)
	}
	if id := w.core.Successor(w.now, 1, []meta.NodeID{1, 2}, w.img); id != 0 {
		t.Errorf("named again at once: %d", id)
	}
	w.now += 1000
	w.want(w.settle(), "*meta.SetEntry", "*meta.DrainBroker")
}

func TestDiskHasSpaceAgainBeforeItsDrainIsApplied(t *testing.T) {
	w := newWorld(t, 3)
	home := map[meta.ID]meta.NodeID{w.topic(1, true, 1, 2, 3): 1}
	w.core.Lead(w.now, w.img)
	w.tell(1)
	w.apply(w.core.Next(w.now, w.img)) // the note
	drain := w.core.Next(w.now, w.img)
	w.core.handingOver = true
	w.tell()
	w.want(w.settle())
	w.apply(drain)
	w.core.handingOver = false
	for range 32 {
		w.tell()
		w.settle()
	}
	w.wantLed("space", home)
}
