package meta

import "testing"

func withHealthEntry(value []byte) *Image {
	m := NewImage()
	m.setEntry(Entry{Space: HealthSpace, Key: "3", Value: value})
	return m
}

const storedHealth = "\x02\x04\x09\x03why"

func TestStoredHealth(t *testing.T) {
	want := BrokerHealth{State: SlowDisk, Failures: 2, Epoch: 9, Reason: "why"}
	if got := withHealthEntry([]byte(storedHealth)).BrokerHealth(3); got != want || string(SetHealth(3, want).Value) != storedHealth {
		t.Errorf("read %+v, wrote %q", got, SetHealth(3, want).Value)
	}
}

func FuzzHealth(f *testing.F) {
	f.Add([]byte(storedHealth))
	f.Add([]byte("\x09\x04\x09\x00"))
	f.Fuzz(func(t *testing.T, value []byte) {
		h := withHealthEntry(value).BrokerHealth(3)
		if cmd := SetHealth(3, h); h.State.String() == "" || !cmd.Delete && withHealthEntry(cmd.Value).BrokerHealth(3) != h {
			t.Errorf("%+v changes when it is stored", h)
		}
	})
}

func TestMoveAwaitsOnlyItsLastReplicas(t *testing.T) {
	p := Partition{ISR: []NodeID{1, 2}, Target: []NodeID{1, 3, 4}}
	if p.MoveAwaits([]NodeID{3}) || !p.MoveAwaits([]NodeID{3, 4}) || new(Partition).MoveAwaits([]NodeID{3}) {
		t.Errorf("wrong result for %+v", p)
	}
}
