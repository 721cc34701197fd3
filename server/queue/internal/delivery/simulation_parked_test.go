package delivery

import (
	"errors"
	"slices"
)

// Record implements Log, and sometimes fails.
func (m *simulation) Record(offset int64) (Record, bool, error) {
	if !m.repaired && m.rng.IntN(30) == 0 {
		m.pausedUntil = after(m.now, rereadPause)
		return Record{}, false, errors.New("unreadable")
	}
	return m.record(offset).Record, offset >= m.logStart, nil
}

// Exhausted implements Log.
func (m *simulation) Exhausted() bool { return m.rng.IntN(4) == 0 }

// changeBudget stands for an upgrade, and for other partitions that take and free memory.
func (m *simulation) changeBudget() {
	m.budget = Budget{Resident: m.rng.IntN(2), Waiting: 1 + m.rng.IntN(10), Groups: 1 + m.rng.IntN(30), KeyBits: MaxKeyBits >> m.rng.IntN(7)}
	m.budget.Ordered = m.rng.IntN(1 + m.budget.Waiting/2)
	m.state.SetBudget(m.budget)
	m.state.Maintain(m)
}

// checkChains compares the ends of the key chains with the entries.
func (m *simulation) checkChains() {
	s := m.state
	for _, e := range s.entries {
		if !m.cfg.OrderByKey || e.key == 0 || e.phase == removed {
			continue
		}
		_, hasSuccessor := s.keys.successor[e.offset]
		if chain := s.keys.ends[e.key]; e.behind == (chain.first == e.offset) || hasSuccessor == (chain.last == e.offset) {
			m.fail("%+v is in the chain %+v", e, chain)
		}
	}
}

// checkKeySets checks that a group matches all its keys, and no other if it claims to know them.
func (m *simulation) checkKeySets() {
	for _, g := range m.state.parked.groups {
		var has [simulatedKeys]bool
		for offset := range g.all() {
			has[m.record(offset).Key] = true
		}
		for key := uint64(1); key < simulatedKeys; key++ {
			if matches := g.keys.mayContain(newProbe(mix(key))); matches != has[key] && (has[key] || g.knowsKeys()) {
				m.fail("page %d has the keys %v, but the set %+v", g.page, has, g.keys)
			}
		}
	}
}

// checkProgress checks that a due record waits only for its key, or for a reason that the status shows.
func (m *simulation) checkProgress() {
	s := m.state
	m.checkChains()
	m.checkKeySets()
	if s.Ready() > 0 || s.CanUnpark() || s.HoldsParked() || m.now < m.pausedUntil {
		return
	}
	unfinished := int64(0)
	for _, r := range m.log {
		j := s.Job(r.Record)
		if r.Offset >= s.Next() || !j.State.Unfinished() {
			continue
		}
		unfinished++
		blocks := func(other *modelRecord) bool {
			e := s.find(other.Offset)
			return m.cfg.OrderByKey && r.Key != 0 && other.Key == r.Key &&
				(other.Offset < r.Offset && (e != nil || s.Parked(other.Offset)) || e != nil && !e.available())
		}
		g := s.parked.find(r.Offset)
		if j.State == Waiting && !j.Dying && (g != nil && !g.blocked || !slices.ContainsFunc(m.log, blocks)) {
			m.fail("offset %d is due, but is not delivered", r.Offset)
		}
	}
	_, canceled := s.notes.countMarks(s.next, maxOffset)
	if st := s.Status(); st.Waiting+canceled+st.Locked+st.Delayed != unfinished {
		m.fail("%d records are unfinished, but the status is %+v", unfinished, st)
	}
}
