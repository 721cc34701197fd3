package partition

import "slices"

// FollowerReadable is nil if this replica may serve reads as a follower, and otherwise a
// NotLeaderError. It must be in the ISR, and the current leader must have accepted its log
// as a prefix of its own: after an unclean election, even records below the high watermark
// may still be truncated. An empty log has no such records.
func (s *State) FollowerReadable() error {
	following := s.role == RoleFollower && s.leader != 0 && slices.Contains(s.isr.committed, s.node)
	// While Ahead is true, the state is from a leader's snapshot that may omit transactions still open in this log.
	if !following || s.Ahead() || !s.matched && s.end > s.logStart {
		return s.notLeader()
	}
	return nil
}

// FollowerReadEnd is ReadEnd for a follower. An offset between the high watermark and the end
// of the log is valid, because the follower learns the high watermark late. An offset beyond
// the end is a NotLeaderError, because only the leader can tell that it is out of range.
// OffsetTrimmedError refers to this replica: the leader may still have the records.
func (s *State) FollowerReadEnd(from int64) (int64, error) {
	switch err := s.FollowerReadable(); {
	case err != nil:
		return 0, err
	case from < s.logStart:
		return 0, &OffsetTrimmedError{Offset: from, LogStart: s.logStart}
	case from > s.end:
		return 0, s.notLeader()
	}
	return s.hw, nil
}

// Matches reports whether the leader of an epoch has accepted this follower's log as a prefix
// of its own.
func (s *State) Matches(epoch int32) bool { return s.matched && epoch == s.leaderEpoch }
