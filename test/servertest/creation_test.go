package servertest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/wait"
)

// Topics that are created while the cluster gets another controller, by order
// or since the last one died, are there once, whole, and on every node when
// that is answered.
func TestClusterTopicsThroughControllerChange(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	var status struct{ Controller int32 }
	call(t, c.Nodes[0], "GET /v1/cluster", "").want(t, http.StatusOK).decode(t, &status)
	dying := status.Controller
	live := []*Node{c.Nodes[dying%3], c.Nodes[(dying+1)%3]}
	var group sync.WaitGroup
	stop := make(chan struct{})
	var count atomic.Int64 // of topics that were created
	more := func() {
		t.Helper()
		want := count.Load() + 4
		wait.Until(t, "topics are created", func() bool { return count.Load() >= want })
	}
	created := make([][]string, len(live))
	for i, n := range live {
		group.Go(func() {
			for k := 0; ; k++ {
				select {
				case <-stop:
					return
				default:
				}
				name := fmt.Sprintf("t-%d-%d", i, k)
				a := call(t, n, "POST /v1/topics", `{"name":"`+name+`","replication_factor":3}`, jsonType)
				if a.StatusCode != http.StatusCreated {
					t.Errorf("create %s: %s %s", name, a.Status, a.body)
					return
				}
				created[i] = append(created[i], name)
				count.Add(1)
				for _, other := range live {
					if a := call(t, other, "GET /v1/topics/"+name, ""); a.StatusCode != http.StatusOK {
						t.Errorf("%s is created: %s says %s", name, other.URL, a.Status)
					}
				}
			}
		})
	}
	for round := range 6 {
		to := (int(dying)+round)%3 + 1
		call(t, live[0], "POST /v1/cluster/controller", fmt.Sprintf(`{"node":%d}`, to), jsonType).want(t, http.StatusOK)
		more()
	}
	c.Nodes[dying-1].Kill() // the last round gave it back the control
	wait.Until(t, "another controller", func() bool {
		call(t, live[0], "GET /v1/cluster", "").want(t, http.StatusOK).decode(t, &status)
		return status.Controller != 0 && status.Controller != dying
	})
	more()
	close(stop)
	group.Wait()
	c.Nodes[dying-1].Restart()
	for i, names := range created {
		if len(names) == 0 {
			t.Errorf("no topic was created through %s", live[i].URL)
		}
		for _, name := range names {
			for _, n := range c.Nodes {
				for _, p := range partitions(t, n, name) {
					if len(p.Replicas) != 3 || p.Leader == 0 {
						t.Errorf("%s shows %s/%+v", n.URL, name, p)
					}
				}
			}
		}
	}
}

// A creation that comes before there is a cluster waits for it, or is told to
// come again.
func TestClusterTopicBeforeTheFirstElection(t *testing.T) {
	parallel(t)
	c := &Cluster{t: t, host: loopback.New()}
	for id := 1; id <= 3; id++ {
		c.peers = append(c.peers, fmt.Sprintf("%d@%s", id, c.freeAddr()))
	}
	for id := 1; id <= 3; id++ {
		c.Nodes = append(c.Nodes, prepare(t, WithConfig(c.static(id)), WithConfig(func(cfg *config.Config) {
			cfg.HTTP = c.freeAddr()
		})))
	}
	early := c.Nodes[0].o.cfg.HTTP
	answered := make(chan string)
	go func() {
		defer close(answered)
		for t.Context().Err() == nil {
			resp, err := http.Post("http://"+early+"/v1/topics", "application/json",
				strings.NewReader(`{"name":"early","replication_factor":3}`))
			if err != nil { // it doesn't listen yet
				time.Sleep(time.Millisecond)
				continue
			}
			_ = resp.Body.Close()
			if resp.StatusCode != http.StatusServiceUnavailable {
				answered <- resp.Status
				return
			}
			if resp.Header.Get("Retry-After") == "" {
				t.Error("503 without Retry-After")
			}
		}
	}()
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	if status := <-answered; status != "201 Created" {
		t.Fatal(status)
	}
	expectPlaced(t, c, "early")
	http.DefaultClient.CloseIdleConnections()
}

// A node that waits for its peers, perhaps for long, is alive and says what it
// waits for.
func TestHealthWhileANodeWaitsForItsPeers(t *testing.T) {
	parallel(t)
	c := &Cluster{t: t, host: loopback.New()}
	for id := 1; id <= 3; id++ {
		c.peers = append(c.peers, fmt.Sprintf("%d@%s", id, c.freeAddr()))
	}
	n := prepare(t, WithConfig(c.static(1)), WithConfig(func(cfg *config.Config) { cfg.HTTP = c.freeAddr() }))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- n.tryStartWithin(ctx) }()
	defer http.DefaultClient.CloseIdleConnections()
	status := func(path string) (code int, body string) {
		resp, err := http.Get("http://" + n.o.cfg.HTTP + path)
		if err != nil { // it doesn't listen yet
			return 0, ""
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Error(err)
		}
		return resp.StatusCode, string(b)
	}
	wait.Until(t, "/livez succeeds", func() bool { code, _ := status("/livez"); return code == http.StatusOK })
	wait.Until(t, "/readyz names the missing controller", func() bool {
		code, body := status("/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(body, "controller")
	})
	cancel()
	if err := <-ended; err == nil {
		t.Error("the node started without its peers")
	}
}

// --default-replication-factor holds for as long as the topic is there.
func TestDefaultReplicationFactor(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, WithConfig(func(cfg *config.Config) { cfg.DefaultReplicationFactor = 1 }))
	replicas := func(topic string) int {
		list, err := c.Nodes[0].Broker.Partitions(t.Context(), topic)
		if err != nil {
			return 0
		}
		return len(list[0].Replicas)
	}
	call(t, c.Nodes[0], "POST /v1/topics", `{"name":"one"}`, jsonType).want(t, http.StatusCreated)
	call(t, c.Nodes[0], "POST /v1/groups/g/poll", `{"topics":["one"]}`, jsonType).want(t, http.StatusOK)
	// The controller sees to all topics in one turn, to these in the order of their names.
	wait.Until(t, "three replicas of the offsets topic", func() bool { return replicas("__consumer_offsets") == 3 })
	if n := replicas("one"); n != 1 {
		t.Errorf("%d replicas", n)
	}
}
