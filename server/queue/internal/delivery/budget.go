package delivery

// Approximate sizes in memory, including indexes.
const (
	WaitingBytes = 64  // of a record that is delayed or waits for its key, and is not parked
	GroupBytes   = 192 // of a group of parked records, or of its schedule
)

// Budget is a state's part of the node's memory. The zero value parks nothing, so that the pages keep version 1.
type Budget struct {
	// Resident records may be delayed before further ones are parked.
	Resident int
	// Ordered raises Resident with Config.OrderByKey. Pages store the keys of entries, but a new leader must read
	// those of parked records before it delivers a later one.
	Ordered int
	// Waiting replaces Config.MaxDelayed.
	Waiting int
	// Groups limits the groups of parked records.
	Groups int
	// KeyBits is the size of the key sets for each parked record.
	KeyBits int
	// TracebackBytes limits the tracebacks in notes. 0: none are added.
	TracebackBytes int
}

// Usage is what counts toward a Budget.
type Usage struct {
	Waiting, Groups int
	// Keys are the parked records that need room in a key set.
	Keys int
}

// SetBudget applies to what the state adds from now on.
func (s *State) SetBudget(b Budget) { s.budget = b }

// Usage takes constant time.
func (s *State) Usage() Usage {
	u := Usage{Waiting: s.waiting(), Groups: len(s.parked.groups) + s.parked.schedules}
	if s.cfg.OrderByKey {
		u.Keys = s.parked.count
	}
	return u
}

func (s *State) waiting() int { return s.count[delayed] + s.count[queued] }

// resident returns how many records may wait before delayed ones are parked.
func (s *State) resident() int {
	if s.cfg.OrderByKey {
		return max(s.budget.Resident, s.budget.Ordered)
	}
	return s.budget.Resident
}

func (s *State) maxWaiting() int {
	if s.budget == (Budget{}) {
		return s.cfg.MaxDelayed
	}
	return s.budget.Waiting
}

// margin is how far parked records that are due may take the waiting ones beyond their limit. New records that are
// due have twice as much, so they continue when the others stop.
func (s *State) margin() int { return s.budget.Waiting / 8 }

// hasSpareGroups keeps half of the groups for first deliveries, which need only one for each page.
func (s *State) hasSpareGroups() bool { return s.Usage().Groups < s.budget.Groups/2 }
