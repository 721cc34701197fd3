package servertest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// The first attempt is stored only in a partition that goes offline, so the second cannot learn its layout.
func TestUploadSkipsAnOfflineFormerPartition(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, Unchecked(), NoSync())
	n := c.Nodes[0]
	wait.Until(t, "the cluster agrees on its version", n.Broker.StoresOwners)
	_, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "t", Assignment: [][]server.NodeID{{3}, {2}}})
	n.must(err)
	// lines returns ten lines whose keys map to one partition of two, and to another one of three.
	next := 0
	lines := func(ofTwo, ofThree int32) (list []string) {
		for ; len(list) < 10; next++ {
			key, hash := fmt.Append(nil, next), record.Partitioner("murmur2")
			if hash.Partition(key, 2) == ofTwo && hash.Partition(key, 3) == ofThree {
				list = append(list, fmt.Sprintf(`{"key":"%s","value":"v%s"}`, key, key))
			}
		}
		return list
	}
	all := lines(0, 2)
	first := upload(t, n, "t", all)
	call(t, n, "POST /v1/topics/t/partitions", `{"count":3}`, jsonType).want(t, http.StatusOK)
	_, err = n.Broker.Reassign(t.Context(), "t", 2, []server.NodeID{1})
	n.must(err)
	leaderIs := func(p int32, want server.NodeID) {
		wait.Until(t, fmt.Sprintf("node %d leads partition %d", want, p), func() bool {
			info, err := n.Broker.PartitionState("t", p)
			return err == nil && info.Leader == want && info.Target == nil
		})
	}
	leaderIs(2, 1)
	c.Stop(c.Nodes[2])
	leaderIs(0, 0)

	all = append(all, lines(1, 2)...)
	second := upload(t, n, "t", all)
	for i, r := range second {
		if related := i < len(first); (r.Error != nil) != related || related && r.Error.Code != "no_leader" || !related && r.Partition != 2 {
			t.Fatalf("line %d: %+v %+v", i+1, r, r.Error)
		}
	}

	// The upload is stored under two layouts now.
	n.must(c.Start())
	leaderIs(0, 3)
	copy(second, first)
	all = append(append(all, lines(0, 1)...), lines(1, 0)...)
	for _, via := range c.Nodes {
		now := upload(t, via, "t", all)
		wantRetry(t, second, now, len(all))
		second = now
	}
	wantStoredOnce(t, n, "t", len(all))
}

func TestOpensAnUploadUnderTwoLayouts(t *testing.T) {
	parallel(t)
	c := &Cluster{t: t, Nodes: releasedCluster(t, "splitdir-v1", "eu-1a", "eu-1a", "eu-1b")}
	n := c.Nodes[0]
	n.must(c.Start())
	got := upload(t, n, "t", []string{`{"key":"b","value":"b"}`, `{"key":"d","value":"d"}`})
	for i, partition := range []int32{0, 2} {
		if r := got[i]; r.Error != nil || !r.Duplicate || r.Partition != partition {
			t.Errorf("line %d: %+v %+v, want a duplicate in partition %d", i+1, r, r.Error, partition)
		}
	}
}

// The retry cannot find the first attempt, which is still running, and uses the new layout.
func TestOverlappingUploadsWithDifferentLayoutsStoreEachLineOnce(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, Unchecked(), NoSync())
	n := c.Nodes[0]
	_, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "t", Assignment: [][]server.NodeID{{3}, {2}}})
	n.must(err)
	// The key b maps to partition 0 of two, and d and o to partition 1. Of three, all map to partition 2.
	lines := []string{`{"key":"b","value":"b"}`, `{"key":"d","value":"d"}`, `{"key":"o","value":"o"}`}
	body, send := io.Pipe()
	defer send.Close()
	go fmt.Fprintln(send, lines[0])
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.URL+"/v1/topics/t/batches", body)
	n.must(err)
	req.Header = http.Header{"Content-Type": {"application/x-ndjson"}, "Idempotency-Key": {"file"}}
	first, err := n.Client.Do(req)
	n.must(err)
	defer first.Body.Close()
	results := json.NewDecoder(first.Body)
	n.must(results.Decode(new(lineAt)))

	_, err = n.Broker.AddPartitions(t.Context(), "t", server.Growth{Total: 3, Assignment: [][]server.NodeID{{1}}})
	n.must(err)
	c.Stop(c.Nodes[2])
	if retry := upload(t, n, "t", lines[:2]); retry[1].Error != nil || retry[1].Partition != 2 {
		t.Fatalf("the retry: %+v %+v", retry[1], retry[1].Error)
	}
	fmt.Fprintln(send, lines[1]+"\n"+lines[2])
	for _, duplicate := range []bool{true, false} {
		var got lineAt
		if err := results.Decode(&got); err != nil || got.Error != nil || got.Partition != 2 || got.Duplicate != duplicate {
			t.Errorf("the first attempt: %+v %+v, %v; want partition 2 and duplicate=%v", got, got.Error, err, duplicate)
		}
	}
}
