package delivery

// Selection is a class of unfinished records.
type Selection string

// The selections. Each record of SelectRetrying is also waiting or delayed.
const (
	SelectUnfinished Selection = ""
	SelectWaiting    Selection = "waiting"
	SelectDelayed    Selection = "delayed"
	SelectLocked     Selection = "locked"
	SelectRetrying   Selection = "retrying"
)

// Has reports whether a job belongs to the selection.
func (sel Selection) Has(j *Job) bool {
	switch sel {
	case SelectUnfinished:
		return j.State.Unfinished()
	case SelectRetrying: // The attempts of a webhook during an outage leave only an error. A redrive keeps the old error.
		return (j.State == Waiting || j.State == Delayed) && !j.Dying && (j.Deliveries > 0 || j.LastError != "" && j.Redrives == 0)
	}
	return j.State.String() == string(sel)
}

// NextOf returns the first examined offset from an offset on that may belong to a selection, or Next if there is
// none. It reads no record, so it passes a parked record only if its whole group is ruled out.
func (s *State) NextOf(sel Selection, from int64) int64 {
	entries, groups := s.entries[s.search(from):], s.parked.groups[s.parked.search(pageOf(from)):]
	if sel == SelectLocked {
		groups = nil
	}
	// Both lists advance together, so that neither is searched far beyond the result.
	for found := s.next; ; {
		hasEntry, hasGroup := len(entries) > 0 && entries[0].offset < found, len(groups) > 0 && firstOffset(groups[0].page) < found
		switch {
		case hasGroup && (!hasEntry || firstOffset(groups[0].page) <= entries[0].offset):
			if groups[0].maySelect(sel, s.now) {
				for offset := range groups[0].between(from, found) {
					found = offset
					break
				}
			}
			groups = groups[1:]
		case hasEntry:
			if s.maySelect(sel, &entries[0]) {
				return entries[0].offset
			}
			entries = entries[1:]
		default:
			return max(found, from)
		}
	}
}

func (s *State) maySelect(sel Selection, e *entry) bool {
	isDelayed := e.available() && e.phase != ready && e.due > s.now
	switch sel {
	case SelectWaiting:
		return e.unfinished() && e.phase != locked && !isDelayed
	case SelectDelayed:
		return isDelayed
	case SelectLocked:
		return e.phase == locked
	case SelectRetrying:
		return e.available() && (e.failures > 0 || s.notes.get(e.offset).reason != "")
	}
	return e.unfinished()
}

func (g *group) maySelect(sel Selection, now int64) bool {
	switch sel {
	case SelectWaiting:
		return g.due <= now
	case SelectDelayed:
		return g.latest > now
	case SelectRetrying:
		return g.retry && !g.blocked
	}
	return true
}
