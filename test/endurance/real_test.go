package endurance

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/secret"
	"github.com/chroniklog/chronik/test/chaos"
)

// TestRealLimits runs real processes with 512 MiB each for ENDURANCE_TIME. Nothing expires in that time,
// so the tables stay full.
func TestRealLimits(t *testing.T) {
	setting := os.Getenv("ENDURANCE_TIME")
	if setting == "" {
		t.Skip("set ENDURANCE_TIME, or run: make full-endurance")
	}
	total, err := time.ParseDuration(setting)
	if err != nil {
		t.Fatalf("ENDURANCE_TIME: %v", err)
	}
	const rounds = 12
	c, _ := startProcesses(t, "512MiB")
	c.must(createResources(c.client))
	c.useEstablishedNames()
	u, began := usage{}, time.Now()
	for round := range rounds {
		for _, w := range workloads() {
			rejected := c.repeat(w, round, w.real)
			if w.fills && round >= rounds/2 && rejected == 0 {
				t.Errorf("round %d, %s: no limit was reached", round, w.name)
			}
		}
		took := c.failOver(round)
		time.Sleep(time.Until(began.Add(total * time.Duration(round+1) / rounds))) // lets the nodes' timers run
		c.measure(u, took)
		if used := c.metric("go_memstats_sys_bytes") - c.metric("go_memstats_heap_released_bytes"); used > 512<<20 {
			t.Errorf("round %d: node 1 uses %d MiB without its mapped files", round, used>>20)
		}
		t.Logf("resident MiB: %d", c.metric("process_resident_memory_bytes")>>20)
	}
	// Badger's two stores collect 32 and 64 MiB between merges. Without merges, they would grow by 300 MiB per third.
	c.checkLevel(u, map[string]int{heap: 16, goroutines: 30, openFiles: 30, files: 30, tables: 128, restart: 1000})
}

func startProcesses(t testing.TB, memoryLimit string) (*cluster, *chaos.Cluster) {
	c, dir := &cluster{t: t}, t.TempDir()
	bin, err := chaos.Build(dir)
	c.must(err)
	secretFile := filepath.Join(dir, "chronik.secret")
	c.must(secret.New(secretFile, time.Now()))
	nodes, err := chaos.NewDirectCluster(bin, dir, 3, "--secret-file", secretFile, "--memory-limit", memoryLimit, "--evict-unhealthy-nodes")
	c.must(err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(nodes.Logs())
		}
		nodes.Close()
	})
	c.must(nodes.Start(t.Context()))
	first := nodes.Members[0]
	create := exec.Command(bin, "user", "create", adminUser, "--role", "admin", "--password-stdin",
		"--secret-file", secretFile, "--server", strings.Replace(first.URL, "http:", "https:", 1))
	create.Stdin = strings.NewReader(adminPassword)
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("create a user: %v\n%s", err, out)
	}
	c.client, c.dirs = newClient(t, first.URL, nodes.KafkaAddrs()[0]), []string{first.Dir}
	c.padding = strings.Repeat("x", 960)
	c.kill = func(id int) { nodes.Kill(nodes.Members[id-1]) }
	c.start = func(id int) error { return nodes.StartNode(t.Context(), nodes.Members[id-1]) }
	return c, nodes
}
