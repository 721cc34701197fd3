package servertest

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/test/wait"
)

// loadView is an answer of GET /v1/cluster/load.
type loadView struct {
	BucketSeconds []float64 `json:"bucket_seconds"`
	Nodes         []nodeLoad
}

type nodeLoad struct {
	ID              int32
	Answered        bool
	AppendedRecords int64   `json:"appended_records"`
	AppendedBytes   int64   `json:"appended_bytes"`
	ReadBytes       int64   `json:"read_bytes"`
	CommitCycles    []int64 `json:"commit_cycles"`
	LogBytes        int64   `json:"log_bytes"`
	DiskFreeBytes   int64   `json:"disk_free_bytes"`
	DiskTotalBytes  int64   `json:"disk_total_bytes"`
}

// Each node tells what all of them have done; one that is dead is listed as silent.
func TestClusterLoad(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	create(t, c.Nodes[0], `{"name":"t","partitions":3,"replication_factor":3}`)
	for p := range int32(3) {
		for range p + 1 {
			produce(t, c.Nodes[0], fmt.Sprintf("t/partitions/%d", p), "x")
		}
		read(t, c.Nodes[partitions(t, c.Nodes[0], "t")[p].Leader-1], "t", p, "offset=0") // a follower would serve it itself
	}
	load := func(n *Node) (v loadView) {
		call(t, n, "GET /v1/cluster/load", "").want(t, http.StatusOK).decode(t, &v)
		return v
	}
	for _, n := range c.Nodes {
		v := load(n)
		if len(v.Nodes) != 3 {
			t.Fatalf("%+v", v)
		}
		for _, led := range partitions(t, n, "t") {
			l := v.Nodes[led.Leader-1]
			cycles := int64(0)
			for _, count := range l.CommitCycles {
				cycles += count
			}
			if !l.Answered || l.ID != led.Leader || l.AppendedRecords < led.HighWatermark || l.AppendedBytes <= 0 ||
				l.ReadBytes <= 0 || cycles == 0 || len(l.CommitCycles) != len(v.BucketSeconds)+1 {
				t.Errorf("partition %d: %+v", led.Partition, l)
			}
			if l.LogBytes < l.AppendedBytes || l.DiskFreeBytes <= 0 || l.DiskTotalBytes < l.DiskFreeBytes {
				t.Errorf("the disk of node %d: %+v", l.ID, l)
			}
		}
	}
	var history struct {
		Samples []struct {
			loadView
			Age float64 `json:"age_seconds"`
		}
	}
	wait.Until(t, "the history has the first sample", func() bool {
		call(t, c.Nodes[1], "GET /v1/cluster/load/history", "").want(t, http.StatusOK).decode(t, &history)
		return len(history.Samples) > 0
	})
	first := history.Samples[0]
	if first.Age <= 0 || !slices.ContainsFunc(first.Nodes, func(l nodeLoad) bool { return l.ID == 2 && l.Answered && l.DiskTotalBytes == 0 }) {
		t.Errorf("the first sample: %+v", first)
	}
	c.Nodes[2].Kill()
	if v := load(c.Nodes[0]); !v.Nodes[0].Answered || !v.Nodes[1].Answered || v.Nodes[2].Answered {
		t.Errorf("after node 3 was killed: %+v", v)
	}
}
