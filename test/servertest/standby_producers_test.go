package servertest

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/test/wait"
)

func snapshotOften(o *options) { o.tuning.Broker.SnapshotBytes = 1 }

// writeAs sends a producer's batch of two records, whose keys are PRODUCER-SEQUENCE and PRODUCER.
func writeAs(t *testing.T, to *Node, producer string, epoch, sequence, status int) {
	t.Helper()
	call(t, to, "POST /v1/topics/t/batches?partition=0",
		fmt.Sprintf(`{"records":[{"key":"%[1]s-%[2]d","value":"first"},{"key":%[1]q,"value":"SECRET"}]}`, producer, sequence), jsonType,
		"Producer-Id: "+producer, fmt.Sprint("Producer-Epoch: ", epoch), fmt.Sprint("Producer-Seq: ", sequence)).want(t, status)
}

// removals are the ways in which records leave the middle of the topic t. Each returns once they have left the nodes.
func removals() map[string]func(t *testing.T, keys []string, nodes ...*Node) {
	return map[string]func(*testing.T, []string, ...*Node){
		"compaction": func(t *testing.T, keys []string, nodes ...*Node) {
			call(t, nodes[0], "PATCH /v1/topics/t", `{"configs":{"cleanup.policy":"compact","max.compaction.lag.ms":"1","min.cleanable.dirty.ratio":"0"}}`,
				"Content-Type: application/merge-patch+json").want(t, http.StatusOK)
			for _, key := range keys {
				produce(t, nodes[0], "t?key="+key, "replacement")
			}
			for _, n := range nodes {
				wait.Until(t, "the compaction", func() bool {
					return n.Node().Maintain(t.Context()) == nil && !slices.Contains(values(t, n, "t", 0, ""), "SECRET")
				})
			}
		},
		"erasure": func(t *testing.T, keys []string, nodes ...*Node) {
			for _, key := range keys {
				awaitProgress(t, nodes[0], requestErasure(t, nodes[0], "t/records?purge=true&key="+key), erasureDone)
			}
			awaitNoFileWith(t, "SECRET", nodes...)
		},
	}
}

// wantProducers requires that a node knows producers whose only batch had the epoch 1.
func wantProducers(t *testing.T, n *Node, producers ...string) {
	t.Helper()
	for _, producer := range producers {
		writeAs(t, n, producer, 0, 0, http.StatusForbidden)
		writeAs(t, n, producer, 1, 3, http.StatusConflict)
		writeAs(t, n, producer, 1, 0, http.StatusOK)
	}
	if got := values(t, n, "t", 0, ""); slices.Contains(got, "SECRET") {
		t.Errorf("a retry has written the removed records again: %q", got)
	}
}

func TestStandbyKeepsTheProducersOfRemovedRecords(t *testing.T) {
	parallel(t)
	for name, remove := range removals() {
		t.Run(name, func(t *testing.T) {
			source, n := Start(t, withMirrors(t), NoSync(), snapshotOften), Start(t, withMirrors(t), NoSync())
			createSourceTopic(t, source, "t", 1, nil)
			writeAs(t, source, "whole", 1, 0, http.StatusOK)
			writeAs(t, source, "half", 1, 0, http.StatusOK)
			remove(t, []string{"whole-0", "whole", "half"}, source)
			source.Restart() // The records are then read from the segments.
			createMirror(t, n, standbySettings(false, source))
			awaitStandby(t, n)
			wantVerified(t, n)
			promoteStandby(t, n, false)
			n.Restart()
			wantProducers(t, n, "whole", "half")
		})
	}
}

func TestForcedPromotionKeepsTheProducersOfRemovedRecords(t *testing.T) {
	parallel(t)
	for name, remove := range removals() {
		t.Run(name, func(t *testing.T) {
			source, n := Start(t, withMirrors(t), NoSync(), snapshotOften), Start(t, withMirrors(t), NoSync(), snapshotOften)
			createSourceTopic(t, source, "t", 1, nil)
			createSourceTopic(t, source, "credits", 1, nil)
			writeAs(t, source, "p", 1, 0, http.StatusOK)
			createMirror(t, n, standbySettings(false, source))
			awaitStandby(t, n)
			remove(t, []string{"p-0", "p"}, source, n)
			openKafkaTransaction(t, source, "credits", "open")
			transfer(t, source, "half")
			writeRecent := func(to *Node, sequence, status int) {
				t.Helper()
				call(t, to, fmt.Sprint("POST /v1/topics/t/records?partition=0&key=recent", sequence), "recent",
					"Producer-Id: recent", "Producer-Epoch: 0", fmt.Sprint("Producer-Seq: ", sequence)).want(t, status)
			}
			for sequence := range 3 { // A log keeps two snapshots.
				writeRecent(source, sequence, http.StatusCreated)
				awaitCopied(t, source, n, "t")
				n.Restart()
			}
			wantWarning(t, promoteStandby(t, n, true).Warnings, "t/0 has 1 from offset")
			n.Restart()
			wantProducers(t, n, "p")
			writeRecent(n, 0, http.StatusOK) // The producer's earlier batches are still known.
		})
	}
}

func TestFailbackKeepsTheProducersOfRemovedRecords(t *testing.T) {
	parallel(t)
	old, n := Start(t, withMirrors(t), NoSync(), snapshotOften), Start(t, withMirrors(t), NoSync())
	createSourceTopic(t, old, "t", 1, nil)
	writeAs(t, old, "p", 1, 0, http.StatusOK)
	removals()["erasure"](t, []string{"p-0", "p"}, old)
	createMirror(t, n, standbySettings(false, old))
	pauseStandby(t, n)
	for range 3 { // A log keeps two snapshots.
		produce(t, old, "t?key=k", "lost")
		old.Restart()
	}
	promoteStandby(t, n, true)
	createMirror(t, old, standbySettings(true, n))
	awaitStandby(t, old)
	promoteStandby(t, old, false)
	wantProducers(t, old, "p")
}
