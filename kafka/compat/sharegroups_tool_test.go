package compat

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/test/wait"
)

// TestShareGroupTools runs kafka-share-groups.sh, kafka-groups.sh and kafka-configs.sh against three nodes.
// The topic "jobs" has five records, and the group "busy" has a member.
func TestShareGroupTools(t *testing.T) {
	wanted(t)
	lib := jars(t)
	t.Parallel()
	addr := start(t, 3, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addr, ",")...), kgo.AllowAutoTopicCreation(), kgo.ClientID("worker"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for range 5 {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "jobs", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	wait.UntilState(t, "the member joins", func() (bool, any) {
		resp, err := client.Request(ctx, shareBeat("busy", "m1", 0, "jobs"))
		return err == nil && resp.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode == 0, fmt.Sprint(resp, err)
	})
	alive, stop := context.WithCancel(t.Context())
	var heartbeats sync.WaitGroup
	defer heartbeats.Wait()
	defer stop()
	heartbeats.Go(func() {
		for {
			select {
			case <-alive.Done():
				return
			case <-time.After(time.Second):
				_, _ = client.Request(alive, shareBeat("busy", "m1", 0, "jobs")) // the steps notice a member that is missing
			}
		}
	})

	const (
		share   = "org.apache.kafka.tools.consumer.group.ShareGroupCommand "
		groups  = "org.apache.kafka.tools.GroupsCommand "
		configs = "kafka.admin.ConfigCommand --entity-type groups "
	)
	// Each want is a regular expression for the output, with single spaces for all whitespace.
	steps := []struct{ command, want string }{
		{share + "--describe --group busy --members", `ASSIGNMENT busy m1 /127\S+ worker 1 jobs:0$`},
		{share + "--describe --group busy --state", `#MEMBERS busy \S+ \(\d\) Stable 1$`},
		{share + "--describe --group busy --offsets", `START-OFFSET LAG busy jobs 0 5 0$`},
		{share + "--delete --group busy", `GroupNotEmptyException`},
		{configs + "--alter --entity-name idle --add-config share.auto.offset.reset=earliest", `^Completed updating config`},
		{configs + "--describe --entity-name idle", `are: share.auto.offset.reset=earliest sensitive=false \S+$`},
		{configs + "--alter --entity-name idle --delete-config share.auto.offset.reset", `^Completed`},
		{configs + "--describe --entity-name idle --all", `share.auto.offset.reset=latest .* share.session.timeout.ms=45000`},
		{share + "--list --state", `^GROUP STATE (busy Stable idle Empty|idle Empty busy Stable)$`},
		{groups + "--list", `^GROUP TYPE PROTOCOL( (busy|idle) Share share){2}$`},
		{share + "--reset-offsets --group idle --topic jobs --to-earliest --execute", `NEW-OFFSET idle jobs 0 0$`},
		{share + "--describe --group idle", `LAG idle jobs 0 0 5$`},
		{share + "--reset-offsets --group idle --all-topics --to-latest --execute", `NEW-OFFSET idle jobs 0 5$`},
		{share + "--describe --group idle", `LAG idle jobs 0 5 0$`},
		{share + "--delete-offsets --group idle --topic jobs", `jobs Successful$`},
		{share + "--delete --group idle", `\('idle'\) was successful.$`},
		{share + "--list", `^busy$`},
	}
	var input strings.Builder
	for _, step := range steps {
		fmt.Fprintln(&input, step.command, "--bootstrap-server", addr)
	}
	tools := command{stdin: input.String(), only: true, limit: 3 * time.Minute}
	out := tools.must(t, "java", append(java(lib, "256m"), "testdata/tools/Tools.java")...)
	results := strings.Split(out, "--------\n")
	if len(results) != len(steps)+1 {
		t.Fatalf("%d of %d commands ran:\n%s", len(results)-1, len(steps), tail(out))
	}
	for i, step := range steps {
		if got := strings.Join(strings.Fields(results[i]), " "); !regexp.MustCompile(step.want).MatchString(got) {
			t.Errorf("%s:\n got %s\nwant %s", step.command, got, step.want)
		}
	}
}
