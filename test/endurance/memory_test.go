//go:build linux

package endurance

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/chroniklog/chronik/test/internal/proc"
)

// BenchmarkMemory reports the peak resident memory of the largest of three nodes, while delayed jobs, idempotency
// keys and paused readers add up. Use -benchtime 1x.
func BenchmarkMemory(b *testing.B) {
	c, nodes := startProcesses(b, "460MiB") // what a node chooses in a container of 512 MiB
	report := func(stage string) {
		peak := 0
		for _, m := range nodes.Members {
			peak = max(peak, c.peakResidentKiB(m.PID()))
		}
		b.ReportMetric(float64(peak>>10), "MiB-with-"+stage)
	}
	c.must(createResources(c.client))
	c.must(c.doAll("PUT /v1/topics/wide", `{"partitions":100}`, "PUT /v1/topics/pages", `{"partitions":24}`))
	for i := range 48 {
		c.must(c.do(fmt.Sprint("POST /v1/topics/pages/batches?partition=", i%24), strings.Repeat(strings.Repeat("x", 1000)+"\n", 900)))
	}

	c.repeat(workload{name: "delayed jobs", serial: true, run: func(c *client, id string) error {
		return errors.Join(
			c.do("POST /v1/topics/jobs/batches?delay=300d", strings.Repeat("later\n", 9000), "Prefer", "return=minimal"),
			passDelayedJobs(c, id),
		)
	}}, 0, 1000)
	report("jobs")

	var records []string
	for p := range 100 {
		records = append(records, fmt.Sprintf(`{"partition":%d,"value":"v"}`, p))
	}
	batch := `{"records":[` + strings.Join(records, ",") + `]}`
	keys := workload{name: "batch keys", run: func(c *client, id string) error {
		return c.do("POST /v1/topics/wide/batches", batch, "Idempotency-Key", id, "Prefer", "return=minimal")
	}}
	c.repeat(keys, 0, 25_000)
	report("keys")

	const page = "/v1/topics/pages/records?from=earliest&limit=1000"
	const pageByTime = page + "&order=time"
	c.must(c.doAll("GET "+page, "", "GET "+pageByTime, ""))
	for i := range 2000 {
		if i%20 == 0 {
			c.pauseReader(pageByTime)
		}
		c.pauseReader(page)
	}
	c.repeat(keys, 1, 6000)
	report("readers")
}

// pauseReader sends a request and never reads its response.
func (c *cluster) pauseReader(path string) {
	c.t.Helper()
	// With the defaults of loopback, the kernel would buffer the whole response.
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			c.must(syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 16<<10))
			c.must(syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1400))
		})
	}}
	req, err := http.NewRequestWithContext(c.ctx, http.MethodGet, c.url+path, nil)
	c.must(err)
	req.SetBasicAuth(adminUser, adminPassword)
	conn, err := dialer.DialContext(c.ctx, "tcp", req.Host)
	c.must(err)
	c.t.Cleanup(func() { _ = conn.Close() })
	c.must(req.Write(conn))
}

func (c *cluster) peakResidentKiB(pid int) int {
	c.t.Helper()
	_, peak, err := proc.Memory(pid)
	c.must(err)
	return int(peak >> 10)
}
