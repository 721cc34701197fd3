package servertest

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/storage/vfs"
)

func TestStandbySwitchWaitsForTheJobsOfAPartitionThatIsLoading(t *testing.T) {
	parallel(t)
	disk := vfs.NewFault(QuickFS())
	source, n := Start(t, withMirrors(t), WithFS(disk)), Start(t, withMirrors(t), NoSync())
	createWorkQueue(t, source)
	createMirror(t, n, standbySettings(false, source))
	produceValues(t, source, "t", "running")
	jobs := wantJobValues(t, source, "running")
	awaitStandby(t, n)
	source.stop() // stores the lock
	// Loading a queue's state takes a write. A node first probes its disk after it has opened the logs, and before it starts the queues.
	var probed atomic.Bool
	disk.Add(vfs.Rule{Op: vfs.OpSync, Glob: "probe", If: func() bool { probed.Store(true); return false }})
	loading := disk.Add(vfs.Rule{Op: vfs.OpSync, Glob: "journal/*", Block: true, If: probed.Load})
	defer loading.Remove()
	source.start()

	beginPromotion(t, n, client.MirrorPromoteOptions{})
	m := awaitMirror(t, n, "the wait for the job, or the end of the promotion", func(m client.Mirror) bool {
		return m.Promotion.State != "running" || strings.Contains(fmt.Sprint(m.Promotion.Blockers), "locked jobs of work")
	})
	if m.Promotion.State != "running" {
		t.Fatalf("the promotion has not waited for the job: %+v", m.Promotion)
	}
	loading.Remove()
	produceValues(t, source, "t", "waiting")
	storedAck(t, source, `{"accept":[%q]}`, jobs["running"].Receipt)
	awaitPromotion(t, n, "complete")
	wantJobValues(t, n, "waiting")
}

func TestStandbySwitchStopsNoWritesWhileATransactionCoordinatorIsUnavailable(t *testing.T) {
	source, n := startStandby(t)
	// The transaction has no records yet, because the standby would wait for them before it fences the source.
	cl := kafkaClient(t, []*Node{source}, kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	producer, epoch, err := cl.ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cl.Request(t.Context(), &kmsg.AddPartitionsToTxnRequest{
		TransactionalID: "open", ProducerID: producer, ProducerEpoch: epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}},
	}); err != nil {
		t.Fatal(err)
	}
	if open, err := source.Node().Transactions().OpenKafkaTransactions(t.Context()); err != nil || !slices.Equal(open, []string{"open"}) {
		t.Fatalf("open transactions: %q, %v", open, err)
	}
	awaitStandby(t, n)
	source.CloseTransactionCoordinator()

	beginPromotion(t, n, client.MirrorPromoteOptions{})
	m := awaitMirror(t, n, "the end of the promotion", func(m client.Mirror) bool {
		if c, err := checked(t, source).Cluster(t.Context()); err != nil || c.ReadOnly != "" {
			t.Fatalf("the source has stopped its writes during a transaction: %q, %v", c.ReadOnly, err)
		}
		return m.Promotion.State != "running"
	})
	if blockers := fmt.Sprint(m.Promotion.Blockers); !strings.Contains(blockers, "list the open Kafka transactions") {
		t.Errorf("the promotion has ended for another reason: %+v", m.Promotion)
	}
}
