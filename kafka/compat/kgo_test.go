package compat

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// kgoSkipped are tests of franz-go's suite that need what Chronik has not.
var kgoSkipped = map[string]string{
	"TestSCRAMAuth":               "users: TestDocumentedSettings",
	"TestSCRAMAuthBadCredentials": "users: TestDocumentedSettings",
}

// TestKgo runs franz-go's own suite: on three nodes, and in the full form also on one.
func TestKgo(t *testing.T) {
	clusters, records := []int{3}, "20000"
	if wanted(t) {
		clusters, records = []int{1, 3}, "200000"
	}
	dir := kgoSuite(t)
	t.Parallel()
	for _, nodes := range clusters {
		t.Run(strconv.Itoa(nodes)+" nodes", func(t *testing.T) {
			t.Parallel()
			var skip []string
			for name := range kgoSkipped {
				skip = append(skip, name)
			}
			slices.Sort(skip)
			c := command{dir: dir, limit: 15 * time.Minute, env: []string{
				"KGO_SEEDS=" + start(t, nodes, 1), "KGO_TEST_RF=" + strconv.Itoa(nodes),
				"KGO_TEST_RECORDS=" + records,
			}}
			out, err := c.run(t, filepath.Join(dir, "kgo.test"), "-test.timeout", "14m", "-test.v",
				"-test.skip", "^("+strings.Join(skip, "|")+")$")
			passed := regexp.MustCompile(`(?m)^--- PASS: `).FindAllString(out, -1)
			failed := regexp.MustCompile(`(?m)^\s*--- FAIL: .*`).FindAllString(out, -1)
			t.Logf("%d tests passed, %d were left out", len(passed), len(skip))
			if err != nil || len(passed) < 100 {
				t.Errorf("%v\n%s\n%s", err, strings.Join(failed, "\n"), tail(out))
			}
		})
	}
}

// kgoSuite makes a copy of the module that may be written to, of the version
// that go.mod names, and returns the folder of the client's tests, which are
// compiled there.
func kgoSuite(t *testing.T) string {
	t.Helper()
	var module struct{ Dir, Version string }
	list := command{only: true}.must(t, "go", "list", "-m", "-json", "github.com/twmb/franz-go")
	if err := json.Unmarshal([]byte(list), &module); err != nil {
		t.Fatal(err)
	}
	if module.Dir == "" {
		download := command{only: true, limit: 5 * time.Minute}.must(t,
			"go", "mod", "download", "-json", "github.com/twmb/franz-go@"+module.Version)
		if err := json.Unmarshal([]byte(download), &module); err != nil {
			t.Fatal(err)
		}
	}
	dir := workDir(t, "franz-go-"+module.Version)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(dir, os.DirFS(module.Dir)); err != nil {
		t.Fatal(err)
	}
	dir = filepath.Join(dir, "pkg", "kgo")
	setDeliveryLimit(t, filepath.Join(dir, "share_test.go"))
	awaitWantedTopics(t, filepath.Join(dir, "consumer_test.go"))
	command{dir: dir, limit: 10 * time.Minute}.must(t, "go", "test", "-c", "-mod=mod", "-trimpath", "-ldflags=-w", "-vet=off", "-o", "kgo.test", ".")
	return dir
}

// setDeliveryLimit gives the groups of TestShareGroupETL the limit that the test is written for. Its consumers
// can release one record five times, so franz-go's CI starts Kafka with group.share.delivery.count.limit=10.
// Chronik has only the group config.
func setDeliveryLimit(t *testing.T, file string) {
	t.Helper()
	const config = `"share.record.lock.duration.ms", "15000",`
	replaceOnce(t, file, config, config+` "share.delivery.count.limit", "10",`)
}

// awaitWantedTopics corrects Test848RegexBrokerResolves. It also subscribes to __consumer_offsets, and would count a
// record that another test has caused there in place of one of its own topics.
func awaitWantedTopics(t *testing.T, file string) {
	t.Helper()
	replaceOnce(t, file, "for len(seen) < len(want) && ctx.Err() == nil {",
		"for slices.ContainsFunc(want, func(topic string) bool { return !seen[topic] }) && ctx.Err() == nil {")
}

func replaceOnce(t *testing.T, file, old, replacement string) {
	t.Helper()
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(source), old); n != 1 {
		t.Fatalf("%s contains %s %d times, want once; adapt the patch to this version of franz-go", file, old, n)
	}
	if err := os.WriteFile(file, []byte(strings.Replace(string(source), old, replacement, 1)), 0o644); err != nil {
		t.Fatal(err)
	}
}
