package api

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/server"
)

// checkKeyLosses handles the records that were lost after a key's last remaining record, which is at offset, or negative
// if there is none. It fails if the key was among them. Any other key may have been too, so the response names the ranges.
func (s *Server) checkKeyLosses(ctx context.Context, h http.Header, t server.Topic, p int32, key []byte, offset int64) error {
	later := s.broker.TopicLimits(t).Losses.Of(p, offset+1)
	if len(later) == 0 {
		return nil
	}
	offsets, err := s.broker.Offsets(ctx, t.Name, p)
	if err != nil {
		return err
	}
	var gaps []read.Gap
	for _, l := range later.Of(p, offsets.LogStart) {
		if offset < l.From && slices.Contains(l.Keys, server.KeyHash(key)) {
			return problem.Errorf(problem.CodeRecordLost, "a newer record of the key was lost to damage, among the offsets %d to %d of "+
				"partition %d; write or delete the key again", l.From, l.To-1, p)
		}
		gaps = append(gaps, read.Gap{Topic: t.Name, Partition: p, From: l.From, LogStart: l.To, Damaged: true})
	}
	delete(h, logMissed)
	new(renderer).addMissedHeaders(h, gaps[max(len(gaps)-maxKeyGaps, 0):], false)
	if len(gaps) > maxKeyGaps {
		h[logMissedOmitted] = []string{strconv.Itoa(len(gaps) - maxKeyGaps)}
	}
	return nil
}

// maxKeyGaps leaves room for the headers of the record.
const maxKeyGaps = 5
