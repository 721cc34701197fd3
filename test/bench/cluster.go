package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/test/internal/httpcall"
	"github.com/chroniklog/chronik/test/loopback"
)

// clusterSize is how many nodes each cluster has. All of them, and the
// generator, share this machine.
const clusterSize = 3

// member is how one server of a cluster is started, each time.
type member struct {
	name, address, binary string
	args                  []string
}

// trio is a cluster of three servers; node i+1 is at index i.
type trio struct {
	members []member
	nodes   []*process
	kafka   []string // the Kafka listeners of Chronik nodes under a profile
}

// startTrio founds a cluster and waits until every node is ready.
func (b *bench) startTrio(ctx context.Context, binary, name string, flags ...string) (*trio, error) {
	return b.startTrioUnder(ctx, nil, binary, name, flags...)
}

// startTrioUnder is startTrio with the links and disks of a profile.
func (b *bench) startTrioUnder(ctx context.Context, under *profile, binary, name string, flags ...string) (*trio, error) {
	t := &trio{nodes: make([]*process, clusterSize)}
	addresses, err := loopback.New().Addresses(2 * clusterSize)
	if err != nil {
		return nil, err
	}
	https, peers, founders := addresses[:clusterSize], addresses[clusterSize:], make([]string, clusterSize)
	advertised, err := under.link(ctx, peers)
	if err != nil {
		return nil, err
	}
	for i, address := range advertised {
		founders[i] = fmt.Sprintf("%d@%s", i+1, address)
	}
	for i := range clusterSize {
		name := fmt.Sprintf("%s%d", name, i+1)
		kafka := "127.0.0.1:0"
		if under != nil {
			if kafka, err = loopback.New().Address(); err != nil {
				return nil, err
			}
			t.kafka = append(t.kafka, kafka)
		}
		t.members = append(t.members, under.onDisk(i, b.file("data-"+name), member{name, https[i], binary, append([]string{
			"serve", "--node-id", fmt.Sprint(i + 1), "--data-dir", b.file("data-" + name),
			"--peers", strings.Join(founders, ","), "--http", https[i], "--peer", peers[i], "--kafka", kafka,
			"--peer-advertise", advertised[i], "--log-level", "warn",
		}, flags...)}))
		if err := b.startMember(t, i); err != nil {
			return nil, err
		}
	}
	// A first start needs every node, so the exit of any node must end the wait for the other nodes.
	ready, waiting := errgroup.WithContext(ctx)
	for _, p := range t.nodes {
		ready.Go(func() error { return p.readyHTTP(waiting, "/readyz") })
	}
	if err := ready.Wait(); err != nil {
		return nil, err
	}
	return t, t.waitRegistered(ctx)
}

// startMember starts one server, also one that has run before; it is not ready
// on return.
func (b *bench) startMember(t *trio, i int) error {
	m := t.members[i]
	p, err := b.start(m.name, m.address, m.binary, m.args...)
	if err != nil {
		return err
	}
	p.mates = t.nodes
	t.nodes[i] = p
	return nil
}

// kill ends every node.
func (t *trio) kill() {
	for _, p := range t.nodes {
		p.kill()
	}
}

// partitionState is what is needed of a partition's description.
type partitionState struct {
	Leader int   `json:"leader"`
	ISR    []int `json:"isr"`
}

// clusterState is what is needed of a cluster's description.
type clusterState struct {
	Controller int `json:"controller"`
	Nodes      []struct {
		Alive bool `json:"alive"`
	} `json:"nodes"`
}

// partitions asks node i.
func (t *trio) partitions(ctx context.Context, i int, topic string) ([]partitionState, error) {
	var answer struct {
		Partitions []partitionState `json:"partitions"`
	}
	err := getJSON(ctx, "http://"+t.nodes[i].address+"/v1/topics/"+topic+"/partitions", &answer)
	return answer.Partitions, err
}

// send performs a request and returns the response body. A status of 300 or above is an error.
func send(ctx context.Context, method, url, contentType string, body []byte) ([]byte, error) {
	var headers []string
	if contentType != "" {
		headers = []string{"Content-Type: " + contentType}
	}
	return httpcall.Send(ctx, http.DefaultClient, method+" "+url, bytes.NewReader(body), headers...)
}

func getJSON(ctx context.Context, url string, out any) error {
	return httpcall.GetJSON(ctx, http.DefaultClient, url, out)
}

// await calls check until it says that it is done, for at most a minute.
func await(ctx context.Context, what string, check func(ctx context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		done, err := check(ctx)
		if done {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("%s: not within a minute", what), err)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func (t *trio) waitRegistered(ctx context.Context) error {
	return await(ctx, "three nodes alive", func(ctx context.Context) (bool, error) {
		var state clusterState
		err := getJSON(ctx, "http://"+t.nodes[0].address+"/v1/cluster", &state)
		alive := 0
		for _, n := range state.Nodes {
			if n.Alive {
				alive++
			}
		}
		return err == nil && alive == clusterSize, err
	})
}

// waitInSync waits until node i shows every partition of a topic with n
// replicas in sync.
func (t *trio) waitInSync(ctx context.Context, i int, topic string, n int) error {
	return await(ctx, fmt.Sprintf("%d replicas of %s in sync", n, topic), func(ctx context.Context) (bool, error) {
		partitions, err := t.partitions(ctx, i, topic)
		behind := slices.ContainsFunc(partitions, func(p partitionState) bool { return len(p.ISR) != n || p.Leader == 0 })
		return err == nil && len(partitions) > 0 && !behind, err
	})
}

// create makes a topic with a replica on every node and waits until all are in
// sync.
func (t *trio) create(ctx context.Context, topic string, partitions int) error {
	if err := createReplicated(ctx, t.nodes[0].address, topic, partitions, clusterSize); err != nil {
		return err
	}
	return t.waitInSync(ctx, 0, topic, clusterSize)
}

// leader is the index of the node that leads partition 0, and of another one.
func (t *trio) leader(ctx context.Context, topic string) (leader, other int, err error) {
	partitions, err := t.partitions(ctx, 0, topic)
	if err != nil {
		return 0, 0, err
	}
	if len(partitions) == 0 || partitions[0].Leader == 0 {
		return 0, 0, fmt.Errorf("%s has no leader", topic)
	}
	leader = partitions[0].Leader - 1
	return leader, (leader + 1) % clusterSize, nil
}
