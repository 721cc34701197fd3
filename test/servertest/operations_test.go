package servertest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/manual"
	"github.com/chroniklog/chronik/test/wait"
)

const (
	operationsFile = "../../docs/OPERATIONS.md"
	metricsFile    = "../../docs/reference/METRICS.md"
	alertsFile     = "../../deploy/prometheus/alerts.yml"
	alertTestsFile = "../../deploy/prometheus/alerts_test.yml"
	dashboardFile  = "../../deploy/grafana/chronik.json"
)

// family is a metric as /metrics shows it.
type family struct {
	kind, help string
	labels     map[string]bool
}

// scrape reads the families of a node's /metrics.
func scrape(t *testing.T, n *Node, into map[string]*family) {
	t.Helper()
	sample := regexp.MustCompile(`^(\w+)(?:\{(.*)\})? \S`)
	label := regexp.MustCompile(`(\w+)="`)
	for line := range strings.Lines(string(call(t, n, "GET /metrics", "").want(t, http.StatusOK).body)) {
		if rest, ok := strings.CutPrefix(line, "# HELP "); ok {
			name, help, _ := strings.Cut(strings.TrimSpace(rest), " ")
			if into[name] == nil {
				into[name] = &family{help: help, labels: map[string]bool{}}
			}
		} else if rest, ok := strings.CutPrefix(line, "# TYPE "); ok {
			name, kind, _ := strings.Cut(strings.TrimSpace(rest), " ")
			into[name].kind = kind
		} else if m := sample.FindStringSubmatch(line); m != nil {
			f := into[m[1]]
			for _, suffix := range []string{"_bucket", "_sum", "_count"} {
				if f == nil {
					f = into[strings.TrimSuffix(m[1], suffix)]
				}
			}
			for _, l := range label.FindAllStringSubmatch(m[2], -1) {
				f.labels[l[1]] = true
			}
		}
	}
}

// startMirroring makes n's cluster copy the topic "mirrored" from a new node.
func startMirroring(t *testing.T, n *Node) {
	t.Helper()
	source := Start(t)
	createSourceTopic(t, source, "mirrored", 1, nil)
	produce(t, source, "mirrored", "x")
	createMirror(t, n, mirrorSettings([]*Node{source}, "mirrored"))
	awaitCopied(t, source, n, "mirrored")
}

// liveMetrics is what three nodes show after a little of everything.
func liveMetrics(t *testing.T) map[string]*family {
	t.Helper()
	file := secretFile(t)
	endpoint := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer endpoint.Close()
	c := StartCluster(t, 3, WithConfig(func(c *config.Config) {
		c.SecretFile, c.PushAllow = file, []string{endpoint.Listener.Addr().String()}
	}), withStore("file://"+TempDir(t), 0, shortest), withMirrors(t))
	startMirroring(t, c.Nodes[0])
	create(t, c.Nodes[0], `{"name":"t","partitions":3,"replication_factor":3}`)
	for i, n := range c.Nodes {
		produce(t, n, "t", "x")
		read(t, n, "t", int32(i), "offset=0")
	}
	call(t, c.Nodes[0], "POST /v1/groups/g/poll", `{"topics":["t"],"limit":1,"wait_ms":0}`, jsonType)
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Nodes[0].Kafka), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("y")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	open, err := kgo.NewClient(kgo.SeedBrokers(c.Nodes[0].Kafka), kgo.DefaultProduceTopic("t"), kgo.TransactionalID("open"))
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	if err := errors.Join(open.BeginTransaction(), open.ProduceSync(t.Context(), kgo.StringRecord("z")).FirstErr()); err != nil {
		t.Fatal(err)
	}
	call(t, c.Nodes[0], "PUT /v1/groups/h/offsets", `{"topic":"t","to":"earliest"}`, jsonType).want(t, http.StatusOK)
	call(t, c.Nodes[0], "PUT /v1/queues/q", fmt.Sprintf(`{"topics":["t"],"push":{"url":%q}}`, endpoint.URL), jsonType).
		want(t, http.StatusCreated)
	live := map[string]*family{}
	damaged := Start(t)
	produce(t, damaged, "t", "unreadable")
	restartDamaged(t, damaged, "unreadable")
	call(t, damaged, "GET /v1/topics/t/records", "").want(t, http.StatusInternalServerError)
	scrape(t, damaged, live)
	wait.Until(t, "a push, a mirror's reports, and the group's coordinator shows its lag", func() bool { // once it knows where the partitions end
		for _, n := range c.Nodes {
			scrape(t, n, live)
		}
		return live["chronik_group_lag"] != nil && live["chronik_queue_push_requests_total"] != nil &&
			live["chronik_mirror_bytes_total"] != nil && live["chronik_mirror_lag_records"] != nil && live["chronik_mirror_sync_age_seconds"] != nil
	})
	return live
}

// The reference lists every metric, and the dashboard and the alerts use only metrics
// and labels that exist.
//
//test:quick
func TestReferenceMetrics(t *testing.T) {
	parallel(t)
	live := liveMetrics(t)
	for what, expr := range expressions(t) {
		checkNames(t, live, what, expr)
	}
	manual.CheckSection(t, metricsFile, "metrics", metricsTable(t, live))
}

// Every alert has a runbook, links to it, and is tested.
func TestAlertsHaveRunbooks(t *testing.T) {
	parallel(t)
	page, err := os.ReadFile(operationsFile)
	if err != nil {
		t.Fatal(err)
	}
	tests, err := os.ReadFile(alertTestsFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range alertRules(t) {
		if heading := "\n### " + r.Alert + "\n"; !strings.Contains(string(page), heading) {
			t.Errorf("%s has no section %q", operationsFile, strings.TrimSpace(heading))
		}
		if want := "docs/OPERATIONS.md#" + strings.ToLower(r.Alert); r.Annotations["runbook"] != want {
			t.Errorf("%s: runbook is %q, want %q", r.Alert, r.Annotations["runbook"], want)
		}
		if want := "https://chroniklog.github.io/chronik/OPERATIONS.html#" + strings.ToLower(r.Alert); r.Annotations["runbook_url"] != want {
			t.Errorf("%s: runbook_url is %q, want %q", r.Alert, r.Annotations["runbook_url"], want)
		}
		if r.Annotations["summary"] == "" || r.Labels["severity"] != "critical" && r.Labels["severity"] != "warning" {
			t.Errorf("%s lacks a summary or a severity", r.Alert)
		}
		if !regexp.MustCompile(`\b` + r.Alert + `\b`).Match(tests) {
			t.Errorf("%s does not test %s", alertTestsFile, r.Alert)
		}
	}
}

// The configuration files, error messages and pages of earlier releases link to these sections.
func TestReleasedRunbookAnchors(t *testing.T) {
	parallel(t)
	page, err := os.ReadFile(operationsFile)
	if err != nil {
		t.Fatal(err)
	}
	for anchor := range strings.FieldsSeq(`monitoring monitor-a-secured-cluster logs half-of-the-nodes-or-more-are-down
		clients-in-several-networks container drain-a-node flags kubernetes release remove-a-node systemd upgrade`) {
		if !strings.Contains(string(page), `<a id="`+anchor+`">`) {
			t.Errorf("%s has no anchor %q", operationsFile, anchor)
		}
	}
}

// The check of names finds what is wrong.
func TestCheckNames(t *testing.T) {
	parallel(t)
	live := map[string]*family{
		"chronik_a_total": {kind: "counter", labels: map[string]bool{"kind": true}},
		"chronik_b":       {kind: "histogram", labels: map[string]bool{"le": true}},
	}
	for expr, want := range map[string]string{
		`sum by (kind) (rate(chronik_a_total{kind="x",job=~"$job"}[5m])) > 1e3`:      "",
		`histogram_quantile(0.9, sum by (le) (rate(chronik_b_bucket[1m])))`:          "",
		`up == 0 and on (job) increase(chronik_b_count[$__rate_interval]) offset 5m`: "",
		`chronik_a`:                      "chronik_a",
		`chronik_a_total{topic="x"}`:     "topic",
		`sum by (brand) (chronik_b_sum)`: "brand",
		`chronik_a_total_bucket`:         "chronik_a_total_bucket",
	} {
		if got := strings.Join(unknown(live, expr), " "); got != want {
			t.Errorf("%s: unknown %q, want %q", expr, got, want)
		}
	}
}

type alertRule struct {
	Alert, Expr         string
	Labels, Annotations map[string]string
}

func alertRules(t *testing.T) (rules []alertRule) {
	t.Helper()
	raw, err := os.ReadFile(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Groups []struct{ Rules []alertRule } }
	if err := yaml.Unmarshal(raw, &file); err != nil {
		t.Fatal(err)
	}
	for _, g := range file.Groups {
		rules = append(rules, g.Rules...)
	}
	if len(rules) == 0 {
		t.Fatalf("no rules in %s", alertsFile)
	}
	return rules
}

// expressions are the PromQL of alerts and dashboard, by what they belong to.
func expressions(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, r := range alertRules(t) {
		all["alert "+r.Alert] = r.Expr
	}
	raw, err := os.ReadFile(dashboardFile)
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
		Templating struct {
			List []struct{ Name, Type, Query string }
		}
	}
	if err := json.Unmarshal(raw, &board); err != nil {
		t.Fatal(err)
	}
	for _, p := range board.Panels {
		for i, target := range p.Targets {
			all[fmt.Sprintf("panel %q, query %d", p.Title, i+1)] = target.Expr
		}
	}
	for _, v := range board.Templating.List {
		if v.Type == "query" {
			all["variable "+v.Name] = v.Query
		}
	}
	if len(all) < 60 {
		t.Fatalf("only %d expressions", len(all))
	}
	return all
}

var (
	exprStrings = regexp.MustCompile(`"[^"]*"`)
	exprRanges  = regexp.MustCompile(`\[[^\]]*\]|offset \w+`)
	exprLabels  = regexp.MustCompile(`\{([^}]*)\}`)
	exprGroups  = regexp.MustCompile(`\b(?:by|without|on|ignoring|group_left|group_right) ?\(([^)]*)\)`)
	exprNames   = regexp.MustCompile(`[a-zA-Z_:][\w:]*\s*\(?`)
	exprNumbers = regexp.MustCompile(`\b\d[\w.]*`)
	exprWords   = map[string]bool{"and": true, "or": true, "unless": true, "bool": true}
)

// unknown are the names of metrics and labels in an expression that do not
// exist. It reads the language as far as names go; promtool knows the rest.
func unknown(live map[string]*family, expr string) (names []string) {
	expr = exprRanges.ReplaceAllString(exprStrings.ReplaceAllString(expr, ""), "")
	var labels []string
	for _, list := range []*regexp.Regexp{exprLabels, exprGroups} {
		for _, m := range list.FindAllStringSubmatch(expr, -1) {
			labels = append(labels, strings.FieldsFunc(m[1], func(r rune) bool { return strings.ContainsRune(" ,=~!", r) })...)
		}
		expr = list.ReplaceAllString(expr, "")
	}
	known := map[string]bool{"job": true, "instance": true}
	if call := regexp.MustCompile(`^label_values\((.*), (\w+)\)$`).FindStringSubmatch(expr); call != nil {
		expr, labels = call[1], append(labels, call[2])
	}
	for _, name := range exprNames.FindAllString(exprNumbers.ReplaceAllString(expr, ""), -1) {
		if strings.HasSuffix(name, "(") || exprWords[strings.TrimSpace(name)] {
			continue // a function, an operator
		}
		name = strings.TrimSpace(name)
		f := live[name]
		for _, suffix := range []string{"_bucket", "_sum", "_count"} {
			if h := live[strings.TrimSuffix(name, suffix)]; f == nil && h != nil && h.kind == "histogram" {
				f = h
			}
		}
		switch {
		case f != nil:
			maps.Copy(known, f.labels)
		case name != "up":
			names = append(names, name)
		}
	}
	for _, l := range labels {
		if !known[l] {
			names = append(names, l)
		}
	}
	return names
}

func checkNames(t *testing.T, live map[string]*family, what, expr string) {
	t.Helper()
	if names := unknown(live, expr); len(names) > 0 {
		t.Errorf("%s: no node has %s: %s", what, strings.Join(names, ", "), expr)
	}
}

// metricsTable is the table of all metrics of our own.
func metricsTable(t *testing.T, live map[string]*family) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("| Metric | Type | Labels | Description |\n|---|---|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(live)) {
		f := live[name]
		if !strings.HasPrefix(name, "chronik_") {
			continue
		}
		if f.help == "" || !strings.HasSuffix(f.help, ".") {
			t.Errorf("%s: the help %q is no sentence", name, f.help)
		}
		delete(f.labels, "le")
		labels := strings.Join(slices.Sorted(maps.Keys(f.labels)), ", ")
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", name, f.kind, labels, f.help)
	}
	return b.String()
}
