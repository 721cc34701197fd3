package write

import (
	"context"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// newLeader rejects the first attempt, and then has a record of the key at offset 4.
type newLeader struct {
	*scripted
	attempts int
}

func (b *newLeader) BeginRecord(_ context.Context, _ string, _ int32, a partition.RecordAppend) (*replica.Pending, error) {
	b.attempts++
	switch {
	case b.attempts == 1:
		return nil, server.ErrNoLeader
	case a.Cond.IfKeyOffset != 4:
		return nil, &partition.KeyPreconditionError{Current: 4}
	}
	return b.send("stored")
}

func TestConditionOnALostRecordFailsInARetry(t *testing.T) {
	base, _ := script(nil, server.Leader{Node: 1, Epoch: 4, Proven: true})
	b := &newLeader{scripted: base}
	s := &Single{Topic: "t", AsOf: 1, History: &server.Takeovers{Restored: 2}}
	s.Cond.IfKeyOffset = 4
	_, err := newTestQueue(b).w.Send(t.Context(), s)
	if err == nil || !strings.Contains(err.Error(), "read again") || b.attempts != 2 {
		t.Errorf("%v after %d attempts", err, b.attempts)
	}
}
