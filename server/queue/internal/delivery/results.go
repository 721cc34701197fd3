package delivery

// How a delivery ends.
const (
	ResultAccepted    = "accepted"
	ResultReleased    = "released"
	ResultRejected    = "rejected"
	ResultPostponed   = "postponed"
	ResultReturned    = "returned" // the worker has not run the record
	ResultLockExpired = "lock_expired"
	ResultTimeout     = "timeout"
	ResultCanceled    = "canceled" // also by a purge or a trim
)

// Result is the end of a watched delivery.
type Result struct {
	Lease   uint64
	Outcome string
	Failure string // the reason, if the delivery has failed
	Dead    bool   // it is a rejection, or the last that Config.MaxDeliveries allows
}

// Watch makes TakeResults return one Result for the delivery of a locked record.
func (s *State) Watch(offset int64) { s.locks.at(offset).watched = true }

// TakeResults returns the results since its last call.
func (s *State) TakeResults() []Result {
	results := s.results
	s.results = nil
	return results
}

// report precedes the change of the record. Only its first call for a delivery has an effect.
func (s *State) report(e *entry, outcome, failure string) {
	if e.phase != locked {
		return
	}
	l := s.locks.at(e.offset)
	if !l.watched {
		return
	}
	l.watched = false
	dead := outcome == ResultRejected || failure != "" && int(e.failures)+1 >= s.cfg.MaxDeliveries
	s.results = append(s.results, Result{l.lease, outcome, failure, dead})
}
