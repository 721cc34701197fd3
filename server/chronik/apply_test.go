package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/internal/apply"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
	"github.com/chroniklog/chronik/server/secret"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

const everything = "testdata/everything.yaml"

// withEmptyCluster starts a node, points commands at it with its secret file, and returns that file's flags.
func withEmptyCluster(t *testing.T, pushAllow ...string) Remote {
	t.Helper()
	file := filepath.Join(t.TempDir(), "chronik.secret")
	if err := secret.New(file, time.Now()); err != nil {
		t.Fatal(err)
	}
	node := servertest.Start(t, servertest.WithEnforced(), servertest.WithConfig(func(c *config.Config) {
		c.SecretFile, c.PushAllow = file, pushAllow
	}))
	r := Remote{Server: strings.TrimPrefix(node.URL, "http://"), SecretFile: file}
	t.Setenv("CHRONIK_SERVER", r.Server)
	t.Setenv("CHRONIK_SECRET_FILE", file)
	return r
}

// setSecrets sets or clears the variables that testdata/everything.yaml and its export name.
func setSecrets(t *testing.T, set bool) {
	for name, value := range map[string]string{
		"USER_SHOP_PASSWORD": "canary-password", "QUEUE_HOOKS_AUTHORIZATION": "Bearer canary",
		"QUEUE_HOOKS_SECRET": "whsec_" + strings.Repeat("canary00", 4), "QUEUE_HOOKS_HEADER_X_API_KEY": "canary-key",
	} {
		if !set {
			value = ""
		}
		t.Setenv(name, value)
	}
}

// applies runs apply with a manifest on stdin, and checks the exit code and a part of the output.
func applies(t *testing.T, text string, code int, says string, flags ...string) result {
	t.Helper()
	got := chronik(t, text, append([]string{"apply", "-f", "-"}, flags...)...)
	if all := got.out + got.err; got.code != code || !strings.Contains(all, says) || strings.Contains(all, "canary") {
		t.Fatalf("apply %v: exit code %d, want %d and %q:\n%s", flags, got.code, code, says, all)
	}
	return got
}

// stepByStep runs only the first step of each plan, and runs it twice as if its response was lost.
func stepByStep(t *testing.T, r Remote, text string) {
	t.Helper()
	ctx, options := t.Context(), apply.Options{Prune: true}
	m, err := manifest.Load([]string{"-"}, manifest.Environment{Stdin: strings.NewReader(text), Getenv: os.Getenv})
	if err != nil {
		t.Fatal(err)
	}
	api, err := r.client(ctx, Streams{Err: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	cluster := retrying(api, 0, io.Discard)
	for left := -1; left != 0; left-- {
		state, err := cluster.Read(ctx, m, options)
		if err != nil {
			t.Fatal(err)
		}
		plan, err := apply.NewPlan(m, state, options)
		if err != nil {
			t.Fatal(err)
		}
		steps := plan.Steps
		if err := cluster.Check(ctx, state, steps); err != nil {
			t.Fatal(err)
		}
		if len(steps) == 0 || left > 0 && len(steps) != left {
			t.Fatalf("%d steps remain, want %d: %+v", len(steps), left, steps)
		}
		left = len(steps)
		if err := cluster.Execute(ctx, []apply.Step{steps[0], steps[0]}, func(apply.Step) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	applies(t, text, exitOK, "no changes", "--prune", "--dry-run", "--exit-code")
}

func TestExportAppliesToAnEmptyCluster(t *testing.T) {
	text, err := os.ReadFile(everything)
	if err != nil {
		t.Fatal(err)
	}
	endpoint := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(endpoint.Close)
	hook := endpoint.Listener.Addr().String()
	withEmptyCluster(t, hook)
	// A deleted version gives this registry other numbers than an empty one.
	must(t, `"int"`, "schema", "register", "money", "--type", "avro")
	must(t, "", "schema", "delete", "money")
	file := strings.NewReplacer("subject: money, version: 1", "subject: money, version: 2", "hook.invalid", hook).Replace(string(text))
	applies(t, file, exitFailed, "the variable USER_SHOP_PASSWORD is missing")
	setSecrets(t, true)
	before := must(t, "", "export")
	applies(t, file, exitDrift, "create topic orders", "--dry-run", "--exit-code")
	if got := must(t, "", "export"); got != before {
		t.Fatalf("a rejected run or a dry run has changed the cluster:\n%s", got)
	}
	applies(t, file, exitOK, "22 created, 3 updated, 0 deleted")
	applies(t, file, exitOK, "no changes")

	export := chronik(t, "", "export")
	exported := export.out
	if export.err != "" || strings.Contains(exported, hook) {
		t.Errorf("the export has notes or a URL: %+v", export)
	}
	setSecrets(t, false)
	for _, text := range []string{file, exported, must(t, "", "export", "-o", "json")} {
		if got := applies(t, text, exitOK, "no changes", "--prune"); got.out != "" || strings.Contains(text, "canary") {
			t.Errorf("the steps\n%s\nfor\n%s", got.out, text)
		}
	}

	empty := withEmptyCluster(t, hook)
	setSecrets(t, true)
	t.Setenv("QUEUE_HOOKS_URL", endpoint.URL+"/hook")
	stepByStep(t, empty, exported)
	if got := must(t, "", "export"); got != exported {
		t.Errorf("the copy exports\n%s\nthe original\n%s", got, exported)
	}

	// Every optional setting returns to its default.
	stepByStep(t, empty, `
topics: [{name: orders, partitions: 3}, {name: checked}]
queues: [{name: mailers, topics: [orders]}, {name: hooks, topics: [checked], push: {url: "`+endpoint.URL+`/hook"}}]
schedules: [{name: binary, cron: "@yearly", topic: orders, record: {value: ""}}]
schemas: [{global: true}, {subject: events-value, schemaType: JSON, schema: '{"description":"<b>","type":"object"}'}]
users: [{name: shop}]
acls: [{principal: "User:shop", operation: Write, type: Topic, name: orders}]
quotas: [{user: shop, limits: {request_rate: 5}}]`)
	if got := must(t, "", "export", "queues", "schedules"); strings.Count(got, "paused: true") != 2 {
		t.Errorf("something was resumed:\n%s", got)
	}
	nothing := regexp.MustCompile(`(?m)^\w+: \[\]$`).FindAllString(before, -1)
	applies(t, strings.Join(nothing, "\n"), exitFailed, "--allow-data-loss:\n  delete queue hooks", "--prune")
	applies(t, strings.Join(nothing, "\n"), exitOK, "delete topic orders", "--prune", "--allow-data-loss")
	if got := must(t, "", "export"); got != before {
		t.Errorf("after pruning everything:\n%s", got)
	}
}

func TestUnchangedPasswordRevokesNothing(t *testing.T) {
	r := withEmptyCluster(t)
	const file = `{topics: [{name: a}], users: [{name: shop, password_env: PASSWORD}, {name: other, password_env: PASSWORD}]}`
	t.Setenv("PASSWORD", "canary-password")
	applies(t, file, exitOK, "create user shop")
	connect := func(credentials client.Credentials) *client.Client {
		w, err := r.trust(io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		w.Credentials = credentials
		api, err := w.client("https://" + r.Server)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(api.Close)
		return api
	}
	shop := connect(client.Basic("shop", "canary-password"))
	token, _, err := shop.LogIn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	session := connect(client.Bearer(token))
	for _, name := range []string{"other", "shop"} { // a session must not confirm a guess, even of its own password
		result, err := session.ChangePassword(t.Context(), name, client.PasswordChange{Password: "canary-password", ValidateOnly: true})
		if err == nil || result.Unchanged {
			t.Errorf("comparing the password of %s: %+v, %v", name, result, err)
		}
	}

	applies(t, file, exitOK, "no changes")
	refused(t, "user_exists", "user", "create", "shop")
	if got := must(t, "", "user", "create", "shop", "--if-not-exists", "--consume", "a"); got != "" {
		t.Errorf("printed %q", got)
	}
	must(t, "", "acl", "check", "shop", "read", "topic:a")
	if got := chronik(t, "canary-password", "user", "alter", "shop", "--password-stdin"); !strings.Contains(got.err, "already has this password") {
		t.Errorf("%+v", got)
	}
	t.Setenv("PASSWORD", "canary-password-2")
	applies(t, file, exitDrift, "update user shop\n  password: changed", "--dry-run", "--exit-code")
	awaitAudit(t, "comparing the password of")
	if _, err := session.WhoAmI(t.Context()); err != nil {
		t.Fatalf("the session was revoked: %v", err)
	}
	applies(t, `topics: [{name: a}]`, exitFailed, "requires DescribeConfigs", "--token-file", writeTemp(t, token))

	applies(t, file, exitOK, "2 updated")
	if _, err := session.WhoAmI(t.Context()); !client.IsStatus(err, http.StatusUnauthorized) {
		t.Errorf("after a new password: %v", err)
	}
}

func TestApplyShowsEachWarningOnce(t *testing.T) {
	withNode(t)
	const (
		before = "topics: [{name: %s, partitions: 2}, {name: kept}]\nqueues: [{name: %[1]s, topics: [%[1]s, kept]}]"
		after  = "topics: [{name: %s, partitions: 3, configs: {chronik.partitioner: crc32}}]\nqueues: [{name: %[1]s, topics: [kept]}]"
	)
	for output, label := range map[string]string{"text": "\n  warning: ", "json": `"warnings":["`} {
		if got := applies(t, fmt.Sprintf(before, output), exitOK, "created", "--output", output); strings.Contains(got.out, "warning") {
			t.Errorf("a warning without a cause: %s", got.out)
		}
		want := []string{"with another partitioner", "removing topic " + output, "with more partitions"}
		for _, flag := range []string{"--dry-run", "--allow-data-loss"} {
			got := applies(t, fmt.Sprintf(after, output), exitOK, "update", "--output", output, flag)
			for _, text := range want {
				if !strings.Contains(got.out, label+text) || strings.Count(got.out+got.err, text) != 1 {
					t.Errorf("%s, %s: want %q once in %+v", output, flag, text, got)
				}
			}
		}
	}
}

func TestApplyWithoutAuthentication(t *testing.T) {
	withNode(t)
	applies(t, "topics: [{name: a, configs: {retention.ms: 30d}}]\nusers: []", exitOK, "1 created", "--prune")
	applies(t, "topics: [{name: b}]\nusers: [{name: u}]", exitFailed, "stdin:2: users need a cluster with authentication")
	applies(t, "topics: [{name: b}, {name: a}]", exitFailed, "update topic a: records older than 7d are deleted")
	applies(t, "topics: [{name: a}]", exitOK, `"data_loss":"records older`, "--dry-run", "-o", "json")
	applies(t, "{}", exitUsage, "requires --dry-run", "--exit-code")
	const want = "topics:\n  - name: a\n    partitions: 1\n    configs:\n      retention.ms: 30d\n" +
		"queues: []\nschedules: []\nschemas: []\n"
	if got := must(t, "", "export"); got != want {
		t.Errorf("got\n%s", got)
	}
}

func TestApplyWaitsAndListsTopicsInFewRequests(t *testing.T) {
	var topics []client.Topic
	file := "topics:\n"
	for i := range 1000 {
		topics = append(topics, client.Topic{Name: fmt.Sprint("t", i), Partitions: 3, Configs: map[string]string{"retention.ms": "3600000"}})
		file += fmt.Sprintf("- {name: t%d, partitions: 3, configs: {retention.ms: 1h}}\n", i)
	}
	var probes, requests atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			if probes.Add(1) < 3 {
				http.Error(w, "starting", http.StatusServiceUnavailable)
			}
			return
		}
		if requests.Add(1); r.Method != http.MethodGet || probes.Load() < 3 {
			t.Errorf("%s %s after %d probes", r.Method, r.URL, probes.Load())
		}
		page := map[string]any{"max_format_version": 8}
		if r.URL.Path == "/v1/topics" {
			from, _ := strconv.Atoi(r.FormValue("page_token"))
			limit, _ := strconv.Atoi(r.FormValue("limit"))
			if page["topics"] = topics[from:min(from+limit, len(topics))]; from+limit < len(topics) {
				page["next_page_token"] = strconv.Itoa(from + limit)
			}
		}
		_ = json.NewEncoder(w).Encode(page)
	}))
	defer node.Close()
	applies(t, file, exitOK, "no changes", "--server", node.URL, "--wait", "1m", "--prune")
	if got := requests.Load(); got > 7 {
		t.Errorf("%d requests", got)
	}
}

// asToken returns the flags and the id of a new API token of a user.
func asToken(t *testing.T, user string) (flags []string, id string) {
	token := must(t, "", "token", "create", "--for", user)
	return []string{"--token-file", writeTemp(t, token)}, strings.Split(token, "_")[1]
}

func TestApplyComparesWebhooksAndOwners(t *testing.T) {
	endpoint := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(endpoint.Close)
	withEmptyCluster(t, endpoint.Listener.Addr().String())
	setSecrets(t, true)
	applies(t, `{users: [{name: ci, roles: admin}, {name: worker}], acls: [{principal: "User:worker", operation: All, type: Topic, name: "*"},
		{principal: "User:worker", operation: Read, type: Group, name: q}]}`, exitOK, "4 created")
	file := `{topics: [{name: a}], schedules: [{name: s, cron: "@yearly", topic: a, record: {value: v}}], queues: [{name: q, topics: [a],
		push: {url: "` + endpoint.URL + `", secret_env: QUEUE_HOOKS_SECRET, headers: {X-Env: staging}}}]}`
	creator, id := asToken(t, "ci")
	applies(t, file, exitOK, "3 created", creator...)
	if got := applies(t, file, exitOK, "no changes"); got.out != "" || strings.Contains(must(t, "", "queue", "describe", "q"), "Root:file") {
		t.Errorf("an unchanged file has changed the queue: %+v", got)
	}
	worker, _ := asToken(t, "worker") // it may alter the queue, but not test guesses
	applies(t, file, exitFailed, `lacks DescribeConfigs on group "q"`, worker...)

	must(t, "", "token", "delete", id)
	applies(t, file, exitOK, "update queue q\n  owner: (can no longer log in) -> Root:file\nupdate schedule s\n  owner:")
	must(t, "", "queue", "alter", "q", "--rotate-push-secret")
	file = strings.Replace(file, "staging", "prod", 1)
	const changes = "update queue q\n  push.secret: changed\n  push.headers.X-Env: changed\n"
	applies(t, file, exitDrift, changes, "--dry-run", "--exit-code")
	applies(t, file, exitOK, changes)
	applies(t, file, exitOK, "no changes")
	awaitAudit(t, `comparing the secrets of queue`)
}

func awaitAudit(t *testing.T, text string) {
	t.Helper()
	wait.Until(t, "the audit event", func() bool {
		return strings.Contains(chronik(t, "", "consume", "__audit").out, text)
	})
}

func TestApplyAsksBeforeTheFirstChange(t *testing.T) {
	r := withEmptyCluster(t)
	applies(t, `{topics: [{name: a}, {name: small, configs: {max.message.bytes: 100}}], users: [{name: ci, roles: admin}, {name: reader}],
		acls: [{principal: "User:reader", operation: All, type: Topic, name: first}, {principal: "User:reader", operation: Read, type: Topic, name: a},
		{principal: "User:reader", operation: DescribeConfigs, type: Topic, name: a}]}`, exitOK, "7 created")
	api, err := r.client(t.Context(), Streams{Err: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	if err := api.Registry().SetMode(t.Context(), "frozen", "READONLY", false); err != nil {
		t.Fatal(err)
	}
	admin, _ := asToken(t, "ci")
	reader, _ := asToken(t, "reader")
	before := must(t, "", "export")
	for _, tc := range []struct {
		file, says string
		flags      []string
	}{
		{"topics: [{name: b, configs: {remote.storage.enable: true}}]", "--object-store", nil},
		{"topics: [{name: a, configs: {remote.storage.enable: true}}]", "--object-store", nil},
		{"queues: [{name: q, topics: [first], push: {url: 'http://127.0.0.1:9'}}]", "--push-allow", nil},
		{"schedules: [{name: s, cron: '@yearly', topic: small, record: {value: " + strings.Repeat("v", 100) + "}}]", "max.message.bytes", nil},
		{"schemas: [{subject: frozen, schema: [int]}]", "READONLY", nil},
		{"users: [{name: u}]", "an API token is not enough", admin},
		{"acls: [{principal: 'User:ci', operation: Read, type: Topic, name: a}]", "an API token is not enough", admin},
		{"queues: [{name: q, topics: [first]}]", `lacks Read on group "q"`, reader},
		{"topics: [{name: a, partitions: 5}]", `lack Alter on topic "a"`, reader},
	} {
		file := "schemas: [{subject: first-value, schema: [int]}]\ntopics: [{name: first}]\n---\n" + tc.file
		applies(t, file, exitFailed, tc.says, append(tc.flags, "--wait", "1h")...)
		applies(t, file, exitFailed, "create topic first", append(tc.flags, "--dry-run")...)
	}
	applies(t, "queues: [{name: q, topics: [a]}]\nschedules: [{name: s, cron: '@yearly', topic: a, record: {value: v}}]\n"+
		"topics: [{name: small, configs: {max.message.bytes: 200}}]", exitOK, "2 to create, 1 to update", "--dry-run")
	if got := must(t, "", "export"); got != before {
		t.Errorf("the cluster has changed:\n%s", got)
	}
}

func TestApplyChecksDeadLettersAfterEarlierSteps(t *testing.T) {
	withEmptyCluster(t)
	applies(t, "topics: [{name: a}, {name: c, configs: {cleanup.policy: compact}}]", exitOK, "2 created")
	applies(t, "{topics: [{name: c}], queues: [{name: q, topics: [a], dead_letter_topic: c}]}", exitOK, "1 created, 1 updated", "--allow-data-loss")
}

func TestApplyTakesOverOnlyWithWriteOnTheDeadLetters(t *testing.T) {
	withEmptyCluster(t)
	applies(t, `{topics: [{name: a}], users: [{name: ci, roles: admin}, {name: b}], acls: [{principal: "User:b", operation: All, type: Topic, name: a},
		{principal: "User:b", operation: Describe, type: Topic, name: dead}, {principal: "User:b", operation: DescribeConfigs, type: Topic, name: dead},
		{principal: "User:b", operation: All, type: Group, name: q}]}`, exitOK, "7 created")
	const file = "queues: [{name: q, topics: [a], dead_letter_topic: dead}]"
	creator, _ := asToken(t, "ci")
	applies(t, file, exitOK, "1 created", creator...)
	must(t, "", "user", "delete", "ci")
	successor, _ := asToken(t, "b")
	applies(t, file, exitFailed, `lack Write on topic "dead"`, successor...)
}

func TestExportNamesWhatACopyWouldLack(t *testing.T) {
	withNode(t)
	applies(t, `{topics: [{name: gone}, {name: a}], queues: [{name: q, topics: [gone]}], schemas: [{subject: j, schemaType: JSON, schema: {type: object, title: a}}],
		schedules: [{name: s, cron: "@yearly", topic: a, record: {value: v}}]}`, exitOK, "5 created")
	applies(t, "topics: [{name: a, configs: {cleanup.policy: compact}}]\nschemas: [{global: true, normalize: true}]", exitOK, "2 updated", "--allow-data-loss")
	must(t, "", "topic", "delete", "gone")
	must(t, "", "topic", "delete", "q.dead")
	got := chronik(t, "", "export")
	for _, note := range []string{"topic gone is neither", "topic q.dead of queue q does not exist", "schedule s needs a key", "subject j is not normalized"} {
		if got.code != exitOK || !strings.Contains(got.err, note) {
			t.Errorf("no note %q: %+v", note, got)
		}
	}
}

func TestApplyWithWaitEndsAtOnce(t *testing.T) {
	node := servertest.Start(t, servertest.WithConfig(func(c *config.Config) { c.Ops = "127.0.0.1:0" })) // it moves /readyz
	applies(t, "topics: [{name: a}]", exitOK, "1 created", "--server", node.URL, "--wait", "10s")

	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"node_id":1}`) }))
	applies(t, "topics: [{name: a}]", exitFailed, "a release before 0.5.0", "--server", old.URL, "--wait", "1h")
	refused(t, "a release before 0.5.0", "export", "--server", old.URL)
	old.Close()
	applies(t, "topics: [{nmae: a}]", exitFailed, "stdin:1:", "--server", old.URL, "--wait", "1h")
}

func TestErrorsHideSecrets(t *testing.T) {
	err := hideSecrets(fmt.Errorf("%q and %[1]s: %w", `canary"1`, context.Canceled), []string{`canary"1`})
	if strings.Contains(err.Error(), "canary") || !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestApplyKeepsThePriorityAndLeavesTheResults(t *testing.T) {
	withEmptyCluster(t)
	file := func(fields string) string {
		return "topics: [{name: urgent}, {name: bulk}]\nqueues: [{name: q, topics: [urgent, bulk], " + fields + "}]"
	}
	const settings = "priority: topics, result_ttl_ms: 1d"
	applies(t, file(settings), exitOK, "topics: [urgent, bulk]")
	applies(t, file(settings), exitOK, "no changes", "--prune")
	shows(t, "topic list", "q.results")
	exported := must(t, "", "export")
	if !strings.Contains(exported, "topics: [urgent, bulk]") || strings.Contains(exported, "q.results") {
		t.Errorf("export:\n%s", exported)
	}
	applies(t, exported, exitOK, "no changes")

	must(t, "", "queue", "alter", "q", "--topic", "bulk", "--topic", "urgent")
	applies(t, file(settings), exitOK, "topics: [bulk, urgent] -> [urgent, bulk]")
	must(t, "", "queue", "alter", "q", "--lock", "1m")
	shows(t, "queue describe q", "topics urgent,bulk", "priority topics")

	applies(t, file("result_ttl_ms: 1d"), exitOK, "no longer delivers the jobs of topic urgent first", "--dry-run")
	applies(t, file("priority: topics"), exitOK, "no longer returns results", "--dry-run", "--allow-data-loss")
	applies(t, file("priority: topics"), exitFailed, "its jobs no longer return their results")
}
