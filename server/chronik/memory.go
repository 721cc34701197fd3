package main

import (
	"fmt"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/chroniklog/chronik/server/config"
)

// collectorShare of the memory that there is, is what Go's collector keeps
// below: a heap may pass its soft limit for a moment, and the process has more
// than a heap.
const collectorShare = 0.9

// limitMemory tells Go's collector what the process may use, and returns that:
// what was configured, else GOMEMLIMIT, else a share of what the container and
// the machine have.
func limitMemory(configured config.Bytes) (int64, error) {
	if configured > 0 {
		debug.SetMemoryLimit(int64(configured))
		return int64(configured), nil
	}
	limit, err := memlimit.Set(memlimit.WithProvider(availableMemory), memlimit.WithRatio(collectorShare))
	if err != nil {
		return 0, fmt.Errorf("detect the available memory (set --memory-limit to skip this): %w", err)
	}
	return limit, nil
}

// The program and the metadata stores' files are mapped, and get this share of a configured limit.
// A detected limit already leaves room for them; see collectorShare.
const (
	mappedShare = 4
	mostMapped  = 128 << 20
)

// outsideHeap is the part of the limit for memory that the collector does not count.
func outsideHeap(c config.Config, limit int64) int64 {
	var bytes int64
	if c.MemoryLimit > 0 {
		bytes = min(limit/mappedShare, mostMapped)
	}
	if c.ObjectStore != "" {
		bytes += int64(c.ObjectStoreReadBytes)
	}
	return bytes
}

// reserveOutsideHeap lowers the collector's limit for memory that it does not count, by at most half.
func reserveOutsideHeap(limit, bytes int64) { debug.SetMemoryLimit(max(limit-bytes, limit/2)) }

// availableMemory is the least of what the control group allows and what the
// machine has, bytes.
func availableMemory() (uint64, error) {
	group, err := memlimit.FromCgroup()
	machine, machineErr := memlimit.FromSystem()
	switch {
	case err != nil: // none, or it sets no limit
		return machine, machineErr
	case machineErr != nil:
		return group, nil
	}
	return min(group, machine), nil
}
