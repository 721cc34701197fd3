//go:build unix

package api_test

import (
	"fmt"
	"net/http"
	"syscall"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
)

// BenchmarkIdempotentUpload reports the CPU time of a million-line upload with an
// Idempotency-Key, and of its retry, relative to one without. Both must stay below 2.
func BenchmarkIdempotentUpload(b *testing.B) {
	cpu := func() float64 {
		var used syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
			b.Fatal(err)
		}
		return float64(used.Utime.Nano() + used.Stime.Nano())
	}
	for _, tt := range []struct {
		name, as, line string
		partitions     int
	}{
		{"text", "text/plain", "line %d\n", 1},
		{"text", "text/plain", "line %d\n", 16},
		{"keys", ndjson, `{"key":"k%[1]d","value":"line %[1]d"}` + "\n", 1},
		{"keys", ndjson, `{"key":"k%[1]d","value":"line %[1]d"}` + "\n", 16},
		{"keys", ndjson, `{"key":"k%[1]d","value":"line %[1]d"}` + "\n", 257},
	} {
		b.Run(fmt.Sprintf("%s/partitions=%d", tt.name, tt.partitions), func(b *testing.B) {
			n := servertest.Start(b, servertest.Unchecked())
			create(b, n, fmt.Sprintf(`{"name":"t","partitions":%d}`, tt.partitions))
			body := numberedLines(tt.line, 1_000_000)
			upload := func(key ...header) float64 {
				before := cpu()
				call(b, n, "POST /v1/topics/t/batches", body, append(key, header{"Content-Type", tt.as}, minimal)...).want(http.StatusOK)
				return cpu() - before
			}
			upload() // opens the partitions
			var plain, keyed, retry float64
			for i := 0; b.Loop(); i++ {
				key := header{"Idempotency-Key", fmt.Sprint("file-", i)}
				plain, keyed, retry = plain+upload(), keyed+upload(key), retry+upload(key)
			}
			b.ReportMetric(plain/float64(b.N)/1e6, "plain-cpu-ns/line")
			b.ReportMetric(keyed/plain, "keyed/plain")
			b.ReportMetric(retry/plain, "retry/plain")
		})
	}
}
