package delivery

import (
	"math"
	"slices"
)

// operate applies one of an operator's changes, as far as the leader allows it in the job's state.
func (m *simulation) operate() {
	if len(m.log) == 0 {
		return
	}
	r := m.log[len(m.log)-1-m.rng.IntN(min(len(m.log), 15))]
	state := m.state.Job(r.Record).State
	switch n := m.rng.IntN(20); {
	case n == 0:
		m.purge(m.rng.IntN(2) == 0)
	case r.Offset < m.logStart:
	case n < 8 && (state.Unfinished() || state == Dead):
		m.state.Recall(r.Record)
		if m.state.Cancel(r.Offset) {
			m.canceled(r)
		}
	case n < 8:
	case state == Delayed:
		m.state.Recall(r.Record)
		if m.state.MakeDue(r.Offset) {
			r.changes, r.notBefore, r.madeDue = r.changes+1, 0, true
			deliveries := r.deliveries
			m.confirmFor(r, func() { r.dueUntil = deliveries + 1 })
		}
	case state == Dead && n < 12:
		m.state.RedriveOffsets([]int64{r.Offset})
		m.revived(r)
	case !state.Unfinished() && m.state.Resend(r.Record):
		m.revived(r)
		stale := slices.Clone(r.leases)
		r.stale = stale
		m.confirmFor(r, func() { r.staleConfirmed = stale })
	}
}

func (m *simulation) purge(includeDead bool) {
	var affected []*modelRecord
	for _, r := range m.log {
		state := m.state.Job(r.Record).State
		if state.Unfinished() && (r.Offset >= m.logStart || r.Offset < m.state.Next()) || includeDead && state == Dead {
			affected = append(affected, r)
		}
	}
	if n := m.state.Purge(m.logEnd, includeDead); n < int64(len(affected)) || !m.sparse && n != int64(len(affected)) {
		m.fail("purged %d of %d records", n, len(affected))
	}
	for _, r := range affected {
		m.canceled(r)
	}
}

func (m *simulation) canceled(r *modelRecord) {
	r.changes, r.canceled, r.lockedTo = r.changes+1, true, 0
	m.confirmFor(r, func() { r.cancelConfirmed = true })
}

// revived forgets how a record has ended. Until that is confirmed, a crash may bring the ending back.
func (m *simulation) revived(r *modelRecord) {
	r.changes, r.confirmed, r.cancelConfirmed, r.notBefore, r.madeDue = r.changes+1, false, false, 0, true
	deliveries := r.deliveries
	m.confirmFor(r, func() {
		if r.deliveries == deliveries && m.state.Job(r.Record).State.Unfinished() && r.Offset >= m.logStart {
			r.accepted, r.canceled = false, false
		}
	})
}

// confirmFor is confirm, unless an operator changes the record first.
func (m *simulation) confirmFor(r *modelRecord, f func()) {
	changes := r.changes
	m.confirm(func() {
		if r.changes == changes {
			f()
		}
	})
}

// checkJobs compares each lookup with what the clients know, and with that of a leader that takes over.
func (m *simulation) checkJobs() {
	var successor *State
	if !m.writing && !m.state.Dirty() {
		successor = m.load()
	}
	var dead []Job
	for _, r := range m.log {
		j := m.state.Job(r.Record)
		if j.State == Dead {
			dead = append(dead, j)
		} else if r.Offset < m.logStart {
			continue
		}
		switch {
		case j.State == Accepted && !r.accepted, j.State == Canceled && !r.canceled, j.State == Dead && !r.lettered,
			r.cancelConfirmed && j.State != Canceled && j.State != Done, r.confirmed && j.State != Accepted && j.State != Done,
			j.State == Delayed && r.deliveries < r.dueUntil, j.Deliveries > max(r.deliveries, 1),
			j.State == Done && m.cfg.MaxNotes == 0:
			m.fail("the job is %+v, and the clients know %+v", j, *r)
		case successor != nil && !j.State.Unfinished() && successor.Job(r.Record) != j:
			m.fail("the job is %+v, and after a crash %+v", j, successor.Job(r.Record))
		}
	}
	slices.SortFunc(dead, func(a, b Job) int { return b.Rank().Compare(a.Rank()) })
	var listed []Job
	for page := m.state.DeadJobs(DeadRank{Letter: math.MaxInt64}, 2); len(page) > 0; page = m.state.DeadJobs(page[len(page)-1].Rank(), 2) {
		listed = append(listed, page...)
	}
	if !slices.Equal(listed, dead) {
		m.fail("the dead jobs are %+v, but the list has %+v", dead, listed)
	}
}
