package sdk

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/chaos"
	"github.com/chroniklog/chronik/test/wait"
)

// stepTimeout ends a step that hangs. It is no assertion about speed.
const stepTimeout = time.Minute

// world is the cluster of one scenario, and the clients that use it.
type world struct {
	*testing.T
	cluster *chaos.Cluster
	drivers []driver
	admin   *client.Client // connects directly to the nodes
	app     *client.App    // of admin
	servers string         // what the drivers connect to
	ca      string         // a file, if the cluster is secured
	token   string         // the drivers' default
}

func newWorld(t *testing.T, bin string, drivers []driver, nodes int, secured bool) *world {
	dir := t.TempDir()
	w := &world{T: t, drivers: drivers}
	var args []string
	if secured {
		secret := filepath.Join(dir, "chronik.secret")
		output(t, bin, "secret", "new", secret)
		args, w.ca = []string{"--secret-file", secret}, filepath.Join(dir, "ca.crt")
	}
	var err error
	w.cluster, err = chaos.NewDirectCluster(bin, dir, nodes, args...)
	check(t, err)
	t.Cleanup(func() {
		if m := w.cluster.Died(); m != nil {
			t.Errorf("node %d exited", m.ID)
		}
		if t.Failed() {
			t.Log(w.cluster.Logs())
		}
		w.cluster.Close()
	})
	check(t, w.cluster.Start(w.step()))
	w.servers = strings.Join(w.cluster.URLs(), ",")
	var access client.Options
	if secured {
		w.servers = strings.ReplaceAll(w.servers, "http://", "https://")
		create := exec.CommandContext(w.step(), bin, append([]string{"user", "create", "admin", "--role", "admin", "--server", w.servers}, args...)...)
		create.Env = append(os.Environ(), "HOME="+dir, "XDG_CONFIG_HOME=", "no_proxy=*")
		pem, err := os.ReadFile(w.ca)
		check(t, err)
		access = client.Options{Credentials: client.Basic("admin", outputOf(t, create)), TLS: &tls.Config{RootCAs: x509.NewCertPool()}}
		access.TLS.RootCAs.AppendCertsFromPEM(pem)
	}
	w.admin, err = client.Connect(w.servers, access)
	check(t, err)
	t.Cleanup(w.admin.Close)
	w.app = client.NewApp(w.admin, client.AppOptions{})
	return w
}

// step returns the context for one step of a scenario.
func (w *world) step() context.Context {
	ctx, cancel := context.WithTimeout(w.Context(), stepTimeout)
	w.Cleanup(cancel)
	return ctx
}

// each runs a subtest for every client, all at the same time.
func (w *world) each(test func(*world, driver)) {
	var running sync.WaitGroup
	for _, d := range w.drivers {
		running.Go(func() {
			w.Run(d.name, func(t *testing.T) {
				sub := *w
				sub.T = t
				test(&sub, d)
			})
		})
	}
	running.Wait()
}

func (w *world) start(d driver, role string, env ...string) *process {
	w.Helper()
	return d.start(w.T, role, append([]string{"CHRONIK_SERVER=" + w.servers, "CHRONIK_CA=" + w.ca, "CHRONIK_TOKEN=" + w.token}, env...))
}

// must retries a request of the administrator until it succeeds.
func (w *world) must(request func(context.Context) error) {
	w.Helper()
	check(w, w.app.Retry(w.step(), request))
}

func (w *world) write(ctx context.Context, topic string, records []record) error {
	_, err := w.app.Topic(topic).WriteBatch(ctx, batchOf(topic, records))
	return err
}

func (w *world) createTopic(name string, partitions int32, configs map[string]string) {
	w.Helper()
	spec := client.TopicSpec{Name: name, Partitions: partitions, ReplicationFactor: int16(len(w.cluster.Members)), Configs: configs}
	w.must(func(ctx context.Context) error {
		_, err := w.admin.EnsureTopic(ctx, spec)
		return err
	})
}

// createQueue creates the queue with a topic's name. Its short locks soon return the jobs of a lost response.
func (w *world) createQueue(topic string) {
	w.Helper()
	spec := client.QueueSpec{Topics: []string{topic}, From: "earliest", LockMs: 4000}
	w.must(func(ctx context.Context) error {
		return w.admin.Call(ctx, "PUT", client.Path("queues", topic), spec, nil)
	})
}

// stored returns a topic's committed records.
func (w *world) stored(topic string) (records []record) {
	w.Helper()
	for r, err := range w.app.Topic(topic).Read(w.step(), client.ReadOptions{}) {
		check(w, err)
		records = append(records, recordOf(r))
	}
	return records
}

// restart starts a killed node, and waits until the cluster can lose another one.
func (w *world) restart(m *chaos.Member) {
	w.Helper()
	check(w, w.cluster.StartNode(w.step(), m))
	w.awaitHealthy()
}

func (w *world) awaitHealthy() {
	w.Helper()
	check(w, w.cluster.Healthy(w.step()))
	wait.UntilState(w, "all replicas are in sync", func() (bool, any) {
		for _, m := range w.cluster.Members {
			if s, err := w.cluster.Status(w.Context(), m); err != nil || s.Offline+s.UnderReplicated > 0 {
				return false, []any{s, err}
			}
		}
		return true, nil
	})
}
