package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// testNode is a node in this process that keeps its data and HTTP address when it is restarted.
// Unlike the nodes of package servertest, it serves requests with exactly the production handler.
type testNode struct {
	*node.Node
	cfg config.Config
}

var defaultConfig = sync.OnceValue(config.Default)

// startNode starts a node that may push to the given addresses.
func startNode(t *testing.T, pushAllow ...string) *testNode {
	t.Helper()
	n := &testNode{cfg: defaultConfig()}
	n.cfg.DataDir, n.cfg.HTTP, n.cfg.Peer, n.cfg.Kafka = servertest.TempDir(t), "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	n.cfg.JournalBytes, n.cfg.PushAllow = 16<<20, pushAllow
	n.start(t)
	t.Cleanup(func() { n.stop(t) })
	n.cfg.HTTP = strings.TrimPrefix(n.URL(), "http://")
	return n
}

func (n *testNode) start(t *testing.T) {
	t.Helper()
	started, err := node.Start(t.Context(), n.cfg, node.Options{
		Version: "test", FS: servertest.QuickFS(), MetadataFS: servertest.QuickFS(), Tuning: node.Tuning{MemTable: 2 << 20},
	})
	if err != nil {
		t.Fatal(err)
	}
	started.Schemas().SetSyncTimeout(time.Minute)
	n.Node = started
}

func (n *testNode) stop(t *testing.T) {
	t.Helper()
	if err := n.Shutdown(context.Background()); err != nil {
		t.Errorf("shutdown: %v", err)
	}
}

// withRestartableNode starts a node that may push to the given addresses, and points commands at it.
func withRestartableNode(t *testing.T, pushAllow ...string) *testNode {
	t.Helper()
	n := startNode(t, pushAllow...)
	t.Setenv("CHRONIK_SERVER", n.URL())
	return n
}

// withNode starts a node, points commands at it, and returns its HOST:PORT.
func withNode(t *testing.T) string {
	t.Helper()
	return withRestartableNode(t).cfg.HTTP
}

// must runs a command that has to succeed and returns its stdout.
func must(t *testing.T, in string, args ...string) string {
	t.Helper()
	got := chronik(t, in, args...)
	if got.code != exitOK {
		t.Fatalf("chronik %s: exit code %d: %s", strings.Join(args, " "), got.code, got.err)
	}
	return got.out
}

// With --output json a record is what the HTTP API gives, to the byte.
func TestConsumeJSONIsTheAPIs(t *testing.T) {
	address := withNode(t)
	must(t, "u1:v1\nu\xff:\xfe\n\"\\\x01:\n", "produce", "t", "-K", ":", "-H", "a=b", "-H", "c=\xff")
	must(t, "plain\n", "produce", "t")
	resp, err := http.Get("http://" + address + "/v1/topics/t/records?format=ndjson&limit=4")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	want, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	got := must(t, "", "consume", "t", "--output", "json")
	records, _, _ := strings.Cut(string(want), `{"end":`)
	if got != records || strings.Count(got, "\n") != 4 {
		t.Errorf("consume gives\n%s\nthe API\n%s", got, want)
	}
}

func TestRecordFlagsKeepBytes(t *testing.T) {
	withNode(t)
	must(t, "other\n", "produce", "t", "-k", "caf\xe8")
	must(t, "v\xe9\n", "produce", "t", "-k", "caf\xe9", "-H", "h=\xff")
	must(t, "", "schedule", "create", "s", "--cron", "@yearly", "--paused", "-t", "t", "--key=caf\xe9", "--value", "v\xe9", "-Hh=\xff")
	must(t, "", "schedule", "run", "s")
	refused(t, "with a name in UTF-8", "produce", "t", "-H", "n\xff=1")
	got := must(t, "", "consume", "t", "-k", "caf\xe9", "-o", "json")
	for _, part := range []string{`"key":"Y2Fm6Q=="`, `"value":"duk="`, `"/w=="`} {
		if strings.Count(got, part) != 2 || strings.Count(got, "\n") != 2 {
			t.Errorf("want two records with %s, got\n%s", part, got)
		}
	}
}

// Several topics are read as one, in each of the ways to read.
func TestConsumeSeveralTopics(t *testing.T) {
	withNode(t)
	must(t, "a1\na2\n", "produce", "a")
	must(t, "b1\n", "produce", "b")
	for args, want := range map[string]int{
		"consume a b": 3, "consume b a b --where true": 3, "consume a b --group g": 3, "consume a b --since 1h": 3, "consume a b -n 2": 2,
		"consume a b --where value.endsWith('1')": 2,
	} {
		text, lines := must(t, "", strings.Fields(args)...), must(t, "", strings.Fields(strings.Replace(args, "--group g", "--group h -n 3", 1)+" -o json")...)
		if strings.Count(text, "\n") != want || strings.Count(lines, "\n") != want {
			t.Errorf("%s: %q, %s", args, text, lines)
		}
		for line := range strings.Lines(lines) {
			var r struct{ Topic, Value string }
			if err := json.Unmarshal([]byte(line), &r); err != nil || r.Topic != r.Value[:1] {
				t.Errorf("%s: %s %v", args, line, err)
			}
		}
	}
}

func TestProduceAndConsume(t *testing.T) {
	withNode(t)
	binary := "plain\n\nCRLF\r\n\xff\xfe\x00\nüñí\u2028\nno end"
	if got := chronik(t, binary, "produce", "t", "-H", "a=b=c"); got.code != exitOK || got.out != "" {
		t.Fatalf("%+v", got)
	}
	for args, want := range map[string]string{
		"consume t":                                    binary + "\n",
		"consume t --exact":                            strings.ReplaceAll(binary, "\n", ""),
		"consume t -n 1":                               "plain\n",
		"consume t --from 2 -n 1 --delimiter |":        "CRLF\r|",
		"consume t --from -1 -d \\x00":                 "no end\x00",
		"consume t --from latest":                      "",
		"consume t --from 2020-01-01T00:00:00Z -n 1":   "plain\n",
		"consume t --from 2199-01-01T00:00:00Z":        "",
		"consume t --from -1h -n 1":                    "plain\n",
		"consume t --since 2h --until=-1h":             "",
		"consume t --since -1h -n 1":                   "plain\n",
		"consume t --since 2020-01-01 -n 1":            "plain\n",
		"consume t --until 2020-01-01":                 "",
		"consume t --where value.startsWith('no')":     "no end\n",
		"consume t --where offset==3 --exact -p 0":     "\xff\xfe\x00",
		"consume t --where offset>2 --limit 2 -d ,":    "\xff\xfe\x00,üñí\u2028,",
		"consume t --key nobody --since 1h":            "",
		"consume t --partition 0 --from 5":             "no end\n",
		"consume t --from 5 --key-separator :":         ":no end\n",
		"consume t --from 3 --limit 1 --exact --quiet": "\xff\xfe\x00",
	} {
		if got := must(t, "", strings.Fields(args)...); got != want {
			t.Errorf("chronik %s gives %q, want %q", args, got, want)
		}
	}
	if got := chronik(t, "", "consume", "t", "--partition", "1"); got.code != exitFailed {
		t.Errorf("an unknown partition: %+v", got)
	}
	if got := chronik(t, "", "consume", "t", "--from", "7"); got.code != exitFailed ||
		!strings.Contains(got.err, "ends at offset 6") {
		t.Errorf("an offset beyond the end: %+v", got)
	}
	if got := chronik(t, "", "consume", "unknown"); got.code != exitFailed || !strings.Contains(got.err, "unknown_topic") {
		t.Errorf("an unknown topic: %+v", got)
	}
}

func TestConsumeAsJSON(t *testing.T) {
	withNode(t)
	must(t, "k1=v1\nonly value\n", "produce", "t", "-K", "=", "-H", "h=x")
	must(t, "", "produce", "t", "-k", "whole", "--file", writeTemp(t, "\x00\xff"))
	lines := strings.Split(strings.TrimSpace(must(t, "", "consume", "t", "-o", "json")), "\n")
	want := []string{
		`{"partition":0,"offset":0,"key":"k1","key_encoding":"utf8","value":"v1","encoding":"utf8","headers":[{"name":"h","value":"x","encoding":"utf8"}]}`,
		`{"partition":0,"offset":1,"key":null,"value":"only value","encoding":"utf8","headers":[{"name":"h","value":"x","encoding":"utf8"}]}`,
		`{"partition":0,"offset":2,"key":"whole","value":"AP8=","encoding":"base64"}`,
	}
	if len(lines) != len(want) {
		t.Fatalf("got %q", lines)
	}
	for i, line := range lines {
		if !contains(t, line, want[i]) {
			t.Errorf("record %d is %s, want %s", i, line, want[i])
		}
	}
}

// contains says whether the JSON object text has the members of want.
func contains(t *testing.T, text, want string) bool {
	t.Helper()
	var have, wanted map[string]any
	if err := json.Unmarshal([]byte(text), &have); err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	if err := json.Unmarshal([]byte(want), &wanted); err != nil {
		t.Fatal(err)
	}
	for name, value := range wanted {
		if fmt.Sprint(have[name]) != fmt.Sprint(value) {
			return false
		}
	}
	return true
}

func writeTemp(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// lockedBuffer is written by a command and read by its test.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// awaitText waits until the buffer has the text.
func (l *lockedBuffer) awaitText(t *testing.T, text string) {
	t.Helper()
	wait.UntilState(t, text, func() (bool, any) { return strings.Contains(l.String(), text), l })
}

func TestFollowEndsCleanlyWhenInterrupted(t *testing.T) {
	withNode(t)
	must(t, "", "topic", "create", "t", "--partitions", "3")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var out, talk lockedBuffer
	ended := make(chan int)
	go func() {
		ended <- runRecycling(ctx, []string{"consume", "t", "--follow"}, Streams{In: strings.NewReader(""), Out: &out, Err: &talk})
	}()
	for i := range 3 {
		must(t, fmt.Sprintf("live %d\n", i), "produce", "t", "--partition", fmt.Sprint(i))
		out.awaitText(t, fmt.Sprintf("live %d\n", i))
	}
	interrupt()
	if code := <-ended; code != exitOK || talk.String() != "" {
		t.Errorf("exit code %d, stderr %q", code, talk.String())
	}
}

func TestTopicCommands(t *testing.T) {
	withNode(t)
	must(t, "", "topic", "create", "b", "-P", "2", "-c", "retention.ms=2w", "-c", "retention.bytes=1GiB")
	if got := must(t, "", "topic", "describe", "b"); !strings.Contains(got, "1073741824") || !strings.Contains(got, "1209600000") {
		t.Errorf("describe: %s", got)
	}
	must(t, "", "topic", "create", "a")
	if got := chronik(t, "", "topic", "create", "a"); got.code != exitFailed || !strings.Contains(got.err, "topic_exists") {
		t.Errorf("created twice: %+v", got)
	}
	must(t, "", "topic", "create", "a", "--if-not-exists")
	if got := must(t, "", "topic", "list"); !strings.Contains(got, "NAME") || strings.Index(got, "a ") > strings.Index(got, "b ") {
		t.Errorf("list: %q", got)
	}
	var listed struct {
		Name       string
		Partitions int
	}
	if err := json.Unmarshal([]byte(must(t, "", "topic", "ls", "b", "-o", "json")), &listed); err != nil || listed.Partitions != 2 {
		t.Errorf("%+v, %v", listed, err)
	}
	must(t, "", "topic", "alter", "b", "-c", "segment.bytes=1048576", "--unset", "retention.ms", "--partitions", "4")
	described := must(t, "", "topic", "describe", "b")
	if !strings.Contains(described, "segment.bytes") || !strings.Contains(described, "PARTITION") ||
		!strings.Contains(described, "\n3  ") {
		t.Errorf("describe: %s", described)
	}
	must(t, "", "topic", "delete", "a", "b")
	must(t, "", "topic", "delete", "a", "--if-exists")
	if got := chronik(t, "", "topic", "describe", "a"); got.code != exitFailed {
		t.Errorf("a deleted topic: %+v", got)
	}
}

func TestClusterAndBench(t *testing.T) {
	withNode(t)
	if got := must(t, "", "cluster", "status"); !strings.Contains(got, "controller         1") {
		t.Errorf("status: %s", got)
	}
	for _, args := range []string{
		"bench produce b --duration 200ms --warmup 0s -c 4 -o json",
		"bench produce b --duration 200ms --warmup 0s -c 4 --batch 10 --rate 200 -o json",
		"bench consume b -o json",
		"bench consume b --duration 200ms --warmup 0s -c 2 --rate 100 -o json",
	} {
		var r benchResult
		if err := json.Unmarshal([]byte(must(t, "", strings.Fields(args)...)), &r); err != nil {
			t.Fatal(err)
		}
		if r.Requests == 0 || r.Records < r.Requests || r.Errors != 0 || r.P50 <= 0 || r.Max < r.P50 {
			t.Errorf("%s: %+v", args, r)
		}
	}
}
