package main

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// backUpAndRestore checks a store, backs up a node with about megabytes of records to it, and restores them
// from the full backup and from a restore point. The prefix of url ends with "/full".
func backUpAndRestore(t *testing.T, url string, megabytes int) {
	continuous := strings.Replace(url, "/full", "/continuous", 1)
	n := servertest.Start(t, servertest.WithConfig(func(c *config.Config) { c.ObjectStore, c.ObjectStoreObjectBytes = continuous, 8<<20 }))
	t.Setenv("CHRONIK_SERVER", n.URL)
	for _, args := range [][]string{{"storage", "check", url}, {"storage", "check"}} {
		if out := must(t, "", args...); !strings.Contains(out, "passed") {
			t.Errorf("%v: %s", args, out)
		}
	}
	var lines strings.Builder
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, 250_000)
	for range 2 * megabytes {
		_, _ = random.Read(value)
		lines.WriteString(hex.EncodeToString(value) + "\n")
	}
	must(t, lines.String(), "produce", "large")
	must(t, "a\nb\n", "produce", "small")
	must(t, "", "consume", "small", "--group", "g", "--limit", "1")

	at := strings.Fields(must(t, "", "storage", "backup"))[2]
	for _, args := range [][]string{{"storage", "status"}, {"storage", "verify"}, {"storage", "points", "--topic", "small"}, {"storage", "points", continuous}} {
		if out := must(t, "", args...); !strings.Contains(out, at) {
			t.Errorf("%v lacks %s: %s", args, at, out)
		}
	}

	must(t, "", "storage", "confirm", "settings")

	targets, staging := []*servertest.Node{servertest.Start(t), servertest.Start(t)}, t.TempDir()
	t.Setenv("TMPDIR", staging)
	refused(t, "not a backup", "cluster", "backup", url, "--verify")
	must(t, "", "cluster", "backup", url)
	refused(t, "use a new prefix", "cluster", "backup", url)
	if left, _ := os.ReadDir(staging); len(left) > 0 {
		t.Errorf("temporary files remain: %v", left)
	}
	must(t, "", "topic", "delete", "small")
	must(t, "", "storage", "backup")
	refused(t, "--as", "topic", "restore", "large")
	must(t, "", "topic", "restore", "large", "--as", "copy", "--at", at)
	must(t, "", "topic", "restore", "small", "--groups")
	if must(t, "", "consume", "copy") != lines.String() || must(t, "", "consume", "small", "--group", "g", "--limit", "1") != "b\n" {
		t.Error("the restored topics differ")
	}
	n.Kill()
	refused(t, "do not apply to a full backup", "cluster", "backup", url, "--verify", "--at", at)

	for i, source := range [][]string{{url}, {continuous, "--at", at}} {
		must(t, "", append([]string{"cluster", "backup", "--verify"}, source...)...)
		t.Setenv("CHRONIK_SERVER", targets[i].URL)
		for _, command := range []string{"check", "status", "points", "backup", "verify"} {
			refused(t, "--object-store", "storage", command)
		}
		must(t, "", append([]string{"cluster", "restore"}, source...)...)
		if got := must(t, "", "consume", "large"); got != lines.String() {
			t.Errorf("the restored records differ: %d bytes, want %d", len(got), lines.Len())
		}
		if got := must(t, "", "consume", "small", "--group", "g", "--limit", "1"); got != "b\n" {
			t.Errorf("the group resumed with %q", got)
		}
	}
}

func TestStorageCommands(t *testing.T) { backUpAndRestore(t, "file://"+t.TempDir()+"/full", 1) }

func TestRestoreWithAttach(t *testing.T) {
	url := "file://" + t.TempDir()
	withStore := servertest.WithConfig(func(c *config.Config) { c.ObjectStore = url })
	old, next := servertest.Start(t, withStore), servertest.Start(t, withStore)
	t.Setenv("CHRONIK_SERVER", old.URL)
	must(t, "", "topic", "create", "t", "--partitions", "1", "--config", "remote.storage.enable=true")
	must(t, "a\nb\n", "produce", "t")
	must(t, "", "storage", "backup")
	if got := chronik(t, "", "cluster", "restore", url, "--attach", "--server", next.URL); got.code != 0 || !strings.Contains(got.err, "attached in place: 2 offset(s)") {
		t.Errorf("%+v", got)
	}
	refused(t, "object_store_taken", "storage", "backup")
	t.Setenv("CHRONIK_SERVER", next.URL)
	if got := must(t, "", "consume", "t"); got != "a\nb\n" {
		t.Errorf("the attached topic has %q", got)
	}
	if got := must(t, "", "storage", "status"); !strings.Contains(got, "directory      "+old.Broker.Cluster().ClusterID) {
		t.Error(got)
	}
}

func TestStorageStatusShowsTopicRestores(t *testing.T) {
	var out strings.Builder
	err := writeStorageStatus(Streams{Out: &out}, &storestatus.Status{TopicRestores: []storestatus.TopicRestore{
		{Topic: "a", State: storestatus.Running, CopiedOffsets: 1, TotalOffsets: 2, Error: "the store is down"},
		{Topic: "b", State: storestatus.Failed, Error: "an object is missing"},
	}})
	want := "topic restore  a: 1 of 2 offset(s) copied; waiting: the store is down\ntopic restore  b: failed: an object is missing\n"
	if err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("%s%v", &out, err)
	}
}

func TestStoreURLWithKeyIsNotRepeated(t *testing.T) {
	const url = "s3://id:HIDDEN@backups?region=r&credentials=env"
	for _, args := range [][]string{
		{"storage", "check", url}, {"cluster", "backup", url}, {"cluster", "backup", url, "--verify"}, {"cluster", "restore", url},
		{"config", "print", "--object-store", url}, {"storage", url}, {"cluster", "backup", "verify", url},
		{"storage", "check", "a", "http://id:HIDDEN@store.test"}, {"cluster", "backup", "a", "--parallel", `"` + url + `"`},
	} {
		got := chronik(t, "", args...)
		if got.code != exitUsage || !strings.Contains(got.err, "URL") || strings.Contains(got.out+got.err, "HIDDEN") {
			t.Errorf("%v: %+v", args, got)
		}
	}
}

func TestS3Servers(t *testing.T) {
	s3test.EachProgram(t, func(t *testing.T, address string, _ *os.Process) {
		admin, err := minio.New(address, &minio.Options{Creds: credentials.NewEnvAWS(), Region: "us-east-1", MaxRetries: 1})
		if err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the server to store an object", func() bool {
			_ = admin.MakeBucket(t.Context(), s3test.Bucket, minio.MakeBucketOptions{}) // an earlier attempt may have created it
			_, err := admin.PutObject(t.Context(), s3test.Bucket, "ready", strings.NewReader("x"), 1, minio.PutObjectOptions{})
			return err == nil
		})
		url := fmt.Sprintf("s3://%s/März 1+2/full?endpoint=http://%s&credentials=env", s3test.Bucket, address)
		backUpAndRestore(t, url, 36) // three parts
		refused(t, `no bucket "missing"`, "storage", "check", strings.Replace(url, s3test.Bucket, "missing", 1))
		t.Setenv("AWS_SECRET_ACCESS_KEY", "mistaken")
		refused(t, "the secret access key is wrong", "storage", "check", url)
		t.Setenv("AWS_ACCESS_KEY_ID", "mistaken")
		refused(t, "does not know the access key ID", "cluster", "backup", url, "--verify")
	})
}
