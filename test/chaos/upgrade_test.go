package chaos

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// The commits of the earlier releases.
const (
	firstRelease  = "b56cab4" // has no users and no transactions
	secondRelease = "227633b" // has no queues, schemas and racks
	thirdRelease  = "4fbd93f2"
	fourthRelease = "bd4177f0"
	fifthRelease  = "4c4724d6"
)

// prepareUpgrade builds all binaries and then marks the test as parallel, so that
// nothing is compiled twice or while clusters run.
func prepareUpgrade(t *testing.T) {
	t.Helper()
	if os.Getenv("CHRONIK_UPGRADE") == "" {
		t.Skip("compiles earlier releases: make upgrade")
	}
	buildRelease(t, firstRelease)
	buildRelease(t, secondRelease)
	buildRelease(t, thirdRelease)
	buildRelease(t, fourthRelease)
	buildRelease(t, fifthRelease)
	built(t)
	t.Parallel()
}

// buildRelease returns the binary of an earlier commit, which is kept in the user's cache.
func buildRelease(t *testing.T, commit string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	settings, err := exec.CommandContext(t.Context(), "go", "env", "GOVERSION", "GOOS", "GOARCH", "GOFLAGS", "CGO_ENABLED").Output()
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(settings, []byte("-overlay=")) { // .ci/ahead names a new file in each run
		cache = filepath.Dir(built(t))
	}
	bin := filepath.Join(cache, "chronik", "releases", fmt.Sprint(crc32.ChecksumIEEE(settings)), "chronik-"+commit)
	if _, err := os.Stat(bin); err == nil {
		return bin
	}
	git := func(args ...string) *exec.Cmd {
		return exec.CommandContext(t.Context(), "git", append([]string{"-c", "safe.directory=*", "-C", "../.."}, args...)...)
	}
	if out, err := git("cat-file", "-e", commit+"^{tree}").CombinedOutput(); err != nil {
		t.Fatalf("this needs a clone with its whole history: %v %s", err, out)
	}
	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	if out, err := git("archive", "-o", archive, commit).CombinedOutput(); err != nil {
		t.Fatalf("git archive: %v %s", err, out)
	}
	if out, err := exec.CommandContext(t.Context(), "tar", "-xf", archive, "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("tar: %v %s", err, out)
	}
	// With Go 1.27, the releases' JSON library is an alias of the standard library that lacks one function.
	number := filepath.Join(dir, "server/schema/internal/avro/number.go")
	if source, err := os.ReadFile(number); err == nil {
		source = []byte(strings.Replace(string(source), "github.com/go-json-experiment/json/jsontext", "encoding/json/jsontext", 1))
		if err := os.WriteFile(number, source, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	unfinished := fmt.Sprint(bin, ".", os.Getpid()) // another checkout may be building it too
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-o", unfinished, "./server/chronik")
	build.Dir = dir
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", commit, err, out)
	}
	if err := os.Rename(unfinished, bin); err != nil {
		t.Fatal(err)
	}
	return bin
}

// oldCluster runs an earlier release; its nodes are renewed one by one.
type oldCluster struct {
	t       *testing.T
	ctx     context.Context // ends when the test has taken too long
	cluster *Cluster
	bin     string // the program of this release
}

// startOld marks the test as parallel and starts three nodes of a release.
func startOld(t *testing.T, release string, args ...string) *oldCluster {
	t.Helper()
	prepareUpgrade(t)
	before, this := buildRelease(t, release), built(t)
	c, err := NewDirectCluster(before, t.TempDir(), 3, args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	if err := c.Start(ctx); err != nil {
		t.Fatal(err)
	}
	return &oldCluster{t, ctx, c, this}
}

// renew restarts a node with this release, and returns when topics are in sync.
func (o *oldCluster) renew(m *Member, topics ...string) {
	o.t.Helper()
	o.restart(m, o.bin, topics...)
}

// restart does the same with any binary.
func (o *oldCluster) restart(m *Member, bin string, topics ...string) {
	o.t.Helper()
	m.bin = bin
	err := o.cluster.StopNode(o.ctx, m)
	if err == nil {
		err = o.cluster.StartNode(o.ctx, m)
	}
	if err == nil {
		err = o.cluster.Healthy(o.ctx, topics...)
	}
	if err != nil {
		o.t.Fatalf("%v\n%s", err, o.cluster.Logs())
	}
}

// login is what an HTTP client adds to its requests once it has a password.
type login struct {
	*http.Transport
	password atomic.Pointer[string]
}

// RoundTrip is http.RoundTripper's.
func (l *login) RoundTrip(r *http.Request) (*http.Response, error) {
	if password := l.password.Load(); password != nil {
		r = r.Clone(r.Context())
		r.SetBasicAuth("alice", *password)
	}
	return l.Transport.RoundTrip(r)
}

// upgrade is a cluster on its way, and its clients.
type upgrade struct {
	*testing.T
	cluster *Cluster
	args    map[*Member][]string // those at first
	bin     string               // the program of this release
	secret  string               // the secret file
	trust   *tls.Config
	logins  []*login
	http    *Polite
	kafka   *kafkaClients // those that come now
}

// kafkaClients are producers and a group that can be ended apart.
type kafkaClients struct {
	*Kafka
	quiet, stop func()
}

// command runs this release's command line, which proves to be an administrator's by
// the secret file.
func (u *upgrade) command(m *Member, args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(u.Context(), time.Minute)
	defer cancel()
	args = append(args, "--secret-file", u.secret, "--server", strings.TrimPrefix(m.URL, "http://"))
	cmd := exec.CommandContext(ctx, u.bin, args...)
	cmd.Env = append(os.Environ(), "HOME="+u.TempDir(), "XDG_CONFIG_HOME=", "no_proxy=*")
	var out, talk bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &talk
	err = cmd.Run()
	return strings.TrimSpace(out.String()), talk.String(), err
}

// serveKafka sets clients of a topic going.
func (u *upgrade) serveKafka(topic string, opts ...kgo.Opt) {
	k := NewKafka(topic, 3, u.cluster.KafkaAddrs()...)
	k.opts = opts
	quiet := begin(u.T, func(ctx context.Context) { k.Produce(ctx, patience) })
	u.kafka = &kafkaClients{Kafka: k, quiet: quiet, stop: begin(u.T, k.Consume)}
}

// endKafka ends the clients, once the group has read all that the producers have
// written.
func (u *upgrade) endKafka() {
	u.Helper()
	k := u.kafka
	k.quiet()
	ctx, cancel := context.WithTimeout(u.Context(), patience)
	defer cancel()
	ends, err := u.cluster.ends(ctx, k.load.Topic)
	if err == nil {
		err = Await(ctx, func() error { return k.Reached(ends) })
	}
	if err != nil {
		u.Error(err)
	}
	k.stop()
}

// flows returns when records have gone over both protocols since it was called.
func (u *upgrade) flows(when string) {
	u.Helper()
	ctx, cancel := context.WithTimeout(u.Context(), patience)
	defer cancel()
	since := time.Now()
	_, before := u.http.Load.History.Counts()
	err := Await(ctx, func() error {
		if _, now := u.http.Load.History.Counts(); now < before+20 {
			return fmt.Errorf("%d records were acknowledged over HTTP", now-before)
		}
		return u.kafka.Flows(since)
	})
	if err != nil {
		u.Fatalf("%s: %v\n%s", when, err, u.cluster.Logs())
	}
}

// strangers tells whether a node serves who has not logged in. It does so over both
// protocols or over none.
func (u *upgrade) strangers(m *Member) (served bool, err error) {
	resp, err := http.Get(m.URL + "/v1/topics/t/partitions/0/records?offset=0&limit=1")
	if err != nil {
		return false, err
	}
	_ = resp.Body.Close()
	http.DefaultClient.CloseIdleConnections()
	client, err := kgo.NewClient(kgo.SeedBrokers(m.kafka), kgo.RequestRetries(0), kgo.DisableClientMetrics())
	if err != nil {
		return false, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(u.Context(), patience)
	defer cancel()
	err = client.Ping(ctx)
	switch {
	case resp.StatusCode == http.StatusOK && err == nil:
		return true, nil
	case resp.StatusCode == http.StatusUnauthorized && err != nil:
		return false, nil
	}
	return false, fmt.Errorf("node %d answers %s over HTTP, and over Kafka %w", m.ID, resp.Status, err)
}

// everywhere returns when all nodes serve strangers, or none does.
func (u *upgrade) everywhere(served bool, when string) {
	u.Helper()
	ctx, cancel := context.WithTimeout(u.Context(), patience)
	defer cancel()
	for _, m := range u.cluster.Members {
		err := Await(ctx, func() error {
			got, err := u.strangers(m)
			if err == nil && got != served {
				err = fmt.Errorf("node %d serves who has not logged in: %v", m.ID, got)
			}
			return err
		})
		if err != nil {
			u.Fatalf("%s: %v", when, err)
		}
	}
}

// roll restarts a node with a program and more flags than at first.
func (u *upgrade) roll(m *Member, bin string, flags ...string) {
	u.Helper()
	ctx, cancel := context.WithTimeout(u.Context(), time.Minute)
	defer cancel()
	if u.args[m] == nil {
		u.args[m] = slices.Clip(m.args)
	}
	m.bin, m.args = bin, append(u.args[m], flags...)
	err := u.cluster.StopNode(ctx, m)
	if err == nil {
		err = u.cluster.StartNode(ctx, m)
	}
	if err == nil {
		err = u.cluster.Healthy(ctx, "t", "open", "secured")
	}
	if err != nil {
		u.Fatalf("%v\n%s", err, u.cluster.Logs())
	}
	when := fmt.Sprintf("node %d runs %s %q", m.ID, filepath.Base(bin), flags)
	u.everywhere(true, when)
	u.flows(when)
}

// refused starts a node of the release before, which must hear that it can't take part
// any more, and serve nobody.
func (u *upgrade) refused(bin, dir string, args ...string) {
	u.Helper()
	p, ready, err := launch(bin, dir, args...)
	if err != nil {
		u.Fatal(err)
	}
	defer p.Kill()
	ctx, cancel := context.WithTimeout(u.Context(), patience)
	defer cancel()
	err = Await(ctx, func() error {
		if !strings.Contains(p.Log(), "speaks TLS only: start node") {
			return errors.New("it is not told why it can't take part")
		}
		return nil
	})
	if err != nil {
		u.Errorf("%q: %v\n%s", args, err, p.Log())
	}
	select {
	case <-ready:
		u.Errorf("a node of the release before serves in a cluster with users: %q\n%s", args, p.Log())
	default:
	}
}

// A cluster of the release before becomes one of this release, then a secured one, and
// is opened again, while clients write and read over both protocols: none is refused
// who was allowed, and no acknowledged record is lost. A node can go back to the release
// before until all are new. As long as a node could not
// follow, there is no first user; once there is one, the release before stays outside.
func TestUpgradeToUsers(t *testing.T) {
	prepareUpgrade(t)
	dir := t.TempDir()
	u := &upgrade{
		T: t, bin: built(t), args: map[*Member][]string{}, secret: filepath.Join(dir, "chronik.secret"),
		trust: &tls.Config{RootCAs: x509.NewCertPool()},
	}
	before := buildRelease(t, firstRelease)
	if out, err := exec.Command(u.bin, "secret", "new", u.secret).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if ca, err := os.ReadFile(filepath.Join(dir, "ca.crt")); err != nil || !u.trust.RootCAs.AppendCertsFromPEM(ca) {
		t.Fatalf("ca.crt: %v", err)
	}
	c, err := NewDirectCluster(before, dir, 3)
	if err != nil {
		t.Fatal(err)
	}
	u.cluster = c
	t.Cleanup(c.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := c.Start(ctx); err != nil {
		t.Fatal(err)
	}
	one, two, three := c.Members[0], c.Members[1], c.Members[2]

	for _, topic := range []string{"t", "open", "secured"} {
		createTopic(t, one.URL, fmt.Sprintf(`{"name":%q,"partitions":3,"replication_factor":3}`, topic))
	}
	u.http = &Polite{Load: NewLoad("t", 3, 4)}
	u.http.Load.client.Timeout = 20 * time.Second
	u.http.Load.Target(c.URLs()...)
	for _, client := range []*http.Client{u.http.Load.client, c.client} {
		l := &login{Transport: &http.Transport{TLSClientConfig: u.trust, MaxIdleConnsPerHost: 8}}
		client.Transport, u.logins = l, append(u.logins, l)
	}
	endHTTP := begin(u.T, u.http.Run)
	u.serveKafka("open")
	u.flows("the release before")

	secured := []string{"--secret-file", u.secret}
	u.roll(one, u.bin)
	u.roll(two, u.bin, secured...)
	u.roll(two, before) // until all nodes are new, there is a way back
	u.roll(two, u.bin, secured...)
	_, said, err := u.command(two, "user", "create", "alice", "--role", "admin")
	if err == nil || !strings.Contains(said, "cannot connect to node 1 and node 3") ||
		!strings.Contains(said, "security_not_ready") {
		t.Errorf("a first user, while node 1 has no secret file and node 3 is old: %v, %s", err, said)
	}
	// The old release opens this directory again below. It could not if slow syncs had made commit cycles overlap.
	u.roll(three, u.bin, append(secured, "--commit-depth=1")...)
	u.roll(one, u.bin, secured...)
	password, said, err := u.command(one, "user", "create", "alice", "--role", "admin")
	if err != nil {
		t.Fatalf("%v: %s\n%s", err, said, c.Logs())
	}
	u.everywhere(true, "there is a user")
	u.flows("there is a user")

	// The clients move to TLS and log in.
	u.endKafka()
	open := u.kafka
	u.serveKafka("secured", kgo.DialTLSConfig(u.trust), kgo.SASL(scram.Auth{User: "alice", Pass: password}.AsSha512Mechanism()))
	var urls []string
	for _, url := range c.URLs() {
		urls = append(urls, strings.Replace(url, "http:", "https:", 1))
	}
	for _, l := range u.logins {
		l.password.Store(&password)
	}
	u.http.Load.Target(urls...)
	u.flows("clients log in")
	for _, state := range []string{"enforce", "open"} {
		if _, said, err := u.command(two, "security", state); err != nil {
			t.Fatalf("%v: %s", err, said)
		}
		u.everywhere(state == "open", state)
		u.flows(state)
	}

	ctx, cancel = context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if err := c.StopNode(ctx, three); err != nil {
		t.Error(err)
	}
	u.refused(before, three.Dir, u.args[three]...)
	u.refused(before, filepath.Join(dir, "node4"), "--node-id", "4", "--join", c.Net.gates[1].outside)
	if err := c.StartNode(ctx, three); err != nil {
		t.Fatal(err)
	}
	u.endKafka()
	endHTTP()
	if err := c.Healthy(ctx, "t", "open", "secured"); err != nil {
		t.Fatal(err)
	}
	for _, load := range []*Load{u.http.Load, open.load, u.kafka.load} {
		records, faults := Check(load, one.URL)
		load.client.CloseIdleConnections()
		if t.Logf("%s: %d records", load.Topic, records); records < 100 || len(faults) > 0 {
			t.Errorf("%s: promises broken:\n%s\n%s", load.Topic, strings.Join(faults, "\n"), c.Logs())
		}
	}

	// A stopping node audits the counts of suppressed events. If all nodes stopped at once, a replica could miss that record.
	for _, m := range c.Members {
		if err := c.StopNode(ctx, m); err != nil {
			t.Fatal(err)
		}
		if err := c.StartNode(ctx, m); err != nil {
			t.Fatal(err)
		}
		if err := c.Healthy(ctx, "t", "open", "secured", "__audit"); err != nil {
			t.Fatal(err)
		}
	}
	expectEqualLogs(ctx, t, c)
}
