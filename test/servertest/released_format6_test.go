package servertest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

// releasedStreamTopics lists the topics that "streams" in testdata/make-release fills. Their key "erased" was purged before a
// checkpoint, was purged from an object in the bucket, and is not yet purged.
func releasedStreamTopics() []string { return []string{"purged", "rewritten", "unpurged"} }

// What 0.6.0 was the first to store comes back from its data directory, its backup and its bucket.
func TestOpensReleasedErasuresAndJobControls(t *testing.T) {
	eachReleasedSource(t, "0.6.0", func(t *testing.T, release, source string) {
		d := openRelease(t, release, source)
		if format := d.file("data/logs/FORMAT"); !strings.HasPrefix(format, "chronik storage 2\n") {
			t.Errorf("the archive has no journal of version 2: %q", format)
		}
		for _, topic := range releasedStreamTopics() {
			checkReleasedKeys(t, d.Node, topic)
			checkReleasedDurableStream(t, d.Node, topic)
		}
		checkReleasedJobControls(t, d.Node)
		for topic, want := range map[string]bool{"capped": false, "edits": true} {
			var described struct {
				Automatic bool `json:"automatic_replication"`
			}
			call(t, d.Node, "GET /v1/topics/"+topic, "").want(t, http.StatusOK).decode(t, &described)
			if described.Automatic != want {
				t.Errorf("%s has automatic_replication %v, want %v", topic, described.Automatic, want)
			}
		}
		if got := effectiveConfig(t, d.Node, "capped", "min.insync.replicas"); got != "1" {
			t.Errorf("min.insync.replicas=2 acts as %s with one replica", got)
		}
	})
}

// A key's time to live counts from its write, and not from the start of the node or from the restore.
func TestReleasedKeysExpire(t *testing.T) {
	eachReleasedSource(t, "0.6.0", func(t *testing.T, release, source string) {
		n := openReleaseAfter(t, 25*time.Hour, release, source).Node
		for _, topic := range releasedStreamTopics() {
			wantKeyHistory(t, n, topic, "expiring", "{[] false}")
			wantKeyHistory(t, n, topic, "kept", "{[{kept}] false}")
		}
	})
}

// keepsLocks reports whether a source has the locks of running jobs. Backups have no locks.
func keepsLocks(release, source string) bool { return release == "0.6.0" && source == "data" }

// wantKeyHistory checks the values of a key, and whether the key is closed.
func wantKeyHistory(t *testing.T, n *Node, topic, key, want string) {
	t.Helper()
	var page struct {
		Records []struct{ Value string }
		Closed  bool
	}
	call(t, n, "GET /v1/topics/"+topic+"/records?from=earliest&key="+key, "").want(t, http.StatusOK).decode(t, &page)
	if got := fmt.Sprint(page); got != want {
		t.Errorf("the key %s of %s has %s, want %s", key, topic, got, want)
	}
}

func checkReleasedKeys(t *testing.T, n *Node, topic string) {
	t.Helper()
	wantKeyHistory(t, n, topic, "kept", "{[{kept}] false}")
	wantKeyHistory(t, n, topic, "erased", "{[] false}")
	wantKeyHistory(t, n, topic, "expiring", "{[{session}] false}")
	wantKeyHistory(t, n, topic, "closed", "{[{last}] true}")
	if code := call(t, n, "POST /v1/topics/"+topic+"/records?key=closed", "more").want(t, http.StatusConflict).code(t); code != "stream_closed" {
		t.Errorf("an append to the closed key of %s gets %s", topic, code)
	}
	if all := read(t, n, topic, 0, "offset=0").values(); topic != "unpurged" && strings.Contains(all, "personal") {
		t.Errorf("the purged record is back in %s: %q", topic, all)
	}
}

// checkReleasedDurableStream checks that the stream knows its content type, and its producer's epoch and sequence number.
func checkReleasedDurableStream(t *testing.T, n *Node, topic string) {
	t.Helper()
	path := " /v1/topics/" + topic + "/streams/durable"
	for _, c := range []struct {
		body, epoch, sequence string
		status                int
	}{
		{`["a","b"]`, "3", "0", http.StatusNoContent},
		{`["stale"]`, "2", "0", http.StatusForbidden},
		{`["c"]`, "3", "1", http.StatusOK},
	} {
		call(t, n, "POST"+path, c.body, jsonType, "Producer-Id: writer", "Producer-Epoch: "+c.epoch, "Producer-Seq: "+c.sequence).want(t, c.status)
	}
	var messages []string
	call(t, n, "GET"+path, "").want(t, http.StatusOK).decode(t, &messages)
	if got := strings.Join(messages, " "); got != "a b c" {
		t.Errorf("the stream in %s has %q", topic, got)
	}
}

func checkReleasedJobControls(t *testing.T, n *Node) {
	t.Helper()
	for queue, want := range map[string]string{"ranked": "urgent", "indexers": "draft 4", "successors": "April"} {
		// A priority applies only among the partitions whose state is loaded.
		wait.Until(t, queue+" is loaded", func() bool {
			q, err := checked(t, n).Queue(t.Context(), queue)
			return err == nil && !q.Incomplete
		})
		var page struct{ Records []storedJob }
		call(t, n, "POST /v1/queues/"+queue+"/receive", `{"wait_ms":20000}`, jsonType).want(t, http.StatusOK).decode(t, &page)
		if len(page.Records) != 1 || page.Records[0].Value != want {
			t.Errorf("%s delivers %+v first, want %s", queue, page.Records, want)
		}
	}
	for path, want := range map[string]string{
		"renderers/jobs/renders/0/0": "{accepted map[pages:3]}",
		"indexers/jobs/edits/0/0":    "{skipped map[]}",
		"indexers/jobs/edits/0/1":    "{accepted map[]}",
		"indexers/jobs/edits/0/2":    "{skipped map[]}",
	} {
		var job struct {
			State  string
			Result map[string]int
		}
		call(t, n, "GET /v1/queues/"+path, "").want(t, http.StatusOK).decode(t, &job)
		if got := fmt.Sprint(job); got != want {
			t.Errorf("%s is %s, want %s", path, got, want)
		}
	}
}
