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

// measure adds the current usage of node 1.
func (c *cluster) measure(u usage, restartTime time.Duration) {
	c.t.Helper()
	c.http.CloseIdleConnections()
	now := map[string]int{
		heap: c.metric("go_gc_heap_live_bytes") >> 20, restart: int(restartTime.Milliseconds()), topics: c.metric("chronik_topics"),
	}
	if c.local != nil {
		now[goroutines], now[openFiles] = c.usageWithoutPeers()
	} else {
		now[goroutines], now[openFiles] = c.metric("go_goroutines"), c.metric("process_open_fds")
	}
	c.must(filepath.Walk(c.dir, func(name string, info fs.FileInfo, err error) error {
		if err != nil || info.IsDir() {
			return nil // the node deletes files meanwhile
		}
		if strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".vlog") {
			now[tables] += int(info.Size())
			now[openFiles]-- // their number follows their size, which has its own check
			return nil
		}
		now[files]++
		return nil
	}))
	now[tables] >>= 20
	for name, value := range now {
		u[name] = append(u[name], value)
	}
	c.t.Log(now)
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
