package server

import "testing"

func TestLeadersCompareByTheirListeners(t *testing.T) {
	byName := map[string]string{"in": "a:1", "internal": "b:2", "public": "[::1]:3"}
	leader := func() Leader { return Leader{Node: 1, HTTP: "first:1", listeners: packListeners(byName)} }
	l, node := leader(), NodeInfo{HTTP: "first:1", Listeners: Listeners{HTTP: byName}}
	for _, name := range []string{"", "in", "internal", "public", "unknown", "a:1"} {
		for _, via := range []Via{{Name: name}, {Name: name, First: true}} {
			if got, want := l.HTTPFor(via), node.HTTPFor(via); got != want {
				t.Errorf("HTTPFor(%+v) = %q, want %q", via, got, want)
			}
		}
		if l != leader() { // in the loop, because the order of a map varies
			t.Error("leaders with equal listeners differ")
		}
	}
	byName["public"] = "c:4"
	if l == leader() {
		t.Error("leaders with different listeners are equal")
	}
}
