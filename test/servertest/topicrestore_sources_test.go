package servertest

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/test/s3test"
)

func TestTopicRestoreFromOtherBackups(t *testing.T) {
	parallel(t)
	s, dir := s3test.Start(t), TempDir(t)
	old := Start(t, withStore(s.URL(""), 0, time.Hour))
	fillTiered(t, old, "t", 0, 120)
	call(t, old, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, http.StatusOK)
	point := createPoint(t, old)
	if _, err := backup.Take(t.Context(), checked(t, old), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	other := Start(t, withStore(s.URL(""), 0, time.Hour))
	produce(t, other, "staging", "x")
	createPoint(t, other)

	c := StartCluster(t, 3)
	n := c.Nodes[0]
	_, err := backup.RestoreTopic(t.Context(), checked(t, n), s.URL(""), backup.TopicOptions{Source: "t", Name: "t"})
	wantFailure(t, err, point.Nodes[0]+"; topics t")
	wantFailure(t, err, "topics staging")
	for name, location := range map[string]string{"from-point": s.URL(point.ClusterID), "from-directory": dir} {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		o := backup.TopicOptions{Options: backup.Options{Progress: func(backup.Progress) { cancel() }}, Source: "t", Name: name, Groups: true}
		_, err := backup.RestoreTopic(ctx, checked(t, n), location, o)
		wantFailure(t, err, "repeat the command to resume")
		r := awaitRestore(t, n, name, "running")
		complete := `{"topic_id":%q,"partitions":[{"first":0,"start":0,"end":120}]}`
		route := "POST /v1/topics/" + name + "/restore/upload"
		wantProblem(t, call(t, n, route, fmt.Sprintf(complete, r.TopicID), jsonType), http.StatusServiceUnavailable, "from offset")
		wantProblem(t, call(t, n, route, fmt.Sprintf(complete, point.ClusterID), jsonType), http.StatusNotFound, "with the id")

		resumed, err := backup.RestoreTopic(t.Context(), checked(t, n), location, o)
		if err != nil || resumed.TopicID != r.TopicID || resumed.State != "complete" || resumed.RestoredGroups != 1 {
			t.Fatalf("%+v, %v", resumed, err)
		}
		wantTiered(t, n, name, numbers(0, 120))
		for _, replica := range c.Nodes {
			if log, err := replica.Broker.Copy(name, 0, -1, 0); log.End != 120 {
				t.Errorf("a replica has %+v, %v", log, err)
			}
		}
		_, err = backup.RestoreTopic(t.Context(), checked(t, n), location, o)
		wantFailure(t, err, "exists")
	}

	mustDelete(t, old, "t")
	createPoint(t, old)
	var warning string
	o := backup.TopicOptions{Options: backup.Options{Warn: func(w string) { warning = w }}, Source: "t", Name: "t"}
	if _, err := backup.RestoreTopic(t.Context(), checked(t, n), s.URL(point.ClusterID), o); err != nil || !strings.Contains(warning, "are missing") {
		t.Errorf("%q, %v", warning, err)
	}
}

func TestRestoreOfATieredTopicNeedsLittleDisk(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old := Start(t, withStore(s.URL("old"), 0, time.Hour))
	createTiered(t, old, "t", 1)
	call(t, old, "POST /v1/topics/t/batches", `{"records":[{"value":"trimmed"},{"value":"kept"}]}`, jsonType).want(t, http.StatusOK)
	call(t, old, "DELETE /v1/topics/t/partitions/0/records?before=1", "").want(t, http.StatusNoContent)
	keyed, err := appendKeyed(t.Context(), old, "t", "once")
	if err != nil {
		t.Fatal(err)
	}
	interleaveTransactions(t, old, rand.New(rand.NewPCG(2, 2)), 100_000, func() {})
	// Only the restore can then remove records from the disks.
	alterConfigs(t, old, "t", `"local.retention.ms":"-2"`).want(t, http.StatusOK)
	createPoint(t, old)
	want := committedRecords(t, old, "t")

	c := StartCluster(t, 3, withStore(s.URL("new"), 0, time.Hour))
	n, o := c.Nodes[0], backup.Options{Replication: 3}
	createPoint(t, n)
	if _, err := backup.Restore(t.Context(), checked(t, n), s.URL("old"), o); err != nil {
		t.Fatal(err)
	}
	if _, err := backup.RestoreTopic(t.Context(), checked(t, n), s.URL("old"), backup.TopicOptions{Options: o, Source: "t", Name: "uploaded"}); err != nil {
		t.Fatal(err)
	}
	old.Kill()
	for _, key := range objectKeys(s, "old/") {
		s.Set(key, nil)
	}
	createPoint(t, n)
	restoreTopic(t, n, "own", `{"source":"t"}`)
	for _, topic := range []string{"t", "uploaded", "own"} {
		for _, replica := range c.Nodes {
			if log, err := replica.Broker.Copy(topic, 0, -1, 0); log.Start < log.End/3 {
				t.Errorf("a disk has the offsets %d to %d of %s: %v", log.Start, log.End, topic, err)
			}
		}
		if got := committedRecords(t, n, topic); !maps.Equal(got, want) {
			t.Errorf("%s has %v, want %v", topic, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
		}
		if offset, err := appendKeyed(t.Context(), n, topic, "once"); offset != keyed {
			t.Errorf("a retry in %s has offset %d: %v", topic, offset, err)
		}
	}
}
