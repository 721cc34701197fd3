package plog

// BytesAfterState estimates the size of the log after its newest snapshot, which the
// owner has to replay when it opens the log. It does no I/O.
func (l *Log) BytesAfterState() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := l.start.Load()
	for _, ref := range l.states {
		from = max(from, ref.offset)
	}
	// share assumes that the records of a range have equal sizes.
	share := func(bytes, base, next int64) int64 {
		if next <= max(from, base) {
			return 0
		}
		return int64(float64(bytes) * float64(next-max(from, base)) / float64(next-base))
	}
	n := share(l.pending, l.written(), l.end.Load())
	for _, s := range l.segs {
		n += share(s.End.Pos, s.Base, s.End.Next)
	}
	return n
}
