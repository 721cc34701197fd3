package api

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
)

// An ack is signed for the latest takeover, because a standby and its source share their secret, and a member can
// have the same generation in both.

// beforeTakeover is a generation that no group reaches.
const beforeTakeover = math.MaxInt32

func (s *Server) ackSecret(takeover int64) []byte {
	if takeover == 0 {
		return s.groups.Secret()
	}
	return binary.AppendVarint(slices.Clip(s.groups.Secret()), takeover)
}

// signAck returns the token of an ack.
func (s *Server) signAck(ack *group.Ack) string {
	return ack.Token(s.ackSecret(s.takeovers().Latest()))
}

// parseAck gives an ack from before a promotion the generation beforeTakeover, because its offsets may now have other records.
func (s *Server) parseAck(token string) (group.Ack, error) {
	history := s.takeovers()
	ack, err := group.ParseAck(s.ackSecret(history.Latest()), token)
	if err == nil {
		return ack, nil
	}
	since := history.Forgotten
	for _, t := range history.List {
		if old, err := group.ParseAck(s.ackSecret(since), token); err == nil {
			old.Generation = beforeTakeover
			return old, nil
		}
		since = t.ID
	}
	if s.readOnly() {
		err = fmt.Errorf("%w, and the ack may be from the cluster that has taken over", partition.ErrReadOnly)
	}
	return ack, err
}

// passesRewind reports whether an offset that was read as of a rewind is beyond a later one. An ack with such an offset
// covers lost records, and gets the generation beforeTakeover too.
func (s *Server) passesRewind(tp group.TopicPartition, asOf, offset int64) bool {
	t, err := s.broker.Topic(tp.Topic)
	return err == nil && s.broker.TopicLimits(t).Takeovers.Rewinds.Resume(asOf, tp.Partition, offset) != offset
}
