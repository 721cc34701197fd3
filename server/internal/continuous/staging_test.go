package continuous

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/restorepoint"
)

func TestOpenTransactionFailsOnlyItsPartition(t *testing.T) {
	for _, limit := range []int64{100 << 20, 1 << 40} {
		s := &staging{limit: limit, byPartition: map[client.TopicPartition]int64{}}
		var err error
		for err == nil {
			err = s.addUnstable(client.TopicPartition{Topic: "stuck"}, fetchBytes)
		}
		others := errors.Join(s.add(fetchBytes), s.addUnstable(client.TopicPartition{Topic: "other"}, fetchBytes))
		if !errors.As(err, new(restorepoint.PartitionError)) || others != nil || s.total > maxUnstableBytes+2*fetchBytes {
			t.Errorf("limit %d, %d staged: %v; others: %v", limit, s.total, err, others)
		}
	}
}
