package server

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/storage/record"
)

func TestRestoredJobOutcomesWaitForAgreement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const topic = "__share_group_state"
		b, agree := mixedBroker(t)
		err := b.meta.ProposeAndAwait(t.Context(), "set up", meta.AgreeOn(byte(format.Queues)))
		if err == nil {
			_, err = b.BeginRestore(t.Context(), "id", BackupMetadata{})
		}
		if err == nil {
			_, err = b.RestoreTopic(t.Context(), BackupTopic{ID: TopicID{1}, Name: topic, Partitions: 1, Born: 1, Epochs: []int32{0}})
		}
		if err != nil {
			t.Fatal(err)
		}
		rejects := func(pageVersion byte) bool {
			var builder record.Builder
			builder.Reset(0, 0)
			builder.Append(1, []byte{2}, []byte{pageVersion}, nil)
			_, err := b.RestorePartition(t.Context(), topic, 0, builder.Build(nil))
			return errors.Is(err, ErrNodeState)
		}
		if rejects(1) || !rejects(2) {
			t.Error("a node of 4fbd93f2 must get version 1 only")
		}
		if agree(); rejects(2) {
			t.Error("version 2 is rejected after the upgrade")
		}
	})
}
