package meta

import (
	"slices"
	"strconv"
)

// RackSpace stores each broker's rack, keyed by broker id. An empty value means no rack. No command reads it:
// proposers choose assignments, so racks cannot make the state machines of different releases diverge. It
// must not be included in backups.
const RackSpace = "racks"

// SetRack returns the command that stores a broker's rack.
func SetRack(id NodeID, rack string) *SetEntry {
	return &SetEntry{Space: RackSpace, Key: strconv.Itoa(int(id)), Value: []byte(rack)}
}

// ForgetRack returns the command that deletes the rack of a removed broker.
func ForgetRack(id NodeID) *SetEntry {
	return &SetEntry{Space: RackSpace, Key: strconv.Itoa(int(id)), Delete: true}
}

// Rack returns a broker's rack, or "" if it has none, and whether the broker has stored it.
func (m *Image) Rack(id NodeID) (rack string, stored bool) {
	e, stored := m.Entry(RackSpace, strconv.Itoa(int(id)))
	return string(e.Value), stored
}

// HasRacks reports whether any registered broker has a rack.
func (m *Image) HasRacks() bool {
	for id := range m.brokers {
		if rack, _ := m.Rack(id); rack != "" {
			return true
		}
	}
	return false
}

// RacksPending reports whether racks are in use and a live broker has not reported its rack, or lack of one,
// yet. A placement made now could put two replicas into one rack.
func (m *Image) RacksPending() bool {
	for id, b := range m.brokers {
		if _, stored := m.Rack(id); !stored && b.Live() {
			return m.HasRacks()
		}
	}
	return false
}

// RackIndexes numbers the racks of the registered brokers from 0 to n-1. A broker without a rack
// counts as a separate rack.
func (m *Image) RackIndexes() (of map[NodeID]int, n int) {
	of = make(map[NodeID]int, len(m.brokers))
	named := map[string]int{}
	for _, b := range m.Brokers() {
		rack, _ := m.Rack(b.ID)
		i, ok := named[rack]
		if !ok || rack == "" {
			i, named[rack] = n, n
			n++
		}
		of[b.ID] = i
	}
	return of, n
}

// RackHealth counts the partitions that span fewer racks than they could, given the racks of all registered
// brokers, and how many of these are in a single rack. For a partition that is being moved, it uses the
// former replicas. It visits every partition, unless no broker has a rack.
func (m *Image) RackHealth() (underSpread, oneRack int) {
	if !m.HasRacks() {
		return 0, 0
	}
	of, n := m.RackIndexes()
	for _, t := range m.order {
		for i := range t.Partitions {
			replicas := t.Partitions[i].Replicas
			if former := t.Partitions[i].Former; len(former) > 0 {
				replicas = former
			}
			if racks := CountRacks(of, replicas); racks < min(len(replicas), n) {
				underSpread++
				if racks == 1 {
					oneRack++
				}
			}
		}
	}
	return underSpread, oneRack
}

// CountRacks returns the number of racks that the replicas span. The map of comes from RackIndexes.
func CountRacks(of map[NodeID]int, replicas []NodeID) (n int) {
	for i, id := range replicas {
		if !slices.ContainsFunc(replicas[:i], func(other NodeID) bool { return of[other] == of[id] }) {
			n++
		}
	}
	return n
}
