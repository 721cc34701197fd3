package partition

import "fmt"

// MaxFenceToken is the maximum length of a fence token, in bytes.
const MaxFenceToken = 255

// fence is the partition's fencing token, set by a control batch; appends can require it. An empty token means none.
type fence struct {
	token  string
	offset int64 // offset of the control record, or NoOffset if none was ever written
}

// CheckFence decides whether the fence token may be set to token. A non-nil expect must equal the current token.
func (s *State) CheckFence(token string, expect *string) Verdict {
	if s.role != RoleLeader {
		return reject(s.notLeader(), 0)
	}
	if err := s.checkNotMirrored(); err != nil {
		return reject(err, 0)
	}
	if len(token) > MaxFenceToken {
		return reject(fmt.Errorf("%w: fence token of %d bytes, at most %d are allowed",
			ErrInvalidAppend, len(token), MaxFenceToken), 0)
	}
	if err := s.checkMinISR(AcksAll); err != nil {
		return reject(err, 0)
	}
	if expect != nil && *expect != s.fence.token {
		return reject(ErrFenced, s.fence.offset+1)
	}
	return Verdict{}
}

// StageFence sets the fence token and returns the offset assigned to its control record.
func (s *State) StageFence(token string) (offset int64) {
	offset = s.end
	s.end++
	s.fence = fence{token: token, offset: offset}
	return offset
}

// Fence returns the current token and the offset of the control record that set it. If a token was
// never set, it returns "" and NoOffset.
func (s *State) Fence() (token string, offset int64) { return s.fence.token, s.fence.offset }
