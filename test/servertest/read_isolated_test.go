package servertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

// inBackground sends a request in the background. result returns the status and the whole body, and fails
// the test if the response has not ended 25 s after inBackground.
func inBackground(t *testing.T, n *Node, what, body string, header ...string) (result func() (int, string)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
	method, path, _ := strings.Cut(what, " ")
	req, err := http.NewRequestWithContext(ctx, method, n.URL+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range header {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Add(name, value)
	}
	var wg sync.WaitGroup
	var status int
	var text []byte
	wg.Go(func() {
		defer cancel()
		var resp *http.Response
		if resp, err = n.Client.Do(req); err == nil {
			defer resp.Body.Close()
			status = resp.StatusCode
			text, err = io.ReadAll(resp.Body)
		}
	})
	t.Cleanup(wg.Wait)
	return func() (int, string) {
		t.Helper()
		if wg.Wait(); err != nil {
			t.Errorf("%s: %v, after %q", what, err, text)
		}
		return status, string(text)
	}
}

const followT = "GET /v1/topics/t/records?from=earliest&format=sse"

func wantStreamError(t *testing.T, result func() (int, string)) {
	t.Helper()
	if _, body := result(); !strings.Contains(body, "event: error") || !strings.Contains(body, `"retryable":true`) {
		t.Errorf("the stream did not end with a retryable error: %s", body)
	}
}

func TestReadsLeaveALeaderThatIsCutOff(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, map[string]string{"cleanup.policy": "compact"}, fenceSilentNodes)
	old, survivor := c.Nodes[0], c.Nodes[1]
	produce(t, old, "t", "before", "Log-Key: k")
	call(t, old, "PUT /v1/queues/q", `{"topics":["t"]}`, jsonType).want(t, http.StatusCreated)
	call(t, old, "POST /v1/queues/q/receive", `{"wait_ms":20000,"lock_ms":600000}`, jsonType).want(t, http.StatusOK)
	call(t, old, "POST /v1/groups/first/poll", `{"topics":["t"]}`, jsonType).want(t, http.StatusOK) // creates the topic of groups
	var local string                                                                                // a group that node 1 coordinates
	for i := 0; local == ""; i++ {
		name := fmt.Sprint("/v1/groups/local", i)
		call(t, old, "PUT "+name+"/offsets", `{"topic":"t","to":"earliest"}`, jsonType).want(t, http.StatusOK)
		if strings.Contains(string(call(t, old, "GET "+name, "").body), `"coordinator":1`) {
			local = name
		}
	}
	stream := inBackground(t, old, followT, "")
	waits := []func() (int, string){
		inBackground(t, old, "GET /v1/topics/t/partitions/0/records?offset=1&wait=60", ""),
		inBackground(t, old, "GET /v1/topics/t/partitions/0/records?offset=1&wait=60&format=ndjson", ""),
		inBackground(t, old, "GET /v1/topics/t/records?key=other&wait=60", ""),
		inBackground(t, old, "POST /v1/groups/g/poll", `{"topics":["t"],"from":"latest","wait_ms":60000}`, jsonType),
		inBackground(t, old, "POST /v1/queues/q/receive", `{"wait_ms":60000}`, jsonType),
	}
	call(t, old, "GET /v1/topics/t/keys/k", "").want(t, http.StatusOK)

	old.o.network.CutOff(old)
	c.await(survivor, "another node leads", func(p server.PartitionInfo) bool { return p.Leader > 1 })
	elected, _ := survivor.Broker.PartitionState("t", 0)
	produce(t, survivor, "t", "after", "Log-Key: k")
	wait.Until(t, "node 1 has lost the controller", old.Broker.LedLogs().Isolated)
	for _, path := range []string{
		"records?from=earliest", "partitions/0/records?offset=0", "partitions/0/records/1", "records?key=k", "keys/k", "keys",
	} {
		waits = append(waits, inBackground(t, old, "GET /v1/topics/t/"+path, ""))
	}
	id := plog.ID{Partition: 0}
	if topic, err := old.Broker.Topic("t"); err == nil {
		id.Topic = topic.ID
	}
	if _, _, err := old.Broker.Local().Read(t.Context(), id, forward.Read{}); !errors.Is(err, partition.ErrOffsetNotAvailable) {
		t.Errorf("a forwarded read: %v", err)
	}
	wantStreamError(t, stream)
	waits = append(waits, inBackground(t, old, "GET "+local+"/offsets", ""))
	for i, result := range waits {
		if status, body := result(); status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout { // a first poll commits
			t.Errorf("request %d: %d %s", i, status, body)
		}
	}

	old.o.network.Mend()
	c.await(old, "node 1 knows the new epoch", func(p server.PartitionInfo) bool { return p.LeaderEpoch >= elected.LeaderEpoch })
	if got := call(t, old, "GET /v1/topics/t/keys/k", "").want(t, http.StatusOK); string(got.body) != "after" {
		t.Errorf("after the cut: %s", got.body)
	}
}

// Nothing closes the connections, so the node has to notice that the leader does not respond.
func TestStreamEndsAtANodeWhosePacketsAreDropped(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2}, nil, fenceSilentNodes)
	follower, noReplica := c.Nodes[1], c.Nodes[2]
	var streams []func() (int, string)
	var peers []string
	for _, n := range []*Node{follower, noReplica} {
		c.write(n, 1)
		streams, peers = append(streams, inBackground(t, n, followT, "")), append(peers, n.o.cfg.Peer)
	}
	defer follower.o.network.pause(peers)()
	for _, stream := range streams {
		wantStreamError(t, stream)
	}
}

func TestStreamContinuesWithoutQuorum(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1}, nil, fenceSilentNodes)
	survivor := c.Nodes[0]
	spec := server.TopicSpec{Name: "replicated", Assignment: [][]server.NodeID{{1, 2, 3}}}
	if _, err := survivor.Broker.CreateTopic(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	produce(t, survivor, "replicated", "x")
	stream := inBackground(t, survivor, followT+"&limit=1", "")
	poll := inBackground(t, survivor, "GET /v1/topics/t/records?wait=60", "")
	blocked := inBackground(t, survivor, "GET /v1/topics/replicated/records?format=sse", "")
	c.Crash(0, c.Nodes[1:]...)

	wantStreamError(t, blocked) // so the others have been checked too
	produce(t, survivor, "t", "late")
	for _, result := range []func() (int, string){stream, poll} {
		if status, body := result(); status != http.StatusOK || !strings.Contains(body, `"late"`) {
			t.Errorf("%d %s", status, body)
		}
	}
	if page := read(t, survivor, "replicated", 0, "offset=0"); page.values() != "x" {
		t.Errorf("the leader of replicas that are not running: %+v", page)
	}
}
