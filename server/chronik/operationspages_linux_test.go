package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// TestOperationsPages pastes the shell blocks of the pages that start their own nodes or need other servers.
// It fails if a page has a block that is neither run nor skipped by name.
func TestOperationsPages(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_DOCS") == "" {
		t.Skip("starts many processes: make test-docs")
	}
	for _, tool := range []string{"bash", "curl", "jq", "kcat", "openssl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("the commands need %s: %v", tool, err)
		}
	}
	needSameTime(t)
	bin := t.TempDir()
	installCommand(t, bin)
	for name, follow := range map[string]func(*pastedPage){
		"operations/CLUSTER":        followCluster,
		"guides/WEBHOOKS":           followWebhooks,
		"operations/BACKUP":         followBackup,
		"operations/RESTORE":        followRestore,
		"operations/OBJECT-STORAGE": followObjectStorage,
		"operations/MIRRORING":      followMirroring,
		"operations/RACKS":          followRacks,
		"operations/QUOTAS":         followQuotas,
		"operations/AUDIT":          followAudit,
		"guides/SHIPPERS":           followShippers,
		"guides/MIGRATING":          followMigrating,
		"guides/KAFKA":              followKafka,
		"operations/REPLICATION":    followReplication,
		"operations/MONITORING":     followMonitoring,
		"operations/STANDBY":        followStandby,
		"operations/TRACING":        followTracing,
	} {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			p := openPage(t, bin, name)
			follow(p)
			for _, block := range p.blocks {
				t.Errorf("this block was not run:\n%s", block)
			}
		})
	}
}

// pastedPage is a page whose blocks are pasted into a terminal on the first machine.
type pastedPage struct {
	*machines
	blocks    []string // those that have not been taken yet
	variables string   // the file that keeps the terminal's variables between blocks
}

func openPage(t *testing.T, bin, name string) *pastedPage {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + name + ".md")
	if err != nil {
		t.Fatal(err)
	}
	p := &pastedPage{machines: newMachines(t, bin), variables: writeTemp(t, "unset CHRONIK_PASSWORD_FILE\n")}
	for _, b := range regexp.MustCompile("(?ms)^( *)```(?:sh|bash)\n(.*?)^ *```$").FindAllStringSubmatch(string(text), -1) {
		p.blocks = append(p.blocks, strings.ReplaceAll("\n"+b[2], "\n"+b[1], "\n")[1:])
	}
	return p
}

// replace changes pairs of example and actual text in all remaining blocks.
func (p *pastedPage) replace(pairs ...string) {
	for i, block := range p.blocks {
		p.blocks[i] = strings.NewReplacer(pairs...).Replace(block)
	}
}

// take removes and returns the first remaining block that contains text.
func (p *pastedPage) take(text string) string {
	p.t.Helper()
	i := slices.IndexFunc(p.blocks, func(block string) bool { return strings.Contains(block, text) })
	if i < 0 {
		p.t.Fatalf("no remaining block contains %q", text)
	}
	block := p.blocks[i]
	p.blocks = slices.Delete(p.blocks, i, i+1)
	return block
}

// do runs commands, whose output must contain each of want.
func (p *pastedPage) do(commands string, want ...string) string {
	p.t.Helper()
	p.session = "unset CHRONIK_PASSWORD_FILE; set -a; . '" + p.variables + "'\n"
	out := p.paste(1, commands+"\ndeclare -px > '"+p.variables+"'")
	for _, text := range want {
		if !strings.Contains(out, text) {
			p.t.Fatalf("%s\ndoes not print %q:\n%s", commands, text, out)
		}
	}
	return out
}

// run does the first remaining block that contains text.
func (p *pastedPage) run(text string, want ...string) {
	p.t.Helper()
	p.do(p.take(text), want...)
}

// await repeats a command until its output matches pattern.
func (p *pastedPage) await(command, pattern string) {
	p.t.Helper()
	wait.UntilState(p.t, command+" prints "+pattern, func() (bool, any) {
		out := p.do(command + " 2>&1 || true")
		return regexp.MustCompile(pattern).MatchString(out), out
	})
}

// start runs a block that has a "chronik serve" command on a machine, whose addresses replace the default ones.
// It returns the commands after that one.
func (p *pastedPage) start(id int, block string) (rest string) {
	p.t.Helper()
	m := regexp.MustCompile(`(?s)^(.*?)(chronik serve(?:\\\n|[^\n])*)(.*)$`).FindStringSubmatch(block)
	if m == nil {
		p.t.Fatalf("this block starts no node:\n%s", block)
	}
	p.do(m[1])
	p.serve(id, ". '"+p.variables+"'\nexport CHRONIK_HTTP=node$N:8080 CHRONIK_KAFKA=node$N:9092 CHRONIK_PEER=node$N:7070\n"+m[1]+m[2])
	p.awaitReady(id)
	return m[3]
}

// wipe stops a node and deletes its data.
func (p *pastedPage) wipe(id int) {
	p.t.Helper()
	p.stop(id)
	if err := os.RemoveAll(filepath.Join(p.dir(id), "data")); err != nil {
		p.t.Fatal(err)
	}
}

// withStore gives the page's bucket, and the terminal's credentials, a test server.
func (p *pastedPage) withStore() *s3test.Server {
	store := s3test.Start(p.t)
	p.replace("region=eu-central-1", "endpoint="+store.Endpoint)
	p.do("AWS_ACCESS_KEY_ID=" + s3test.AccessKey + " AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey)
	return store
}

// asAdministrator points the terminal to a secured node.
func (p *pastedPage) asAdministrator() {
	p.do("chronik secret new chronik.secret")
	n := servertest.Start(p.t, servertest.WithEnforced(), servertest.WithConfig(func(c *config.Config) {
		c.SecretFile = filepath.Join(p.dir(1), "chronik.secret")
	}))
	p.do("CHRONIK_SERVER=https://" + httpAddress(n) + " CHRONIK_CA=ca.crt CHRONIK_SECRET_FILE=chronik.secret")
}

// withSource starts a node with two records and a schema in place of the page's Kafka cluster and registry.
func (p *pastedPage) withSource() {
	n := servertest.Start(p.t)
	must(p.t, "a\nb\n", "produce", "orders", "--server", n.URL)
	p.do(`curl --json '{"schema":"\"string\""}' ` + n.URL + "/registry/subjects/notes-value/versions")
	p.replace("kafka1:9092", n.Kafka, "kafka2:9092", n.Kafka, "standby1:9092", n.Kafka, "standby1:8080", httpAddress(n),
		"http://registry:8081", n.URL+"/registry", "http://old-registry:8081", n.URL+"/registry", "registry:8081", httpAddress(n))
}

// followCluster replaces the disk before it removes node 3, and then lets node 2 be the dead one.
func followCluster(p *pastedPage) {
	const settled = `(?m)^under-replicated +0 `
	p.replace("/var/lib/chronik", "data")
	p.run("secret new")
	p.do(`for n in 2 3 4 5; do cp -p chronik.secret ../node"$n"; done`)
	founder := p.take("N=1 ")
	for id := 1; id <= 3; id++ {
		p.serve(id, founder)
	}
	for id := 1; id <= 3; id++ {
		p.awaitReady(id)
	}
	p.run("export CHRONIK_SERVER", "alive")
	p.run("cluster id")
	p.do("chronik user create alice --role admin\nchronik topic create orders --partitions 2\nseq 2 | chronik produce orders --partition 0")

	p.run("CLUSTER_ID=$(")
	p.wipe(3)
	p.session = ""
	p.paste(3, p.take("install "))
	p.start(3, strings.Replace(founder, "chronik.secret", `data/chronik.secret --cluster-id "$CLUSTER_ID"`, 1))
	p.await("chronik cluster status", settled)

	joiner := p.take("--join")
	p.start(4, joiner)
	p.run("/replicas")
	p.await("chronik cluster status", settled)
	p.run("drain 3 --end")
	p.run("--throttle")
	drain, remove, _ := strings.Cut(p.take("systemctl"), "systemctl disable --now chronik")
	p.do(drain)
	p.stop(3)
	p.await("chronik cluster status", `(?m)^3 +(away|down)`)
	p.do(remove)

	p.start(5, strings.NewReplacer("node-id 4", "node-id 5", "node4", "node5").Replace(joiner))
	p.await("chronik cluster status", `(?m)^voters +[1245],[1245],[1245]$`)
	p.stop(2)
	p.do(strings.ReplaceAll(p.take("cluster remove 3"), " 3", " 2"))
	p.do("chronik consume orders", "1\n2\n")
}

func followWebhooks(p *pastedPage) {
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "thanks"+r.Header.Get("X-Api-Key"))
	}))
	p.t.Cleanup(endpoint.Close)
	p.replace("localhost:3000", endpoint.Listener.Addr().String(), "localhost:8080", "node1:8080")
	const accepted = "curl node1:8080/v1/queues/crm/attempts | grep -o thanks | wc -l"
	p.start(1, "chronik serve --push-allow "+endpoint.Listener.Addr().String())
	p.run("SECRET=")
	p.do(`echo "$SECRET"`, "whsec_")
	p.await(accepted, "^1\n")
	p.run("queue attempts", "200")
	p.await("curl node1:8080/v1/queues/crm/jobs/signups/0/0", `"state":"(accepted|done)"`) // the history is stored separately
	p.run("queue resend")
	p.await(accepted, "^2\n")
	p.run("X-Api-Key")
	p.run("queue test", "thanks[redacted]") // the node hides the key that the endpoint repeats
}

// onSecondMachine moves the page's second local node to the second machine, and the first one to the first.
func (p *pastedPage) onSecondMachine() {
	p.replace("127.0.0.1:8180", "node2:8080", "127.0.0.1:9180", "node2:9092", "127.0.0.1:7180", "node2:7070",
		"127.0.0.1:9092", "node1:9092", "data-trial", "data")
}

func followStandby(p *pastedPage) {
	p.onSecondMachine()
	p.start(1, "chronik serve")
	p.start(2, p.take("chronik serve"))
	p.run("echo before")
	p.await("chronik consume drill --server node2:8080", "^before\n$")
	p.stop(1)
	p.run("--force", "before\nafter\n")
	// These need two secured clusters of three nodes.
	p.take("user create standby")
	p.take("--dry-run")
	p.take("--adopt")
}

// followTracing replaces Jaeger with a server that collects the exported bytes. Package test/tracedemo uses a real one.
func followTracing(p *pastedPage) {
	var spans lockedBuffer
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(&spans, r.Body)
	}))
	p.t.Cleanup(collector.Close)
	p.replace("localhost:8080", "node1:8080")
	p.take("make demo")
	p.start(1, "export OTEL_EXPORTER_OTLP_ENDPOINT="+collector.URL+" OTEL_BSP_SCHEDULE_DELAY=200\nchronik serve")
	p.run("queue work", "http://127.0.0.1:16686/trace/")
	wait.Until(p.t, "both attempts are exported", func() bool { return strings.Count(spans.String(), "deliver mails") == 2 })
	p.stop(1)
	p.take("collector.example.com")
}

func followMirroring(p *pastedPage) {
	p.withSource()
	p.do(p.start(1, p.take("chronik serve")))
	p.await("chronik consume orders", "^a\nb\n$")
	p.do("chronik mirror promote old --quiet-for 0s\nchronik mirror delete old")
	p.run("--adopt")
	p.await("chronik mirror describe back", `orders +mirroring`)
}

func followRacks(p *pastedPage) {
	p.start(1, p.take("chronik serve"))
	p.do("chronik topic create orders\nchronik cluster status", "eu-1a")
	p.run("cluster spread")
}

func followQuotas(p *pastedPage) {
	p.asAdministrator()
	p.do("chronik user create billing")
	p.run("quota set", "billing", "request_rate")
	p.take("kafka-configs.sh") // kafka/compat runs it
}

func followAudit(p *pastedPage) {
	p.asAdministrator()
	p.do(`password=$(chronik user create billing)
! curl --cacert ca.crt -u "billing:$password" "$CHRONIK_SERVER/v1/topics/payments/records"`)
	p.await("chronik consume __audit --from earliest", `"refused"`)
	p.run("consume __audit", `"principal":"User:billing"`)
}

func followShippers(p *pastedPage) {
	p.asAdministrator()
	p.run("token create")
	p.do(`curl --cacert ca.crt -H "Authorization: Bearer $(cat shipper.token)" --json '{"level":"info"}' \
  "$CHRONIK_SERVER/v1/topics/logs/batches?format=value"`)
	p.do("chronik consume logs", `{"level":"info"}`)
}

func followMigrating(p *pastedPage) {
	p.withSource()
	p.start(1, p.take("chronik serve"))
	p.run("mirror create")
	p.await("chronik consume orders", "^a\nb\n$")
	p.do("chronik mirror verify old", "equal")
	p.do("chronik mirror promote old --dry-run\nchronik mirror promote old --quiet-for 0s", "complete")
	p.do("chronik mirror delete old\necho c | chronik produce orders")
	p.run("schema import")
	p.take("connect-mirror-maker.sh") // needs Apache Kafka
	p.take("kcat")                    // kafka/compat runs it
}

func followKafka(p *pastedPage) {
	p.replace("localhost:9092", servertest.Start(p.t).Kafka)
	p.run("kcat -P", "hello\n")
	p.run("client.rack", "hello\n")
	p.take("kafka-configs.sh") // it needs Apache Kafka's scripts; package kafka tests the same request
}

func followReplication(p *pastedPage) {
	p.do("CHRONIK_SERVER=" + servertest.StartCluster(p.t, 3).Nodes[0].URL)
	p.run("topic create", "min.insync.replicas")
	p.do("{ "+p.take("--dry-run")+"} 2>&1", "would be altered", "will have 2 replicas instead of 3", "topic orders altered")
}

func followMonitoring(p *pastedPage) {
	p.replace("localhost:8080", httpAddress(servertest.Start(p.t)))
	p.run("/metrics", "chronik_offline_partitions 0")
	p.take("oncall") // TestRunbook runs it
}
