package servertest

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/test/wait"
)

func effectiveConfig(t *testing.T, n *Node, topic, name string) string {
	t.Helper()
	var described struct {
		Configs []struct{ Name, Value string } `json:"effective_configs"`
	}
	call(t, n, "GET /v1/topics/"+topic, "").want(t, http.StatusOK).decode(t, &described)
	for _, c := range described.Configs {
		if c.Name == name {
			return c.Value
		}
	}
	return ""
}

// expectExpiry writes a record and waits until retention has deleted it.
func expectExpiry(t *testing.T, n *Node, topic string) {
	t.Helper()
	target := fmt.Sprintf("GET /v1/topics/%s/partitions/0/records?offset=%d", topic, produce(t, n, topic, "x").Offset)
	wait.Until(t, topic+" is emptied", func() bool { return call(t, n, target, "").StatusCode == http.StatusGone })
}

// checkConfigMeanings checks the values of testdata/make-release that 0.1.0 interprets
// differently. Before 0.3.0, a backup does not record where they come from.
func checkConfigMeanings(t *testing.T, n *Node, log *logBuffer, release, source string) {
	t.Helper()
	current := release != "b56cab4" && (release != "227633b" || source == "data")
	for _, c := range []struct{ topic, name, stored, legacy, unknown string }{
		{"zero-ms", "retention.ms", "0", "-1", "-1"},
		{"zero-bytes", "retention.bytes", "0", "-1", "-1"},
		{"zero-altered", "retention.ms", "+00", "-1", "-1"},
		{"ratio-zero", "min.cleanable.dirty.ratio", "0", "0.5", "0.5"},
		{"ratio-one", "min.cleanable.dirty.ratio", "1.0", "0.9999999999999999", "1.0"},
	} {
		want := c.legacy
		if current {
			want = c.stored
		} else if source == "backup" {
			want = c.unknown
		}
		wait.Until(t, fmt.Sprintf("%s has %s=%s, with a warning: %v", c.topic, c.name, want, !current), func() bool {
			warned := strings.Contains(log.String(), "topic="+c.topic+" config="+c.name)
			return effectiveConfig(t, n, c.topic, c.name) == want && warned != current
		})
		// Programs that declare their topics at startup still work, and change nothing.
		call(t, n, "PUT /v1/topics/"+c.topic, fmt.Sprintf(`{"configs":{%q:%q}}`, c.name, c.stored), jsonType).want(t, http.StatusOK)
	}
	if current {
		expectExpiry(t, n, "zero-ms")
	}
	if release != "b56cab4" {
		return
	}
	create(t, n, `{"name":"new","configs":{"retention.bytes":"0"}}`)
	expectExpiry(t, n, "new") // so retention has run
	for _, topic := range []string{"zero-ms", "zero-bytes", "zero-altered"} {
		if got := read(t, n, topic, 0, "offset=0").values(); got != "a b c" {
			t.Errorf("%s has %q", topic, got)
		}
	}
}

func TestBackupKeepsBothMeaningsOfZeroRetention(t *testing.T) {
	parallel(t)
	from := openRelease(t, "b56cab4", "data").Node
	call(t, from, "PATCH /v1/topics/zero-ms", `{"configs":{"retention.ms":"0"}}`, "Content-Type: application/merge-patch+json").
		want(t, http.StatusOK)
	expectExpiry(t, from, "zero-ms")
	dir := filepath.Join(TempDir(t), "backup")
	if _, err := backup.Take(t.Context(), checked(t, from), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	to := Start(t)
	warnings := storedRestore(t, dir, to)
	for text, want := range map[string]bool{
		`"zero-altered": retention.ms=+00 may date from a release in which it had another meaning, and now acts as -1 `: true,
		`"ratio-one": min.cleanable.dirty.ratio=1.0 `:                                                                   true,
		`"zero-ms"`: false,
	} {
		if strings.Contains(warnings, text) != want {
			t.Errorf("a warning with %s is expected: %t; got:\n%s", text, want, warnings)
		}
	}
	to.Restart()
	for topic, want := range map[string]string{"zero-ms": "0", "zero-altered": "-1"} {
		if got := effectiveConfig(t, to, topic, "retention.ms"); got != want {
			t.Errorf("%s has retention.ms=%s, want %s", topic, got, want)
		}
	}
}

// An operator undoes a mistaken zero by restoring the backup into the same cluster.
func TestRestoreIntoTheSameClusterKeepsZeroRetentionUnlimited(t *testing.T) {
	parallel(t)
	log := new(logBuffer)
	d := openRelease(t, "b56cab4", "backup", WithLog(io.MultiWriter(log, t.Output())))
	wait.Until(t, "the version is agreed", d.node.ServedTransactions().Ready)
	call(t, d.Node, "PATCH /v1/topics/zero-ms", `{"configs":{"retention.ms":"0"}}`, "Content-Type: application/merge-patch+json").
		want(t, http.StatusOK)
	for _, topic := range d.Broker.KnownMetadata().Topics {
		call(t, d.Node, "DELETE /v1/topics/"+topic.Name, "").want(t, http.StatusNoContent)
	}
	if _, err := backup.Restore(t.Context(), checked(t, d.Node), filepath.Join(d.files, "backup"), backupOptions()); err != nil {
		t.Fatal(err)
	}
	// A start reviews all origins, and then warns.
	d.stop()
	const warning = "topic=zero-bytes config=retention.bytes"
	before := strings.Count(log.String(), warning)
	d.start()
	wait.Until(t, "the origins are reviewed", func() bool { return strings.Count(log.String(), warning) > before })
	if got := effectiveConfig(t, d.Node, "zero-ms", "retention.ms"); got != "-1" {
		t.Errorf("retention.ms is %s, want -1", got)
	}
	if got := read(t, d.Node, "zero-ms", 0, "offset=0").values(); got != "a b c" {
		t.Errorf("the restored topic has %q", got)
	}
}
