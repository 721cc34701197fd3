package servertest

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/wait"
)

// fillable is a file system of several nodes, some of whose disks are just below
// the reserve: leaders reject appends, and followers still copy.
type fillable struct {
	vfs.FS
	mu   sync.Mutex
	full map[string]bool // by data directory
}

func (f *fillable) set(full bool, nodes ...*Node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, n := range nodes {
		f.full[n.o.cfg.DataDir] = full
	}
}

// Free implements vfs.FS.
func (f *fillable) Free(dir string) (free, total int64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for data, full := range f.full {
		if full && strings.HasPrefix(dir, data) {
			return 1 << 30, 1 << 40, nil
		}
	}
	return 1 << 39, 1 << 40, nil
}

// A node whose disk is full leads nothing that others can, and is not the
// controller, so that appends go on. It leads again when only it has space.
func TestClusterFullDisk(t *testing.T) {
	parallel(t)
	disks := &fillable{FS: QuickFS(), full: map[string]bool{}}
	look := func(cfg *config.Config) { cfg.RetentionCheckInterval = 50 * time.Millisecond }
	c := StartCluster(t, 3, WithFS(disks), WithConfig(look))
	create(t, c.Nodes[0], `{"name":"t","partitions":3,"replication_factor":3}`)
	wait.Until(t, "each node leads one", func() bool {
		leads := map[int32]bool{}
		for _, p := range partitions(t, c.Nodes[0], "t") {
			leads[p.Leader] = len(p.ISR) == 3
		}
		return leads[1] && leads[2] && leads[3]
	})
	controller := func(n *Node) int32 {
		var s struct {
			Controller int32 `json:"controller"`
		}
		call(t, n, "GET /v1/cluster", "").want(t, http.StatusOK).decode(t, &s)
		return s.Controller
	}
	first := controller(c.Nodes[0])
	full := c.Nodes[first-1]
	disks.set(true, full)
	wait.Until(t, "others lead and control", func() bool {
		for _, p := range partitions(t, full, "t") {
			if p.Leader == first {
				return false
			}
		}
		now := controller(full)
		return now != first && now != 0
	})
	for p := range 3 {
		produce(t, full, fmt.Sprintf("t?partition=%d", p), "x")
	}
	disks.set(true, c.Nodes...)
	disks.set(false, full)
	wait.Until(t, "the one with space leads", func() bool {
		for _, p := range partitions(t, full, "t") {
			if p.Leader != first {
				return false
			}
		}
		return true
	})
	for p := range 3 {
		produce(t, full, fmt.Sprintf("t?partition=%d", p), "x")
	}
}
