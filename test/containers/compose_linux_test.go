package containers

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/internal/httpcall"
	"github.com/chroniklog/chronik/test/internal/proc"
	"github.com/chroniklog/chronik/test/wait"
)

const (
	nodeCount = 3
	// recordsPerPhase must be acknowledged through each running node before the test's next step.
	recordsPerPhase = 50
	// maxWrites limits the requests to each node.
	maxWrites = 100_000
)

func service(node int) string   { return fmt.Sprint("chronik-", node) }
func container(node int) string { return fmt.Sprintf("chronik-chronik-%d-1", node) }
func topicURL(node int) string  { return fmt.Sprintf("https://localhost:808%d/v1/topics/orders", node) }

// project is deploy/compose.yaml without Jaeger, Prometheus and Grafana.
type project struct {
	command []string
	client  *http.Client
	alice   string

	mu           sync.Mutex
	acknowledged map[int][]string // values, by the node that received them
}

func (p *podman) testCompose(t *testing.T) {
	c := p.newProject(t)
	c.up(t)
	c.alice = asAlice(c.run(t, "exec", "-T", "chronik-1", "/chronik", "user", "create", "alice", "--role", "admin"))
	ca := t.TempDir() + "/ca.crt"
	c.run(t, "cp", "chronik-1:/secret/ca.crt", ca)
	c.client = trusting(t, ca)
	c.run(t, "run", "--rm", "-T", "apply") // creates the topic

	stopWrites := c.startWrites(t, "kill")
	c.awaitWrites(t, 1, 2, 3)
	leader := c.leader(t)
	c.run(t, "kill", service(leader))
	c.awaitWrites(t, slices.DeleteFunc([]int{1, 2, 3}, func(node int) bool { return node == leader })...)
	c.run(t, "start", service(leader))
	awaitHealth(t, container(leader))
	c.awaitWrites(t, 1, 2, 3)
	stopWrites()
	c.requireRecords(t, "the kill of the leader")

	for _, command := range []string{"stop", "down"} {
		// The first restore point shows that the S3 server has created the bucket. It lacks the records that follow.
		wait.UntilState(t, "a restore point", func() (bool, any) {
			_, err := try("podman", "exec", container(1), "/chronik", "storage", "backup")
			return err == nil, err
		})
		stopWrites = c.startWrites(t, command)
		c.awaitWrites(t, 1, 2, 3)
		stopWrites()
		cluster := c.clusterID(t)
		c.run(t, command)
		if command == "stop" {
			requireLastRestorePoint(t)
			c.run(t, "down")
		}
		c.restoreWithoutDisks(t, cluster)
		c.requireRecords(t, "compose "+command+" and a restore")
	}
}

func (p *podman) newProject(t *testing.T) *project {
	t.Helper()
	compose, weed := os.Getenv("CHRONIK_TEST_COMPOSE"), os.Getenv("CHRONIK_TEST_WEED")
	if compose == "" || weed == "" {
		t.Fatal("CHRONIK_TEST_COMPOSE and CHRONIK_TEST_WEED must name docker-compose and weed: make full-containers")
	}
	c := &project{
		command:      []string{compose, "-f", repository + "/deploy/compose.yaml", "-f", p.writeOverride(t)},
		acknowledged: map[int][]string{},
	}
	p.importImage(t, "docker.io/"+c.run(t, "config", "--images", "s3"), withLoader(t, weed))

	api, err := proc.Start(exec.Command("podman", "system", "service", "--time", "0", os.Getenv("DOCKER_HOST")), p.dir+"/service.log")
	check(t, err)
	t.Cleanup(api.Kill)
	check(t, api.Await(t.Context(), time.Minute, func() error {
		conn, err := net.Dial("unix", strings.TrimPrefix(os.Getenv("DOCKER_HOST"), "unix://"))
		if err != nil {
			return err
		}
		return conn.Close()
	}))
	t.Cleanup(func() {
		logAfterFailure(t, "chronik-s3-1")
		for node := 1; node <= nodeCount; node++ {
			logAfterFailure(t, container(node))
		}
		c.run(t, "down", "--volumes", "--timeout", "0")
	})
	return c
}

// writeOverride keeps the containers in the sandbox's control group, and their limits within the limits of this process.
func (p *podman) writeOverride(t *testing.T) string {
	t.Helper()
	var files syscall.Rlimit
	check(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files))
	text := "services:\n"
	for _, name := range []string{"secret", "s3", "apply", service(1), service(2), service(3)} {
		text += fmt.Sprintf("  %s: {cgroup_parent: %s, ulimits: !override {nofile: %d, nproc: 4096}}\n", name, p.cgroup, min(files.Max, 65536))
	}
	return writeFile(t, p.dir+"/override.yaml", text)
}

func (c *project) run(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, slices.Concat(c.command, args)...)
}

func (c *project) up(t *testing.T) {
	t.Helper()
	up := []string{"up", "--detach", "--no-build", "--pull", "never", "s3"}
	c.run(t, up...)
	pinBridgeAddress(t)
	c.run(t, append(up, service(1), service(2), service(3))...)
	for node := 1; node <= nodeCount; node++ {
		awaitHealth(t, container(node))
	}
}

// pinBridgeAddress does what later versions of netavark do. Otherwise, the bridge takes the lowest MAC address of
// its ports, and a container that has cached an earlier address cannot reach the DNS server for half a minute.
func pinBridgeAddress(t *testing.T) {
	t.Helper()
	bridge := run(t, "podman", "network", "inspect", "--format", "{{.NetworkInterface}}", "chronik_default")
	address := run(t, "sh", "-c", `ip -json link show "$0" | jq -er '.[0].address'`, bridge)
	run(t, "ip", "link", "set", bridge, "address", address)
}

// startWrites writes distinct values through every node until stop is called. A write that fails is not retried.
func (c *project) startWrites(t *testing.T, prefix string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	for node := 1; node <= nodeCount; node++ {
		writers.Go(func() {
			pace := time.Tick(5 * time.Millisecond)
			for i := 0; i < maxWrites && ctx.Err() == nil; i++ {
				<-pace
				value := fmt.Sprintf("%s-%d-%d", prefix, node, i)
				_, err := httpcall.Send(ctx, c.client, "POST "+topicURL(node)+"/partitions/0/records", strings.NewReader(value), c.alice)
				if err == nil {
					c.mu.Lock()
					c.acknowledged[node] = append(c.acknowledged[node], value)
					c.mu.Unlock()
				}
			}
		})
	}
	stop = func() {
		cancel()
		writers.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// acknowledgedBy returns the values that a node has acknowledged so far.
func (c *project) acknowledgedBy(node int) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.acknowledged[node]
}

func (c *project) awaitWrites(t *testing.T, nodes ...int) {
	t.Helper()
	for _, node := range nodes {
		want := len(c.acknowledgedBy(node)) + recordsPerPhase
		wait.Until(t, service(node)+" acknowledges writes", func() bool { return len(c.acknowledgedBy(node)) >= want })
	}
}

// leader returns the leader of the partition that the test writes to.
func (c *project) leader(t *testing.T) int {
	t.Helper()
	resp, err := httpcall.Get(t.Context(), c.client, topicURL(1)+"/partitions/0/records?from=earliest", c.alice)
	check(t, err)
	check(t, resp.Body.Close())
	id, _, _ := strings.Cut(resp.Header.Get("Log-Leader"), ";")
	node, err := strconv.Atoi(id)
	check(t, err)
	return node
}

func (c *project) clusterID(t *testing.T) string {
	t.Helper()
	return run(t, "sh", "-c", `podman exec "$0" /chronik cluster status -o json | jq -er .cluster_id`, container(1))
}

// requireRecords checks that every node returns each acknowledged record exactly once.
func (c *project) requireRecords(t *testing.T, after string) {
	t.Helper()
	total := 0
	for reader := 1; reader <= nodeCount; reader++ {
		stored := map[string]int{}
		for value := range strings.FieldsSeq(run(t, "podman", "exec", container(reader), "/chronik", "consume", "orders")) {
			stored[value]++
		}
		total = 0
		for node := 1; node <= nodeCount; node++ {
			for _, value := range c.acknowledgedBy(node) {
				if total++; stored[value] != 1 {
					t.Fatalf("after %s, %s returns the acknowledged record %s %d times", after, service(reader), value, stored[value])
				}
			}
		}
	}
	t.Logf("after %s, every node returns all %d acknowledged records", after, total)
}

func requireLastRestorePoint(t *testing.T) {
	t.Helper()
	for node := 1; node <= nodeCount; node++ {
		requireCleanExit(t, container(node))
		log, err := logOf(container(node))
		check(t, err)
		if strings.Contains(log, "stopping without a new restore point") {
			t.Errorf("%s stopped without a new restore point", service(node))
		}
	}
}

// restoreWithoutDisks discards the nodes' volumes, and restores a cluster's newest restore point into new nodes.
func (c *project) restoreWithoutDisks(t *testing.T, cluster string) {
	t.Helper()
	c.client.CloseIdleConnections()
	run(t, "podman", "volume", "rm", "chronik_data-1", "chronik_data-2", "chronik_data-3")
	c.up(t)
	const store = "s3://chronik/cluster?endpoint=http://s3:8333&credentials=env"
	wait.UntilState(t, "the S3 server serves the backup", func() (bool, any) {
		_, err := try("podman", "exec", container(1), "/chronik", "storage", "points", store)
		return err == nil, err
	})
	run(t, "podman", "exec", container(1), "/chronik", "cluster", "restore", store, "--cluster", cluster)
}
