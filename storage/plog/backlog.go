package plog

// BytesAfterState estimates how many bytes of the log follow its newest state snapshot (see SaveState). The
// partition has to replay these bytes when it opens the log. BytesAfterState does no I/O.
func (l *Log) BytesAfterState() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := l.start.Load()
	for _, ref := range l.states {
		from = max(from, ref.offset)
	}
	// share estimates how many bytes of the range [base, next) lie after the snapshot, assuming equal-sized records.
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
