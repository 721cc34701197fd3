package servertest

import (
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

func transfer(t *testing.T, n *Node, id string) (duplicate bool) {
	t.Helper()
	var result struct{ Duplicate bool }
	body := fmt.Sprintf(`{"id":%q,"produce":[{"topic":"t","key":"k","value":%[1]q},{"topic":"credits","value":%[1]q}]}`, id)
	call(t, n, "POST /v1/transactions", body, jsonType).want(t, http.StatusOK).decode(t, &result)
	return result.Duplicate
}

// copyHalfOfTransactions leaves the standby with the records of two transactions in t, but not with those in credits.
func copyHalfOfTransactions(t *testing.T, source, n *Node) {
	t.Helper()
	createSourceTopic(t, source, "credits", 1, nil)
	produce(t, source, "in", "input")
	commitOffset(t, source, "g", "in", 0)
	awaitStandby(t, n, "metadata") // The copy of the groups covers only the topics that the standby has.
	transfer(t, source, "whole")
	awaitStandby(t, n)
	openKafkaTransaction(t, source, "credits", "open") // It holds back the later records of that topic.
	cl := openKafkaTransaction(t, source, "t", "kafka")
	produce(t, source, "t?key=between", "between", "Idempotency-Key: between")
	err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "credits", Value: []byte("kafka")}).FirstErr()
	if err := errors.Join(err, cl.EndTransaction(t.Context(), kgo.TryCommit)); err != nil {
		t.Fatal(err)
	}
	transfer(t, source, "half")
	commitOffset(t, source, "g", "in", 1)
	produce(t, source, "t?partition=0", "after", "Producer-Id: p", "Producer-Epoch: 0", "Producer-Seq: 0")
	settled(t, source, "t", 0)
	awaitCopied(t, source, n, "t")
	awaitStandby(t, n, "metadata")
}

func wantWarning(t *testing.T, warnings []string, parts ...string) {
	t.Helper()
	if !slices.ContainsFunc(warnings, func(w string) bool {
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(w, part) })
	}) {
		t.Errorf("no warning has %q: %q", parts, warnings)
	}
}

// wantWholeTransactions checks the promoted standby of copyHalfOfTransactions.
func wantWholeTransactions(t *testing.T, n *Node) {
	t.Helper()
	m := awaitMirror(t, n, "the end of the promotion", func(m client.Mirror) bool { return m.Promotion.State == "complete" })
	wantWarning(t, m.Promotion.Warnings, "are set aside in the topics uncopied.2", "t/0 has 2 from offset 2")
	wantValues(t, n, "t", "whole", "between", "after")
	wantValues(t, n, "credits", "whole")
	if got := setAside(t, n, m, "t"); got != "kafka half" {
		t.Errorf("%q is set aside", got)
	}
	if left := call(t, n, "GET /v1/topics?prefix=uncopied.", ""); strings.Contains(string(left.body), "uncopied.") {
		t.Errorf("a temporary topic remains: %s", left.body)
	}
	if at := committedOffset(t, n, "g", "in"); at != 0 {
		t.Errorf("the group continues at %d, although its output is set aside", at)
	}
}

//test:race
func TestForcedPromotionKeepsTransactionsWhole(t *testing.T) {
	source, n := startStandby(t)
	copyHalfOfTransactions(t, source, n)
	cursor := readFromCursor(t, source, "", "whole kafka between half after")
	source.Kill()
	n.Restart()
	preview, err := checked(t, n).PromoteMirror(t.Context(), "m", client.MirrorPromoteOptions{Force: true, DryRun: true})
	if err != nil {
		t.Fatal(err)
	}
	wantWarning(t, preview.Warnings, "are set aside", "t/0 has 2 from offset 2")
	wantValues(t, n, "t", "whole", "kafka", "between", "half", "after")

	beginPromotion(t, n, client.MirrorPromoteOptions{Force: true})
	wantWholeTransactions(t, n)
	wantJobValues(t, n, "after", "between", "whole")
	produce(t, n, "t?key=between", "between", "Idempotency-Key: between")
	produce(t, n, "t?partition=0", "after", "Producer-Id: p", "Producer-Epoch: 0", "Producer-Seq: 0")
	if !transfer(t, n, "whole") || transfer(t, n, "half") {
		t.Error("exactly the transaction that was kept must count as committed")
	}
	wantValues(t, n, "t", "whole", "between", "after", "half")
	readFromCursor(t, n, cursor, "between after half")
}

func writeFenced(t *testing.T, to *Node, epoch, sequence, status int) {
	t.Helper()
	call(t, to, "POST /v1/topics/t/records?partition=0&fence=w", fmt.Sprint(sequence),
		"Producer-Id: p", fmt.Sprint("Producer-Epoch: ", epoch), fmt.Sprint("Producer-Seq: ", sequence)).want(t, status)
}

func TestForcedPromotionKeepsTheFenceAndProducersOfDeletedRecords(t *testing.T) {
	old, n := startStandby(t)
	createSourceTopic(t, old, "credits", 1, nil)
	call(t, old, "PUT /v1/topics/t/partitions/0/fence", `{"token":"w"}`, jsonType).want(t, http.StatusNoContent)
	writeFenced(t, old, 1, 0, http.StatusCreated)
	awaitStandby(t, n)
	trimSource(t, old, "t", 2)
	openKafkaTransaction(t, old, "credits", "open")
	transfer(t, old, "half")
	awaitCopied(t, old, n, "t")
	wait.Until(t, "the trim at the standby", func() bool { return logStartOf(t, n, "t") == 2 })
	wantWarning(t, promoteStandby(t, n, true).Warnings, "t/0 has 1 from offset 2")
	n.Restart()
	writeFenced(t, n, 0, 0, http.StatusForbidden)
	writeFenced(t, n, 1, 2, http.StatusConflict)

	next := Start(t, withMirrors(t), NoSync()) // It can learn about the producer only from an empty batch.
	createMirror(t, next, standbySettings(false, n))
	awaitStandby(t, next)
	wantVerified(t, next)
	promoteStandby(t, next, true)
	for _, promoted := range []*Node{n, next} {
		writeFenced(t, promoted, 0, 0, http.StatusForbidden)
		writeFenced(t, promoted, 1, 1, http.StatusCreated)
	}
}

func TestFailbackKeepsTheFenceAndProducersOfDeletedRecords(t *testing.T) {
	parallel(t)
	old, n := Start(t, withMirrors(t), NoSync(), snapshotOften), Start(t, withMirrors(t), NoSync())
	createSourceTopic(t, old, "t", 1, nil)
	call(t, old, "PUT /v1/topics/t/partitions/0/fence", `{"token":"w"}`, jsonType).want(t, http.StatusNoContent)
	writeFenced(t, old, 1, 0, http.StatusCreated)
	produce(t, old, "t?partition=0&fence=w", "copied")
	trimSource(t, old, "t", 2)
	createMirror(t, n, standbySettings(false, old))
	pauseStandby(t, n)
	for range 3 { // A log keeps two snapshots.
		produce(t, old, "t?partition=0&fence=w", "lost")
		old.Restart()
	}
	promoteStandby(t, n, true)
	createMirror(t, old, standbySettings(true, n))
	awaitStandby(t, old)
	promoteStandby(t, old, false)
	writeFenced(t, old, 0, 0, http.StatusForbidden)
	writeFenced(t, old, 1, 2, http.StatusConflict)
	writeFenced(t, old, 1, 1, http.StatusCreated)
}

func TestForcedPromotionRewritesALogFromItsStart(t *testing.T) {
	for _, start := range []int64{2, 3} { // The first record that is set aside has the offset 2.
		t.Run(fmt.Sprint(start), func(t *testing.T) {
			parallel(t)
			source, c := Start(t, withMirrors(t), NoSync()), StartCluster(t, 3, withMirrors(t), NoSync())
			createWorkQueue(t, source)
			settings := standbySettings(false, source)
			settings.ReplicationFactor = 3
			createMirror(t, c.Nodes[0], settings)
			copyHalfOfTransactions(t, source, c.Nodes[0])
			trimSource(t, source, "t", start)
			wait.Until(t, "the trim at the standby", func() bool { return logStartOf(t, c.Nodes[0], "t") == start })
			promoteStandby(t, c.Nodes[0], true)
			wantProblem(t, call(t, c.Nodes[0], "GET /v1/topics/t/partitions/0/records?from=earliest&format=value", ""), http.StatusOK, "between\nafter\n")
		})
	}
}

func TestFailbackDropsTheTransactionsThatWereSetAside(t *testing.T) {
	parallel(t)
	old, n := Start(t, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	createWorkQueue(t, old)
	createMirror(t, n, standbySettings(false, old))
	createSourceTopic(t, old, "credits", 1, nil)
	transfer(t, old, "whole")
	awaitStandby(t, n)
	open := openKafkaTransaction(t, old, "credits", "open")
	transfer(t, old, "half")
	produce(t, old, "t", "after")
	awaitCopied(t, old, n, "t")
	promoteStandby(t, n, true)
	if err := open.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	createMirror(t, old, standbySettings(true, n))
	awaitStandby(t, old)
	wantValues(t, old, "t", "whole", "after")
	wantVerified(t, old)
}

func TestForcedPromotionSurvivesCrashesWhileItSetsAside(t *testing.T) {
	epochAbove := func(epoch int32) func(*Node) bool {
		return func(n *Node) bool {
			p, err := n.Broker.PartitionState("t", 0)
			return err == nil && p.LeaderEpoch > epoch
		}
	}
	for name, reached := range map[string]func(*Node) bool{
		"saving":     func(n *Node) bool { list, _ := n.Broker.Topics("uncopied.", "", 1); return len(list) > 0 },
		"truncating": epochAbove(0),
		"closing":    epochAbove(255),
	} {
		t.Run(name, func(t *testing.T) {
			source, n := startStandby(t)
			copyHalfOfTransactions(t, source, n)
			beginPromotion(t, n, client.MirrorPromoteOptions{Force: true})
			for !reached(n) && t.Context().Err() == nil { // A pause would miss the step.
				runtime.Gosched()
			}
			n.Kill()
			n.start()
			wantWholeTransactions(t, n)
		})
	}
}

// onLog calls a function for each log line that has a text.
type onLog struct {
	text string
	do   func()
}

func (o onLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), o.text) {
		o.do()
	}
	return len(line), nil
}

func TestForcedPromotionReportsWhatItLosesWhileItSetsAside(t *testing.T) {
	parallel(t)
	var n *Node
	old := Start(t, withMirrors(t), NoSync())
	n = Start(t, withMirrors(t), WithFS(vfs.NewMem()), WithLog(onLog{"may be incomplete are in topic", func() { n.StallSyncs() }}))
	createWorkQueue(t, old)
	createSourceTopic(t, old, "credits", 1, nil)
	createMirror(t, n, standbySettings(false, old))
	produceValues(t, old, "t", "kept")
	awaitStandby(t, n)
	restore := n.SaveDisk()
	produceValues(t, old, "t", "lost")
	awaitStandby(t, n)
	open := openKafkaTransaction(t, old, "credits", "open")
	transfer(t, old, "half")
	produceValues(t, old, "t", "after")
	awaitCopied(t, old, n, "t")

	beginPromotion(t, n, client.MirrorPromoteOptions{Force: true})
	wait.Until(t, "the truncation", func() bool {
		p, err := n.Broker.PartitionState("t", 0)
		return err == nil && p.LeaderEpoch > 0
	})
	n.Kill()
	restore()
	n.start()
	wantWarning(t, awaitPromotion(t, n, "complete").Warnings, "became shorter during the promotion")
	wantValues(t, n, "t", "kept")

	if err := open.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	createMirror(t, old, standbySettings(true, n))
	if got := setAside(t, old, awaitStandby(t, old), "t"); got != "lost half after" {
		t.Errorf("%q is set aside", got)
	}
	wantVerified(t, old)
}

func TestForcedPromotionEndsAfterALossInItsLastStep(t *testing.T) {
	parallel(t)
	var failed atomic.Bool
	disk := vfs.NewFault(QuickFS())
	old, n := Start(t, withMirrors(t), NoSync()), Start(t, withMirrors(t), WithFS(vfs.NewMem()), WithMetadataFS(disk), WithFatal(func(error) { failed.Store(true) }))
	createWorkQueue(t, old)
	createMirror(t, n, standbySettings(false, old))
	produceValues(t, old, "t", "kept")
	awaitStandby(t, n)
	restore := n.SaveDisk()
	produceValues(t, old, "t", "lost")
	copyHalfOfTransactions(t, old, n)

	log, _, _ := n.Broker.Internals()
	rule := disk.Add(vfs.Rule{Op: vfs.OpSync, Err: syscall.EIO, If: func() bool { return len(log.Entries("takeovers")) > 0 }})
	beginPromotion(t, n, client.MirrorPromoteOptions{Force: true})
	wait.Until(t, "the failure of the metadata disk", failed.Load)
	n.Kill()
	rule.Remove()
	restore()
	n.start()
	awaitPromotion(t, n, "complete")
	produceValues(t, n, "t", "new")
	wantValues(t, n, "t", "kept", "new")
}

func TestReplicaThatMissedAForcedPromotionDropsHalfTransactions(t *testing.T) {
	parallel(t)
	source, c := Start(t, withMirrors(t), NoSync()), StartCluster(t, 3, withMirrors(t), NoSync())
	createWorkQueue(t, source)
	settings := standbySettings(false, source)
	settings.ReplicationFactor = 3
	createMirror(t, c.Nodes[0], settings)
	copyHalfOfTransactions(t, source, c.Nodes[0])
	leader := partitions(t, c.Nodes[0], "t")[0].Leader
	down, n := c.Nodes[leader-1], c.Nodes[leader%3]
	source.Kill()
	c.Stop(down)
	beginPromotion(t, n, client.MirrorPromoteOptions{Force: true})
	wantWholeTransactions(t, n)
	down.start()
	wait.Until(t, "the return of the replica", func() bool { return len(partitions(t, n, "t")[0].ISR) == 3 })
	wantValuesInLogs(t, down, "t", "whole", "between", "after")
}

func TestStandbyDoesNotCompactForAHalfTransaction(t *testing.T) {
	source, n := startStandby(t)
	createSourceTopic(t, source, "credits", 1, nil)
	createSourceTopic(t, source, "control", 1, nil)
	for _, topic := range []string{"t", "control"} {
		call(t, source, "PATCH /v1/topics/"+topic, `{"configs":{"cleanup.policy":"compact","max.compaction.lag.ms":"1","min.cleanable.dirty.ratio":"0"}}`,
			"Content-Type: application/merge-patch+json").want(t, http.StatusOK)
	}
	transfer(t, source, "replaced")
	transfer(t, source, "whole")
	awaitCopied(t, source, n, "t")
	wait.Until(t, "the compaction of whole transactions", func() bool {
		return n.Node().Maintain(t.Context()) == nil && values(t, n, "t", 0, "")[0] == "whole"
	})
	openKafkaTransaction(t, source, "credits", "open")
	transfer(t, source, "half")
	for _, value := range []string{"first", "second"} { // In the time of two passes at the source, the standby would have made one.
		produce(t, source, "control?key=k", "replaced")
		produce(t, source, "control?key=k", value)
		wait.Until(t, "the compaction at the source", func() bool {
			err := errors.Join(n.Node().Maintain(t.Context()), source.Node().Maintain(t.Context()))
			return err == nil && slices.Equal(values(t, source, "control", 0, ""), []string{value})
		})
	}
	promoteStandby(t, n, true)
	wantProblem(t, call(t, n, "GET /v1/topics/t/keys/k", ""), http.StatusOK, "whole")
}

// awaitLateState returns once a copy of the state has waited so long that the status shows it.
func awaitLateState(t *testing.T, n *Node) {
	t.Helper()
	awaitMirror(t, n, "a copy of the state that waits", func(m client.Mirror) bool {
		return slices.ContainsFunc(m.Sync, func(s client.MirrorSync) bool { return strings.Contains(s.Error, "waiting for the records") })
	})
}

func commitKafkaTransaction(t *testing.T, cl *kgo.Client) {
	t.Helper()
	if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
}

// startLateStandby returns a standby that has compacted half of a transaction during its first copy of the state.
// Its second copy waits for the open transaction.
func startLateStandby(t *testing.T) (source, n *Node, open *kgo.Client) {
	t.Helper()
	parallel(t)
	source, n = Start(t, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	createSourceTopic(t, source, "t", 1, map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1", "min.cleanable.dirty.ratio": "0"})
	createSourceTopic(t, source, "credits", 1, nil)
	transfer(t, source, "replaced")
	first := openKafkaTransaction(t, source, "credits", "first") // The first copy of the state waits for it.
	createMirror(t, n, standbySettings(false, source))
	awaitLateState(t, n)
	open = openKafkaTransaction(t, source, "credits", "second")
	transfer(t, source, "half")
	produce(t, source, "t?key=other", "after")
	wait.Until(t, "the compaction during the first copy", func() bool {
		return n.Node().Maintain(t.Context()) == nil && slices.Equal(values(t, n, "t", 0, ""), []string{"half", "after"})
	})
	commitKafkaTransaction(t, first)
	awaitMirror(t, n, "the first copy of the state", func(m client.Mirror) bool {
		return slices.ContainsFunc(m.Sync, func(s client.MirrorSync) bool { return s.Kind == "state" && !s.SyncedAt.IsZero() })
	})
	return source, n, open
}

func TestStandbyMakesNoCutBelowWhatItHasCompacted(t *testing.T) {
	_, n, _ := startLateStandby(t)
	wantWarning(t, promoteStandby(t, n, true).Warnings, "and so may a part of a committed transaction")
	wantProblem(t, call(t, n, "GET /v1/topics/t/keys/k", ""), http.StatusOK, "half")
}

// A producer that always has an open transaction delays every copy of the state.
func TestStandbyMakesACutAlthoughEveryCopyIsLate(t *testing.T) {
	source, n, open := startLateStandby(t)
	awaitLateState(t, n)
	state := func(m client.Mirror) client.MirrorSync {
		return m.Sync[slices.IndexFunc(m.Sync, func(s client.MirrorSync) bool { return s.Kind == "state" })]
	}
	first := state(awaitMirror(t, n, "a status", func(client.Mirror) bool { return true })).SyncedAt
	openKafkaTransaction(t, source, "credits", "third")
	transfer(t, source, "later")
	commitKafkaTransaction(t, open)
	awaitCopied(t, source, n, "t")
	awaitMirror(t, n, "the second copy of the state", func(m client.Mirror) bool { return state(m).SyncedAt.After(first) })
	wantWarning(t, promoteStandby(t, n, true).Warnings, "are set aside", "t/0 has 1")
	wantProblem(t, call(t, n, "GET /v1/topics/t/keys/k", ""), http.StatusOK, "half")
}

func TestStandbyCompactsAlthoughItCannotStoreItsFirstCopy(t *testing.T) {
	parallel(t)
	source, n := Start(t, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	createSourceTopic(t, source, "t", 1, map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1", "min.cleanable.dirty.ratio": "0"})
	createSourceTopic(t, source, "credits", 1, nil)
	transfer(t, source, "replaced")
	if _, err := n.Broker.EnsureInternalTopic(t.Context(), server.TopicSpec{Name: "__transaction_state", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	createMirror(t, n, standbySettings(false, source))
	awaitMirror(t, n, "a copy of the state that fails", func(m client.Mirror) bool {
		return slices.ContainsFunc(m.Sync, func(s client.MirrorSync) bool { return strings.Contains(s.Error, "has 3 partitions here") })
	})
	transfer(t, source, "latest")
	produce(t, source, "t?key=other", "after")
	wait.Until(t, "the compaction", func() bool {
		return n.Node().Maintain(t.Context()) == nil && slices.Equal(values(t, n, "t", 0, ""), []string{"latest", "after"})
	})
}

func TestStandbyWaitsForTransactionsWhosePartitionsWereCompactedAway(t *testing.T) {
	source, n := startStandby(t)
	configs := map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1", "min.cleanable.dirty.ratio": "0"}
	if _, err := source.Broker.EnsureInternalTopic(t.Context(), server.TopicSpec{Name: "__transaction_state", Partitions: 1, Configs: configs}); err != nil {
		t.Fatal(err)
	}
	createSourceTopic(t, source, "credits", 1, nil)
	transfer(t, source, "whole")
	pauseStandby(t, n)
	openKafkaTransaction(t, source, "credits", "open")
	transfer(t, source, "half")
	commitWithID(t, source, "other", "later")                            // It replaces the record that lists the partitions of the last transaction.
	wait.Until(t, "the compaction of the transaction log", func() bool { // It has two transactional ids and three requests.
		return source.Node().Maintain(t.Context()) == nil && len(values(t, source, "__transaction_state", 0, "")) == 5
	})
	call(t, n, "POST /v1/mirrors/m/resume", "").want(t, http.StatusOK)
	outlasted := time.Now().Add(6 * time.Second) // The state waits for 5 seconds for an unrelated partition.
	awaitMirror(t, n, "the end of that wait", func(m client.Mirror) bool { return m.Sync[0].SyncedAt.After(outlasted) })
	promoteStandby(t, n, true)
	wantValues(t, n, "t", "whole")
}

func startTieredStandby(t *testing.T) (source, n *Node) {
	t.Helper()
	parallel(t)
	start := func() *Node {
		quick := func(o *options) { o.tuning.MirrorInterval = 100 * time.Millisecond } // withTiering replaces the tuning.
		return Start(t, slices.Concat([]Option{withMirrors(t), NoSync()}, withTiering(s3test.Start(t)), []Option{quick})...)
	}
	source, n = start(), start()
	createSourceTopic(t, source, "t", 1, map[string]string{"remote.storage.enable": "true", "local.retention.ms": "0", "segment.bytes": "65536"})
	createSourceTopic(t, source, "credits", 1, nil)
	createMirror(t, n, standbySettings(false, source))
	return source, n
}

func TestForcedPromotionKeepsTheFenceAndProducersOfTieredRecords(t *testing.T) {
	old, n := startTieredStandby(t)
	call(t, old, "PUT /v1/topics/t/partitions/0/fence", `{"token":"w"}`, jsonType).want(t, http.StatusNoContent)
	writeFenced(t, old, 1, 0, http.StatusCreated)
	fillTiered(t, old, "t", 0, 10)
	awaitStandby(t, n)
	awaitEviction(t, n, "t")
	openKafkaTransaction(t, old, "credits", "open")
	for i := range 2 { // A log keeps two snapshots.
		transfer(t, old, fmt.Sprint("half", i))
		awaitCopied(t, old, n, "t")
		n.Restart()
	}
	wantWarning(t, promoteStandby(t, n, true).Warnings, "t/0 has 2 from offset 12")
	writeFenced(t, n, 0, 0, http.StatusForbidden)
	writeFenced(t, n, 1, 2, http.StatusConflict)
	writeFenced(t, n, 1, 1, http.StatusCreated)
}

func TestStandbyDoesNotTierAHalfTransaction(t *testing.T) {
	source, n := startTieredStandby(t)
	transfer(t, source, "whole")
	awaitStandby(t, n)
	awaitTiered(t, n, "t", "the upload of the whole transaction", func(v tieredView) bool { return v.RemoteEnd == 2 })
	openKafkaTransaction(t, source, "credits", "open")
	transfer(t, source, "half")
	awaitCopied(t, source, n, "t")
	createPoint(t, n) // It uploads all that it may.
	awaitTiered(t, source, "t", "the upload at the source", func(v tieredView) bool { return v.RemoteEnd == 4 })
	createPoint(t, n)
	promoteStandby(t, n, true)
	wantValues(t, n, "t", "whole")
}

func TestStandbyStateLeavesUnrelatedPartitionsOut(t *testing.T) {
	parallel(t)
	c, n := StartCluster(t, 3, withMirrors(t), NoSync()), Start(t, withMirrors(t), NoSync())
	source := c.Nodes[0]
	for _, name := range []string{"offline", "__transaction_state"} {
		spec, ensure := server.TopicSpec{Name: name, Assignment: [][]server.NodeID{{3}}}, source.Broker.CreateTopic
		if name != "offline" {
			spec.Assignment, spec.Configs, ensure = [][]server.NodeID{{1}, {3}}, map[string]string{"cleanup.policy": "compact"}, source.Broker.EnsureInternalTopic
		}
		if _, err := ensure(t.Context(), spec); err != nil {
			t.Fatal(err)
		}
	}
	createWorkQueue(t, source)
	createSourceTopic(t, source, "held", 1, nil)
	commitWithID(t, source, "offline", "earlier") // A transaction that was copied does not make the partition related.
	commitOffset(t, source, "g", "t", 0)
	createMirror(t, n, standbySettings(false, c.Nodes[:2]...))
	awaitStandby(t, n)
	openKafkaTransaction(t, source, "held", "b") // This id belongs to the first partition of the transaction log.
	c.Stop(c.Nodes[2])
	n.Restart()
	produceValues(t, source, "t", "done", "waiting")
	storedAck(t, source, `{"accept":[%q]}`, wantJobValues(t, source, "done", "waiting")["done"].Receipt)
	commitOffset(t, source, "g", "t", 2)

	awaitStandby(t, n, "groups")
	m := awaitStandby(t, n, "groups")
	wantWarning(t, m.Warnings, "without waiting", "offline/0 has no leader at the source", "held/0 is behind")
	if !strings.Contains(m.Error, "__transaction_state/1") || m.LagSeconds < 1 {
		t.Errorf("the status has the error %q, and a lag of %v s", m.Error, m.LagSeconds)
	}
	wantWarning(t, promoteStandby(t, n, true).Warnings, "offline/0", "held/0")
	wantJobValues(t, n, "waiting")
	wantValues(t, n, "offline", "earlier")
	if at := committedOffset(t, n, "g", "t"); at != 2 {
		t.Errorf("the group continues at %d", at)
	}
}
