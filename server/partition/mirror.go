package partition

import (
	"fmt"

	"github.com/chroniklog/chronik/storage/record"
)

func (s *State) checkNotMirrored() error {
	if s.cfg.ReadOnly {
		return ErrReadOnly
	}
	if s.cfg.Mirrored {
		return ErrMirrored
	}
	return nil
}

// CheckMirror decides whether the mirror may append a batch at offset base. epoch is the leader epoch in
// which it has read the log end.
func (s *State) CheckMirror(now int64, epoch int32, base int64) error {
	if err := s.Leading(epoch); err != nil {
		return err
	}
	if err := s.checkLeaderAt(now, 0); err != nil {
		return err
	}
	if !s.cfg.Mirrored {
		return fmt.Errorf("%w: the topic is not mirrored", ErrInvalidAppend)
	}
	if base != s.end {
		return &OffsetConflictError{Expected: base, Current: s.end}
	}
	return s.checkCapacity(AcksAll)
}

// StageMirror stages a batch that passed CheckMirror. It derives the same state as a follower. The other
// arguments are those of StageBatch and Replay.
func (s *State) StageMirror(now int64, batch []byte, h *record.Header, keys []BatchKey, maxDecompressed int) error {
	var reader record.Reader
	if err := s.Replay(now, batch, h, &reader, maxDecompressed); err != nil {
		return err
	}
	s.stageKeys(h.BaseOffset, h, keys)
	return nil
}

// Mirrored reports whether only a mirror may append.
func (s *State) Mirrored() bool { return s.cfg.Mirrored }
