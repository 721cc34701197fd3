package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// These workloads fit into three quarters of the time that "make help" states for BENCH_SHORT=1.
// A new workload is skipped until it is listed here, so it cannot lengthen the short run unnoticed.
const (
	sampledWorkloads = "write,batch,latency,read,wide,keys/history,keys/get,keys/append,keys/write,keys/nats," +
		"get,sse,poll,ack,jobs,delayed,push,filter,create,restart"
	sampledKafkaWorkloads = "one,three"
)

// sample limits a short run without -only to one round of the named workloads.
func (b *bench) sample(workloads string) {
	if b.short && b.only == "" {
		b.sampled, b.only, b.rounds, b.length = true, workloads, 1, time.Second
	}
}

// skip notes what a sample leaves out. What the user has left out with -only needs no note.
func (b *bench) skip(name string) {
	if b.sampled && !slices.Contains(b.skipped, name) {
		b.skipped = append(b.skipped, name)
	}
}

// sampleCells returns kept in a sample, and notes the other cells as skipped. Any other run has all cells.
func (b *bench) sampleCells(workload string, all []cell, kept ...cell) []cell {
	if !b.sampled {
		return all
	}
	for _, c := range all {
		if !slices.Contains(kept, c) {
			b.skip(fmt.Sprintf("%s (%s)", workload, c))
		}
	}
	return kept
}

func (b *bench) printSkipped(w io.Writer) {
	if len(b.skipped) > 0 {
		fmt.Fprintf(w, "**The results are partial.** The short run skipped: %s.\n", strings.Join(b.skipped, ", "))
		fmt.Fprintln(w, "To measure all rows of a workload, add `-only NAME` to the `go run` command.")
	}
}
