package plog

import (
	"cmp"
	"time"
)

const (
	// directTime is about what a direct write adds to a commit cycle. It pays off if a second write would take longer.
	directTime = 2 * time.Millisecond
	// A write to the journal shows the disk's latency up to latencyBytes, and its bandwidth from bandwidthBytes on.
	latencyBytes   = 16 << 10
	bandwidthBytes = 64 << 10
)

// directBytes is Options.DirectBytes, or less on a disk with little bandwidth.
func (s *Store) directBytes() int64 { return cmp.Or(s.measuredDirect.Load(), s.opts.DirectBytes) }

// writeBehindBytes limits Options.WriteBehindBytes to a few direct writes, or to one on a disk with little bandwidth.
// Such a write also syncs the log's earlier journaled bytes, and its commit cycle must not wait long for those.
func (s *Store) writeBehindBytes() int64 {
	if !s.opts.directDefault {
		return s.opts.WriteBehindBytes
	}
	limit := s.directBytes()
	if limit == s.opts.DirectBytes {
		limit *= 4
	}
	return min(s.opts.WriteBehindBytes, limit)
}

// measureDisk adjusts directBytes to a commit cycle that has just been synced.
func (s *Store) measureDisk(u *activeCycle) {
	if !s.opts.directDefault || u.Ahead > 0 { // that cycle may have waited for the bytes of earlier cycles
		return
	}
	if u.directs == 0 {
		s.diskRate.observe(u.Bytes, u.End.Sub(u.SyncStart))
	} else {
		s.diskRate.forget()
	}
	s.measuredDirect.Store(s.diskRate.directBytes(s.opts.DirectBytes))
}

// diskRate estimates the disk's bandwidth from the journal's writes. Only the committer uses it.
type diskRate struct {
	latency time.Duration
	perByte float64 // nanoseconds
}

// observe records a commit cycle that wrote only to the journal.
func (r *diskRate) observe(bytes int64, took time.Duration) {
	switch {
	case bytes <= latencyBytes:
		usual := cmp.Or(r.latency, took)
		r.latency = usual + (min(took, 2*usual)-usual)/8
	case bytes >= bandwidthBytes:
		// The limit keeps one stall from counting as a slow disk.
		sample := min(float64(max(took-r.latency, 0))/float64(bytes), float64(directTime)/(bandwidthBytes/2))
		if sample < r.perByte { // a slow disk delays every write, but a busy CPU only some
			r.perByte = (r.perByte + sample) / 2
		} else {
			r.perByte += (sample - r.perByte) / 16
		}
	}
}

// forget records a cycle with direct writes, whose time says little. The estimate rises until the journal is tried again.
func (r *diskRate) forget() { r.perByte -= r.perByte / 512 }

// directBytes returns the bytes that the disk writes in directTime, within most/8 and most.
func (r *diskRate) directBytes(most int64) int64 {
	if r.perByte*float64(most) <= float64(directTime) {
		return most
	}
	return max(int64(float64(directTime)/r.perByte), most/8)
}
