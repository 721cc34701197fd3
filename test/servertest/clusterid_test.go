package servertest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/wait"
)

const otherClusterID = "6a82b0e8-d959-4886-97f5-10bdaaf00ac8"

// expectNoStart checks the error with which a node fails to start.
func expectNoStart(t *testing.T, n *Node, want error, texts ...string) {
	t.Helper()
	err := n.tryStart()
	if !errors.Is(err, want) {
		t.Fatalf("the start returned %v, want %v", err, want)
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("the error lacks %q: %v", text, err)
		}
	}
}

// replaceDisk stops a node and gives it an empty data directory.
func replaceDisk(t *testing.T, n *Node) {
	n.stop()
	if err := os.RemoveAll(n.o.cfg.DataDir); err != nil {
		t.Fatal(err)
	}
}

// expectRejoin starts a node with an empty disk, and waits until it has replicated the topic "t".
func expectRejoin(t *testing.T, n *Node, id string) {
	t.Helper()
	n.start()
	if got := n.Broker.Cluster().ClusterID; got != id {
		t.Fatalf("the node is in cluster %s, want %s", got, id)
	}
	wait.Until(t, "the node is in sync", func() bool { return len(partitions(t, n, "t")[0].ISR) == 3 })
	if got := read(t, n, "t", 0, "offset=0&linearizable=true").values(); got != "kept" {
		t.Errorf("the topic has %q", got)
	}
}

// The first node has neither --peers nor --join, because the others joined it.
func TestFounderWithReplacedDiskRejoins(t *testing.T) {
	parallel(t)
	log := new(logBuffer)
	c := StartCluster(t, 1, WithLog(io.MultiWriter(log, t.Output())), WithConfig(func(c *config.Config) { c.Peers = nil }))
	founder, second, _ := c.Nodes[0], c.Prepare(), c.Prepare()
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "all nodes vote", func() bool {
		s := second.node.MetadataStatus()
		return len(s.Voters) == 3 && !s.Changing
	})
	create(t, founder, `{"name":"t","replication_factor":3}`)
	produce(t, founder, "t", "kept")
	id := founder.Broker.Cluster().ClusterID
	founder.Restart()
	if !strings.Contains(log.String(), `set --cluster-id to prevent that" cluster_id=`+id) {
		t.Error("the founder does not warn that it lacks --cluster-id")
	}

	replaceDisk(t, founder)
	cfg := &founder.o.cfg
	cfg.ClusterID = id
	expectNoStart(t, founder, node.ErrDataDir, id, "add --join")
	cfg.ClusterID, cfg.Join = otherClusterID, second.o.cfg.Peer
	expectNoStart(t, founder, raft.ErrForeign, id, otherClusterID, "--cluster-id")
	cfg.ClusterID = strings.ToUpper(id)
	expectRejoin(t, founder, id)
}

func TestPeerWithReplacedDiskRejoinsExpectedCluster(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	n, id := c.Nodes[2], c.Nodes[0].Broker.Cluster().ClusterID
	create(t, n, `{"name":"t","replication_factor":3}`)
	produce(t, n, "t", "kept")
	replaceDisk(t, n)
	n.o.cfg.ClusterID = otherClusterID
	expectNoStart(t, n, raft.ErrForeign, id, otherClusterID, "--cluster-id")
	n.o.cfg.ClusterID = id
	expectRejoin(t, n, id)
}

// One node with --cluster-id is enough to keep a list of empty peers from founding a cluster.
func TestEmptyPeersDoNotReplaceExpectedCluster(t *testing.T) {
	parallel(t)
	addrs, err := loopback.New().Addresses(4)
	if err != nil {
		t.Fatal(err)
	}
	c := &Cluster{t: t, peers: []string{"1@" + addrs[0], "2@" + addrs[1]}}
	ctx, cancel := context.WithCancel(t.Context())
	var starts sync.WaitGroup
	defer starts.Wait()
	defer cancel()
	for i, id := range []string{otherClusterID, ""} {
		n := prepare(t, WithConfig(c.static(i+1)), WithConfig(func(c *config.Config) { c.ClusterID, c.HTTP = id, addrs[2+i] }))
		c.Nodes = append(c.Nodes, n)
		starts.Go(func() {
			if n.tryStartWithin(ctx) == nil {
				t.Errorf("node %d has founded a cluster", i+1)
			}
		})
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for i, reason := range []string{"have data of cluster " + otherClusterID, "node 1 expects the existing cluster " + otherClusterID} {
		wait.UntilState(t, "/readyz says: "+reason, func() (bool, any) {
			resp, err := client.Get("http://" + addrs[2+i] + "/readyz")
			if err != nil {
				return false, err
			}
			defer resp.Body.Close()
			body, _ := io.ReadAll(resp.Body)
			return strings.Contains(string(body), reason), string(body)
		})
	}
	cancel()
	starts.Wait()

	// As the error says, the same directories form a new cluster without the flag.
	c.Nodes[0].o.cfg.ClusterID = ""
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
}

func TestDirectoryMustBelongToExpectedCluster(t *testing.T) {
	parallel(t)
	n := Start(t)
	produce(t, n, "t", "kept")
	cfg, id := &n.o.cfg, n.Broker.Cluster().ClusterID
	n.stop()
	cfg.ClusterID = otherClusterID
	expectNoStart(t, n, node.ErrDataDir, id, otherClusterID, "correct --cluster-id")
	cfg.ClusterID = id
	n.start()
	if got := read(t, n, "t", 0, "offset=0").values(); got != "kept" {
		t.Errorf("the topic has %q", got)
	}

	n.stop()
	if err := os.RemoveAll(filepath.Join(cfg.DataDir, "raft")); err != nil {
		t.Fatal(err)
	}
	expectNoStart(t, n, raft.ErrForeign, "has no log of cluster "+id)

	// A new secret file would be that of another cluster.
	replaceDisk(t, n)
	cfg.SecretFile = filepath.Join(cfg.DataDir, "chronik.secret")
	cfg.Peers = []string{"1@127.0.0.1:0"}
	expectNoStart(t, n, node.ErrDataDir, "remove --cluster-id")
	if _, err := os.Stat(cfg.SecretFile); err == nil {
		t.Error("a secret file was created")
	}
}

// The first start was interrupted after the node had created its log, but before the cluster had an id.
func TestUnnamedLogIsNotTakenForExpectedCluster(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 1)
	n := c.Prepare()
	cfg := &n.o.cfg
	cfg.ClusterID, cfg.Join = c.Nodes[0].Broker.Cluster().ClusterID, ""
	expectNoStart(t, n, node.ErrDataDir) // creates meta.json
	log, err := raft.Open(t.Context(), raft.Options{
		Dir: filepath.Join(cfg.DataDir, "raft"), NodeID: cfg.NodeID, Addr: cfg.Peer, Ballast: -1, Fatal: func(err error) { t.Error(err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	cfg.Join = c.Nodes[0].o.cfg.Peer
	expectNoStart(t, n, node.ErrDataDir, "start with an empty directory")
}
