package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// expectCommand runs a command, and checks its exit code and that its output has the texts, apart from spacing.
func expectCommand(t *testing.T, code int, command string, texts ...string) {
	t.Helper()
	args, err := splitWords(command)
	if err != nil {
		t.Fatal(err)
	}
	got := chronik(t, "", args...)
	output := strings.Join(strings.Fields(got.out+got.err), " ")
	ok := got.code == code && !strings.Contains(output, "\x1b")
	for _, text := range texts {
		ok = ok && strings.Contains(output, text)
	}
	if !ok {
		t.Errorf("chronik %s: want exit code %d and %q, got %d:\n%s%s", command, code, texts, got.code, got.out, got.err)
	}
}

func TestMirrorCommands(t *testing.T) {
	source := servertest.Start(t)
	target := servertest.Start(t, servertest.WithConfig(func(c *config.Config) { c.MirrorAllow = []string{"127.0.0.1"} }))
	t.Setenv("CHRONIK_SERVER", target.URL)
	must(t, "a\nb\n", "produce", "orders", "--server", source.URL)

	create := "mirror create old --topic 'orders*' --source " + source.Kafka
	expectCommand(t, exitOK, create, "mirror old created")
	expectCommand(t, exitFailed, create, "--replace")
	expectCommand(t, exitOK, create+" --if-not-exists", "already exists")
	expectCommand(t, exitOK, create+" --replace --group '' --throttle 20MiB")
	wait.Until(t, "the copy", func() bool {
		return strings.Contains(must(t, "", "mirror", "describe", "old", "-o", "json"), `"local_end":2`)
	})
	expectCommand(t, exitOK, "mirror describe old", "groups none", "throttle 20MiB/s", "orders mirroring 1 0")
	expectCommand(t, exitOK, "mirror pause old")
	expectCommand(t, exitOK, "mirror list", "old paused 1 0")
	expectCommand(t, exitOK, "mirror resume old")
	expectCommand(t, exitOK, "mirror verify old", "orders/0 equal: 2 record(s) in offsets 0 to 1")
	expectCommand(t, exitFailed, "mirror delete old", "mirror_active")
	expectCommand(t, exitOK, "mirror promote old --force --dry-run", "forced, dry run", "orders 0 2 2")
	if got := chronik(t, "c\n", "produce", "orders"); got.code != exitFailed || !strings.Contains(got.err, "chronik mirror promote old") {
		t.Errorf("a write before the promotion: %+v", got)
	}
	expectCommand(t, exitOK, "mirror promote old --quiet-for 0s", "planned, complete")
	must(t, "c\n", "produce", "orders")
	expectCommand(t, exitOK, "mirror delete old")
	expectCommand(t, exitFailed, "mirror delete old", "unknown_mirror")
	expectCommand(t, exitOK, "mirror delete old --if-exists")
}

func TestMirrorPromoteOutlivesItsNode(t *testing.T) {
	source := servertest.Start(t)
	c := servertest.StartCluster(t, 3, servertest.WithConfig(func(c *config.Config) { c.MirrorAllow = []string{"127.0.0.1"} }))
	controller := c.Nodes[c.Nodes[0].Broker.Cluster().Controller-1]
	t.Setenv("CHRONIK_SERVER", controller.URL)
	must(t, "a\n", "produce", "orders", "--server", source.URL)
	must(t, "", "mirror", "create", "old", "-t", "orders", "-R", "3", "--source", source.Kafka)
	await := func(text string) {
		wait.Until(t, text, func() bool { return strings.Contains(must(t, "", "mirror", "describe", "old", "-o", "json"), text) })
	}
	await(`"local_end":1`)
	var command sync.WaitGroup
	defer command.Wait()
	command.Go(func() {
		expectCommand(t, exitOK, "mirror promote old --quiet-for 1s --timeout 1m", "planned, complete")
	})
	await(`"promotion":`)
	c.Stop(controller)
}

// withMirrorResponses points commands at a server that sends the responses in order. A response
// that starts with a digit has that status, and an empty one closes the connection.
func withMirrorResponses(t *testing.T, responses ...string) (lastBody *atomic.Pointer[client.MirrorSettings]) {
	t.Helper()
	lastBody = new(atomic.Pointer[client.MirrorSettings])
	var next atomic.Int32
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/cluster" {
			fmt.Fprint(w, `{"cluster_id":"c"}`)
			return
		}
		var body client.MirrorSettings
		_ = json.NewDecoder(r.Body).Decode(&body) // most requests have none
		lastBody.Store(&body)
		response, status := responses[min(int(next.Add(1)), len(responses))-1], 0
		if response == "" {
			panic(http.ErrAbortHandler)
		}
		if _, err := fmt.Sscanf(response, "%d", &status); err == nil {
			w.WriteHeader(status)
			response = response[3:]
		}
		fmt.Fprint(w, response)
	}))
	t.Cleanup(srv.Close)
	t.Setenv("CHRONIK_SERVER", srv.URL)
	return lastBody
}

func TestMirrorOutcomes(t *testing.T) {
	const (
		equal   = `{"topic":"t","result":"equal","to":2,"records":2}` + "\n"
		running = `{"id":2,"state":"running","blockers":["group \u001b[2J has members"]}`
	)
	for _, c := range []struct {
		command   string
		responses []string
		code      int
		want      []string
	}{
		{"verify m", []string{equal}, exitFailed, []string{"incomplete"}},
		{"verify m", []string{equal + `{"end":{"parti`}, exitFailed, []string{"incomplete: unexpected EOF"}},
		{"verify m", []string{equal + `{"error":{"detail":"\u001b[2J","code":"shutting_down"}}`}, exitFailed, []string{"shutting_down"}},
		{"verify m", []string{`{"end":{}}`}, exitFailed, []string{"nothing was verified"}},
		{"verify m", []string{`{"heartbeat":{}}` + "\n" + equal + `{"end":{"partitions":1,"equal":1}}`}, exitOK, []string{"all 1 partition(s)"}},
		{
			"verify m", []string{`{"topic":"t","result":"different","to":9,"offset":0,"detail":"\u001b"}` + "\n" + `{"end":{"partitions":1,"different":1}}`},
			exitFailed, []string{"t/0 different at offset 0, in offsets 0 to 8", "1 differ"},
		},
		{"verify m -o json", []string{`{"result":"failed"}` + "\n" + `{"end":{"partitions":1,"failed":1}}`}, exitFailed, []string{"1 could not"}},
		{"promote m --force -t ''", nil, exitUsage, []string{"--topic is empty"}},
		{"promote m --quiet-for 10m", nil, exitUsage, []string{"shorter than --timeout"}},
		{"promote m", []string{`503{"code":"source_unavailable","detail":"down","retryable":true}`}, exitFailed, []string{"source_unavailable"}},
		{"promote m", []string{running, `{"promotion":{"id":3,"state":"complete"}}`}, exitFailed, []string{"no longer"}},
		{"promote m", []string{running, `{"promotion":{"id":2,"state":"failed","blockers":["lag"]}}`}, exitFailed, []string{"blocker lag"}},
		{
			"promote m", []string{
				running, "", "", `503{"code":"no_controller","detail":"x","retryable":true}`, `{"promotion":{"id":1,"state":"failed"}}`,
				`{"promotion":{"id":2,"state":"complete"}}`,
			}, exitOK, []string{`waiting: "group \x1b[2J has members"`, "planned, complete"},
		},
		{
			"promote m --force", []string{`{"id":1,"state":"complete","force":true,"ended_at":"2026-01-01T00:01:00Z","warnings":["later records"],
				"clamped_groups":["g\u001b"],"schemas_synced_at":"2026-01-01T00:00:00Z","partitions":[{"topic":"t","partition":1,"source_end":-1},
				{"topic":"u","local_end":5,"source_end":8,"missing":3,"source_seen_at":"2026-01-01T00:00:30Z"}]}`},
			exitOK, []string{"warning later records", `clamped group "g\x1b"`, "import 1m0s earlier", "t 1 0 unknown never unknown", "u 0 5 8 30s earlier 3"},
		},
		{
			"describe m", []string{`{"name":"m","error":"\u001b","sync":[{"kind":"groups","error":"denied","skipped":["g\u001b"]}],
				"topics":[{"name":"t","state":"stopped","reason":"gap","detail":"deleted","lag_records":7,"lag_seconds":1.5,"skipped_configs":["a=b"],
				"partitions":[{"state":"stopped","source_end":7,"reason":"gap","detail":"\u001b","lost":[{"from":3,"to":5}],"needs_verify":true}]}]}`},
			exitOK, []string{"groups 0 never denied", "t stopped 1 7 1.5s gap: deleted", "t 0 stopped 0 7 lost offsets 3 to 4", "a=b of t", "tombstones"},
		},
	} {
		withMirrorResponses(t, c.responses...)
		expectCommand(t, c.code, "mirror "+c.command, c.want...)
	}
}

func TestMirrorCreateSendsTheContentsOfFiles(t *testing.T) {
	sent := withMirrorResponses(t, "{}")
	const cert, key = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", "-----BEGIN EC PRIVATE KEY-----\nAAAA\n-----END EC PRIVATE KEY-----\n"
	both := writeTemp(t, "\ufeff"+strings.ReplaceAll(key+cert, "\n", "\r\n"))
	password := writeTemp(t, "\xff\xfep\x00 \x00w\x00\r\x00\n\x00")
	create := []string{"mirror", "create", "m", "--source", "a:1, b:2", "-t", "x", "-t", "y*"}
	must(t, "typed\r\n", append(create, "--group", `g\,1,h`, "-c", "retention.ms=1s", "--throttle", "1MiB", "--source-user", "u",
		"--source-token-url", "https://a.test", "--source-token-scope", "s", "--source-token-ca", both,
		"--source-extension", "a=1", "--source-extension", "b=2", "--source-session-token-file", password,
		"--source-password-file", password, "--source-cert", both, "--source-key", both, "--schemas-ca", both, "--schemas-password-file", "-")...)
	want := client.MirrorSettings{
		Source: []string{"a:1", "b:2"}, Topics: []string{"x", "y*"}, Groups: []string{"g,1", "h"}, Configs: map[string]string{"retention.ms": "1000"},
		Throttle: 1 << 20, SourceUser: "u", SourcePassword: "p w", SourceCert: cert, SourceKey: key, SchemasCA: cert, SchemasPassword: "typed",
		SourceTokenURL: "https://a.test", SourceTokenScope: "s", SourceTokenCA: cert,
		SourceExtensions: map[string]string{"a": "1", "b": "2"}, SourceSessionToken: "p w",
	}
	if got := *sent.Load(); !reflect.DeepEqual(got, want) {
		t.Errorf("sent %+v\nwant %+v", got, want)
	}
	expectCommand(t, exitFailed, "mirror create m --source a:1 -t x --source-key "+writeTemp(t, cert), "contains no private key")
	// 0.0.0.0 is this machine, but not a loopback address.
	far := strings.Replace(os.Getenv("CHRONIK_SERVER"), "127.0.0.1", "0.0.0.0", 1)
	expectCommand(t, exitUsage, "mirror create m --source a:1 -t x --source-password-file "+password+" --server "+far, "without TLS")
}
