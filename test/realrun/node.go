package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/internal/proc"
	"github.com/chroniklog/chronik/test/loopback"
)

// node is a node in a process of its own, which can be killed and started
// again on the same data and address.
type node struct {
	binary  string
	dir     string
	address string
	process *proc.Process
	api     *client.Client
	http    *http.Client
}

func startNode(ctx context.Context, binary, dir string) (*node, error) {
	address, err := loopback.New().Address()
	if err != nil {
		return nil, err
	}
	api, err := client.New(address)
	if err != nil {
		return nil, err
	}
	n := &node{
		binary: binary, dir: dir, address: address, api: api,
		http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64, DisableCompression: true}},
	}
	return n, n.start(ctx)
}

// start runs the node and waits until it is ready.
func (n *node) start(ctx context.Context) error {
	// Some files of the sources are larger than a record may be by default.
	cmd := exec.Command(n.binary, "serve", "--http", n.address, "--data-dir", n.data(), "--kafka", "127.0.0.1:0",
		"--peer", "127.0.0.1:0", "--max-record-bytes", "16MiB", "--max-batch-bytes", "32MiB")
	p, err := proc.Start(cmd, filepath.Join(n.dir, "node.log"))
	if err != nil {
		return err
	}
	n.process = p
	return p.AwaitHTTP(ctx, time.Minute, "http://"+n.address+"/readyz")
}

// kill ends the node without warning.
func (n *node) kill() {
	n.process.Kill()
	n.http.CloseIdleConnections()
}

func (n *node) data() string { return filepath.Join(n.dir, "data") }

// command runs chronik as a client of the node.
func (n *node) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, n.binary, args...)
	cmd.Env = append(os.Environ(), "CHRONIK_SERVER=http://"+n.address)
	return cmd
}

// highWatermark is the end of a topic's partition.
func (n *node) highWatermark(ctx context.Context, topic string, partition int) (int64, error) {
	all, err := n.api.Partitions(ctx, topic)
	if err != nil {
		return 0, err
	}
	if partition >= len(all) {
		return 0, fmt.Errorf("topic %s has %d partitions", topic, len(all))
	}
	return all[partition].HighWatermark, nil
}
