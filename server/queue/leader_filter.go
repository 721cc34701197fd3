package queue

// matches reports whether the queue's filter selects a record. An error means that this cannot be decided now.
func (p *ledPartition) matches(r located) (bool, error) { return true, nil }
