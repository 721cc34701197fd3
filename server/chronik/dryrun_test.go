package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/test/servertest"
)

func TestDryRunsOfCommandsWarnAndChangeNothing(t *testing.T) {
	withEmptyCluster(t)
	applies(t, `{topics: [{name: t}], queues: [{name: q, topics: [t], ordering: key}], users: [{name: u}],
schedules: [{name: s, cron: "0 1 1 1 *", topic: t, record: {value: v}}]}`, exitOK, "created")
	must(t, "a\nb\nc\n", "produce", "t")
	for _, tt := range []struct{ line, says string }{
		{"queue create r --topic t", "warning: queue \"r\" will deliver 3 existing records"},
		{"queue alter q --from latest", "does not move, and keeps its 3 unfinished jobs"},
		{"topic alter t --partitions 2", `queue "q" has 3 unfinished jobs`},
		{"topic alter t --replication-factor 1", "topic t "},
		{"topic alter t -c retention.ms=7", "warning: with retention.ms=7, topic t keeps records for 7 milliseconds"},
		{"schedule alter s --cron @daily", "schedule s "},
		{"user alter u --role readers", "readers"},
	} {
		before := chronik(t, "", "export").out
		for _, dryRun := range []bool{true, false} {
			got := chronik(t, "", append(strings.Fields(tt.line), fmt.Sprint("--dry-run=", dryRun))...)
			if got.code != exitOK || !strings.Contains(got.err, tt.says) || strings.Contains(got.err, "(dry run)") != dryRun {
				t.Errorf("%s, dry run %t: %+v", tt.line, dryRun, got)
			}
			if unchanged := chronik(t, "", "export").out == before; unchanged != dryRun {
				t.Errorf("%s, dry run %t: unchanged is %t", tt.line, dryRun, unchanged)
			}
		}
	}
}

func TestApplyMovesATopicWithItsState(t *testing.T) {
	withNode(t)
	const topics = "topics: [{name: mails}, {name: x}, {name: y}]\n"
	applies(t, topics+"queues: [{name: a, topics: [mails, x]}, {name: b, topics: [y]}]", exitOK, "created")
	must(t, "1\n2\n", "produce", "mails")
	must(t, "", "queue", "purge", "a")
	applies(t, topics+"queues: [{name: c, topics: [mails]}]", exitOK, `will deliver 2 existing records of topic mails, although queue "a" has finished or skipped 2`, "--dry-run")
	applies(t, topics+"queues: [{name: a, topics: [y], state_from: b}, {name: b, topics: [mails], state_from: a}]", exitFailed, "use two runs", "--allow-data-loss")

	const moved = topics + "queues: [{name: a, topics: [x]}, {name: b, topics: [mails, y], state_from: a}]"
	applies(t, moved, exitOK, `queue "a" is not paused`, "--allow-data-loss")
	if got := chronik(t, "", "queue", "describe", "b", "--output", "json"); !strings.Contains(got.out, `"waiting":0`) || strings.Contains(got.out, `"waiting":2`) {
		t.Errorf("the canceled jobs wait again: %+v", got)
	}
	applies(t, moved, exitOK, "no changes", "--dry-run", "--exit-code")
}

func TestExportHasOnlyAChosenReplicationFactor(t *testing.T) {
	withNode(t)
	applies(t, "topics: [{name: automatic}, {name: chosen, replication_factor: 1}]", exitOK, "created")
	export := must(t, "", "export")
	if strings.Count(export, "replication_factor") != 1 {
		t.Fatalf("the export is\n%s", export)
	}

	node := servertest.StartCluster(t, 3).Nodes[0]
	t.Setenv("CHRONIK_SERVER", node.URL)
	applies(t, export, exitOK, "warning: topic chosen has one replica although the cluster has 3 nodes")
	const chosen = "topics: [{name: automatic, replication_factor: 3}, {name: chosen, replication_factor: %d, configs: {min.insync.replicas: %d}}]"
	applies(t, fmt.Sprintf(chosen, 3, 2), exitOK, "0 created, 2 updated")
	applies(t, fmt.Sprintf(chosen, 3, 2), exitOK, "no changes")
	applies(t, fmt.Sprintf(chosen, 1, 1), exitFailed, "--allow-data-loss")
	applies(t, fmt.Sprintf(chosen, 1, 1), exitOK, "will have 1 replica instead of 3", "--allow-data-loss")
	applies(t, fmt.Sprintf(chosen, 4, 1), exitFailed, "the cluster has 3 node(s)")
	if got := must(t, "", "topic", "create", "fragile", "-P", "2", "-R", "1", "-c", "min.insync.replicas=2", "-o", "json"); !strings.Contains(got, "acts as 1") {
		t.Errorf("creation: %s", got)
	}
	applies(t, "topics: [{name: fragile, replication_factor: 2, configs: {min.insync.replicas: 2}}]", exitOK, "rejects writes while one of its 2", "--dry-run")

	const uneven = "topics: [{name: uneven, partitions: 2, replication_factor: 3}]"
	applies(t, uneven, exitOK, "1 created")
	if _, err := node.Broker.Reassign(t.Context(), "uneven", 1, []server.NodeID{2}); err != nil {
		t.Fatal(err)
	}
	applies(t, uneven, exitOK, "some partitions of topic uneven have fewer than 3 replicas", "--dry-run", "--exit-code")
	must(t, "", "topic", "alter", "uneven", "--replication-factor", "3")
	if got := applies(t, uneven, exitOK, "no changes"); strings.Contains(got.err, "fewer") {
		t.Errorf("after the repair: %+v", got)
	}
}

func TestTopicAlterChecksPartitionsAgainstTheNewPolicy(t *testing.T) {
	withNode(t)
	must(t, "", "topic", "create", "plain")
	must(t, "", "topic", "create", "table", "-c", "cleanup.policy=compact")
	for _, dryRun := range []string{"--dry-run=true", "--dry-run=false"} {
		got := chronik(t, "", "topic", "alter", "plain", "-c", "cleanup.policy=compact", "-P", "4", dryRun)
		if got.code != exitFailed || strings.Count(must(t, "", "export"), "compact") != 1 {
			t.Errorf("%s: %+v", dryRun, got)
		}
	}
	must(t, "", "topic", "alter", "table", "-c", "cleanup.policy=delete", "-P", "4", "--dry-run")
	must(t, "", "topic", "alter", "table", "-c", "cleanup.policy=delete", "-P", "4")
}
