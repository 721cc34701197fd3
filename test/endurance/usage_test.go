package endurance

import (
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The resources that must level off.
const (
	heap       = "heap MiB"
	goroutines = "goroutines"
	openFiles  = "open files"
	files      = "files"
	tables     = "Badger MiB"
	topics     = "topics"
	restart    = "restart ms"
)

// usage holds one value per round for each resource.
type usage map[string][]int

// measure adds the current usage of node 1. If the nodes share this process, they also share its heap, goroutines and open files.
func (c *cluster) measure(u usage, restartTime time.Duration) {
	c.t.Helper()
	c.http.CloseIdleConnections()
	now := map[string]int{
		heap: c.metric("go_gc_heap_live_bytes") >> 20, restart: int(restartTime.Milliseconds()), topics: c.metric("chronik_topics"),
	}
	if c.local == nil {
		now[goroutines], now[openFiles] = c.metric("go_goroutines"), c.metric("process_open_fds")
	} else {
		now[goroutines], now[openFiles] = c.usageWithoutPeers()
	}
	for i, dir := range c.dirs {
		counts := c.countFiles(dir)
		now[openFiles] -= counts.tables // Their number follows their size, which has its own check.
		if i == 0 {
			now[files], now[tables] = counts.others, counts.tableBytes>>20
		}
	}
	for name, value := range now {
		u[name] = append(u[name], value)
	}
	c.t.Log(now)
}

// fileCounts describes a data directory.
type fileCounts struct{ tables, tableBytes, others int }

func (c *cluster) countFiles(dir string) (counts fileCounts) {
	c.t.Helper()
	c.must(filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		switch {
		case err != nil || info.IsDir(): // The node deletes files meanwhile.
		case strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".vlog"):
			counts.tables++
			counts.tableBytes += int(info.Size())
		default:
			counts.others++
		}
		return nil
	}))
	return counts
}

func (c *cluster) metric(name string) int {
	c.t.Helper()
	text, err := c.call("GET /metrics", "")
	c.must(err)
	match := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(text)
	if match == nil {
		c.t.Fatalf("no metric %s", name)
	}
	value, err := strconv.ParseFloat(string(match[1]), 64)
	c.must(err)
	return int(value)
}

// checkLevel fails if a resource is higher in the last third of the rounds than in the second.
// It compares the lowest values, which ignore work in progress. slack is what a resource varies by without a leak.
func (c *cluster) checkLevel(u usage, slack map[string]int) {
	c.t.Helper()
	for _, name := range slices.Sorted(maps.Keys(u)) {
		values := u[name]
		c.t.Logf("%s: %v", name, values)
		third := len(values) / 3
		if slices.Min(values[2*third:]) > slices.Min(values[third:2*third])+slack[name] {
			c.t.Errorf("%s did not level off: %v", name, values)
		}
	}
}
