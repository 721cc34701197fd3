package partition

import "slices"

// FollowerReadable returns nil if this replica may serve reads as a follower, and otherwise a NotLeaderError. The
// replica must be in the ISR. Unless its log is empty, the current leader must also have confirmed that the log is
// a prefix of its own. Until then, an unclean election may truncate even records below the high watermark.
func (s *State) FollowerReadable() error {
	following := s.role == RoleFollower && s.leader != 0 && slices.Contains(s.isr.committed, s.node)
	// If Ahead is true, the state comes from a snapshot beyond this log's end. It may lack transactions
	// still open here.
	if !following || s.Ahead() || !s.matched && s.end > s.logStart {
		return s.notLeader()
	}
	return nil
}

// FollowerReadEnd is ReadEnd for a follower. An offset between the high watermark and the log end is valid, because
// a follower learns the high watermark late. An offset beyond the log end yields a NotLeaderError, because only the
// leader can tell whether it is out of range. After an OffsetTrimmedError, the leader may still have the records.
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

// Matches reports whether the leader of an epoch has accepted this follower's log as a prefix of its own.
func (s *State) Matches(epoch int32) bool { return s.matched && epoch == s.leaderEpoch }
