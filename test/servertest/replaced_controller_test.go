package servertest

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/server"
)

// A controller that is cut off believes that it leads until its election timeout, and may
// be replaced before then. It must not report that it has every committed change.
func TestCutOffControllerDoesNotClaimToBeCurrent(t *testing.T) {
	parallel(t)
	var network Network
	c := StartCluster(t, 3, WithNetwork(&network), NoSync())
	if err := c.Nodes[0].Broker.QueueEntries().Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	old := c.Nodes[max(c.Nodes[0].Node().MetadataStatus().Leader, 1)-1]
	network.CutOff(old)
	defer network.Mend()
	b := old.Broker
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	var calls sync.WaitGroup
	for name, call := range map[string]func() error{
		"queues":   func() error { return b.QueueEntries().Sync(ctx) },
		"schemas":  func() error { return b.SchemaEntries().Sync(ctx) },
		"security": func() error { return old.Node().Security().Fresh(ctx) },
		"backup":   func() error { _, err := b.BackupMetadata(ctx); return err },
		"restore":  func() error { _, err := b.RestoreTopic(ctx, server.BackupTopic{Name: "t"}); return err },
		"spread":   func() error { _, err := b.SpreadStatus(ctx); return err },
	} {
		calls.Go(func() {
			if err := call(); !errors.Is(err, raft.ErrNoController) {
				t.Errorf("%s: got %v, want %q", name, err, raft.ErrNoController)
			}
		})
	}
	calls.Wait()
}
