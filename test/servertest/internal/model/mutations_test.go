package model

import (
	"bytes"
	"cmp"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
)

// mutation disables a safeguard. violation is what the model must then report with these operations.
type mutation struct {
	queue.Mutation
	broker                                     server.Mutation
	omitsScheduleKey, outlivesTerm             bool
	sweepIgnoresChains, restoreSkipsPartitions bool
	skipsAddedPartitions, verifySkipsObjects   bool
	skipsDeletedRecords, mergeSkipsSource      bool
	upgradeForgetsOwners                       bool
	mirror                                     func(*node.Tuning)
	mirrorPlan                                 *mirrorPlan // replaces the seed's, so that a short run shows the mutation
	operations, faults, violation              string
}

func mutations() map[string]mutation {
	ofQueues := func(m queue.Mutation, violation string) mutation {
		return mutation{Mutation: m, operations: "move-leader,queue", violation: violation}
	}
	ofMirrors := func(change func(*node.Tuning), p mirrorPlan, operations, violation string) mutation {
		return mutation{mirror: change, mirrorPlan: &p, operations: operations, faults: "none", violation: violation}
	}
	ofKeys := func(m partition.Mutation, operations, violation string) mutation {
		return mutation{broker: server.Mutation{Partition: m}, operations: operations, faults: "crash", violation: violation}
	}
	return map[string]mutation{
		"unstored-accepts":       ofQueues(queue.Mutation{UnstoredAccepts: true}, "delivered after its accept"),
		"forgets-due-times":      ofQueues(queue.Mutation{ForgetsDueTimes: true}, "delivered early"),
		"skips-dead-letters":     ofQueues(queue.Mutation{SkipsDeadLetters: true}, "job lost"),
		"ignores-job-limits":     ofQueues(queue.Mutation{IgnoresLimits: true}, "limit ignored"),
		"counts-postponements":   ofQueues(queue.Mutation{CountsPostponements: true}, "postponement counted"),
		"unstored-results":       ofQueues(queue.Mutation{UnstoredResults: true}, "result lost"),
		"keeps-superseded":       ofQueues(queue.Mutation{KeepsSuperseded: true}, "superseded job delivered"),
		"forgets-locked":         ofQueues(queue.Mutation{ForgetsLocked: true}, "job lost"),
		"sweeps-needed-objects":  {sweepIgnoresChains: true, operations: "append,restore-point", violation: "is missing or truncated"},
		"sweeps-tiered-objects":  {sweepIgnoresChains: true, operations: "restore-point,tiering", violation: "lost in the object store"},
		"merges-too-little":      {mergeSkipsSource: true, operations: "append,idempotent,kafka-produce,restore-point", violation: "is missing or truncated"},
		"verifies-no-objects":    {verifySkipsObjects: true, operations: "append,restore-point", violation: "unreported damage"},
		"keeps-remote-records":   {broker: server.Mutation{KeepsRemoteRecords: true}, operations: "tiering,trim", violation: "trimmed, but readable"},
		"attaches-too-little":    {broker: server.Mutation{AttachesTooLittle: true}, operations: "restore-point,tiering", violation: "attached point"},
		"skips-deleted-records":  {skipsDeletedRecords: true, operations: "append,topic-restore", violation: "undone deletion"},
		"restores-one-partition": {restoreSkipsPartitions: true, operations: "append,topic-restore", violation: "restored topic copy-"},

		"outlives-term":    {outlivesTerm: true, operations: "append", faults: "controller", violation: "decided by a replaced controller"},
		retriesWithoutKey:  {operations: "durable-stream", faults: "crash", violation: "applied twice in a stream"},
		storesAfterFailure: {operations: "slow-upload", faults: "full-disk,lose-two", violation: "upload out of order"},

		"hands-over-no-locks": {Mutation: queue.Mutation{HandsOverNoLocks: true}, operations: "queue", faults: rollingRestartFault, violation: "started twice"},
		"unstored-locks":      {Mutation: queue.Mutation{UnstoredLocks: true}, operations: "queue", faults: lateCrashFault, violation: "started twice"},
		"acknowledges-without-lease": {
			broker: server.Mutation{AcknowledgesWithoutLease: true}, operations: "append", faults: "replaced", violation: "acknowledged by a replaced leader",
		},

		"hides-losses":    {broker: server.Mutation{HidesLosses: true}, operations: "flip", faults: "crash", violation: "after flipped bits"},
		"forgets-rewinds": {broker: server.Mutation{ForgetsRewinds: true}, operations: "rewind", faults: "crash", violation: "after a rewind"},

		"repeats-due-times": {omitsScheduleKey: true, operations: "schedule", faults: "crash-all", violation: "applied twice"},

		"skips-added-partitions": {skipsAddedPartitions: true, operations: "growth", faults: "crash", violation: "incomplete reader"},
		"upgrade-forgets-owners": {upgradeForgetsOwners: true, operations: "group-migration", faults: "crash", violation: "two owners"},

		"trusts-key-hashes":   ofKeys(partition.Mutation{KeyHashOnly: true}, "expect-offset", "wrong key condition"),
		"ignores-recent-keys": ofKeys(partition.Mutation{NoRecentKeys: true}, "expect-offset", "wrong key condition"),
		"expires-any-value":   ofKeys(partition.Mutation{ExpireAnyValue: true}, "keys", "wrong lease state"),
		"ignores-erasures":    ofKeys(partition.Mutation{NoErasures: true}, "erase", "an erased record has returned"),

		"mirrors-aborted": ofMirrors(func(t *node.Tuning) { t.MirrorMutation.KeepsAborted = true },
			mirrorPlan{steps: []string{"cut-source"}}, "kafka-transaction,mirror", "standby: rejected or aborted, but applied"),
		"mirror-skips-gaps": ofMirrors(func(t *node.Tuning) { t.MirrorMutation.SkipsGaps = true },
			mirrorPlan{steps: []string{"gap"}}, "mirror", "standby: not mirrored"),
		"mirror-ignores-divergence": ofMirrors(func(t *node.Tuning) { t.MirrorMutation.IgnoresDivergence = true },
			mirrorPlan{rewrite: uncleanElection}, "mirror", "missed stop"),
		"promotes-early": ofMirrors(func(t *node.Tuning) { t.MirrorMutation.PromotesEarly = true },
			mirrorPlan{}, "mirror", "lost by a planned promotion"),

		"standby-state-ahead": ofMirrors(func(t *node.Tuning) { t.MirrorMutation.StateAhead = true },
			mirrorPlan{whole: true, forced: true, throttled: true}, "standby", "state ahead of the records"),
		"failover-without-state": ofMirrors(func(t *node.Tuning) { t.MirrorMutation.NoState = true },
			mirrorPlan{whole: true, forced: true}, "standby", "a retry is not recognized"),
		"switch-without-state": ofMirrors(func(t *node.Tuning) { t.MirrorMutation.NoState = true },
			mirrorPlan{whole: true}, "standby", "delivered after its accept"),
	}
}

// TestMutations requires the model to notice each mutation. Most show only if a fault hits at
// the right moment, so each gets several seeds.
func TestMutations(t *testing.T) {
	if os.Getenv("MODEL_TIME") == "" {
		t.Skip("run by make model")
	}
	const seeds = 10
	names := split(os.Getenv("MODEL_MUTATIONS"))
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(mutations()))
	}
	for _, name := range names {
		m, known := mutations()[name]
		if !known {
			t.Fatalf("MODEL_MUTATIONS: unknown mutation %q", name)
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(seeds) {
				cmd := seedProcess(t, selection{seed: seed, operations: m.operations, faults: cmp.Or(m.faults, "crash,crash-all"), mutation: name})
				cmd.Env = append(cmd.Env, "TMPDIR="+t.TempDir()) // for the logs that a failed run keeps
				out, err := cmd.CombinedOutput()
				if err != nil && bytes.Contains(out, []byte(m.violation)) {
					t.Logf("noticed with seed %d", seed)
					return
				}
				if err != nil {
					t.Fatalf("seed %d failed without %q: %v\n%s", seed, m.violation, err, out)
				}
			}
			t.Errorf("none of %d seeds reported %q", seeds, m.violation)
		})
	}
}
