// Package servertest runs real nodes inside a test, with the real API, logs and
// metadata, on a temporary directory and a free port.
//
//	n := servertest.Start(t)
//	resp, err := n.Client.Post(n.URL+"/v1/topics", "application/json", body)
//	n.Restart()                  // graceful; n.URL changes
//	n.Kill(); n.Restart()        // as after SIGKILL
//	n.PowerLoss(seed)            // with WithFS(vfs.NewMem()): unsynced bytes are lost or torn
//
//	c := servertest.StartCluster(t, 3)
//	c.Nodes[0].Client.Get(c.Nodes[0].URL + "/v1/cluster")
//
// Client validates every request and response against openapi.yaml, and fails the test
// on a violation. Mark a deliberately invalid request with Bad. Package proof checks
// that each request is authorized. Everything is closed when the test ends.
package servertest

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/proof"
)

const (
	// endTimeout limits the start and the shutdown of a node.
	endTimeout = 30 * time.Second
	// journalBytes is the size of journal files; the largest batch fits into one. A node fills
	// them with zeros, which is free only on QuickFS, so other file systems get smallJournalBytes.
	journalBytes      = 16 << 20
	smallJournalBytes = 1 << 20
	// smallMemTable allows metadata transactions of 300 KB. Clearing two memtables of the
	// production size is most of the cost of starting a node.
	smallMemTable = 2 << 20
	// longSessionMs keeps the controller from fencing a node that only waits for the CPU. A node that
	// has stopped is still fenced at once, because its port refuses connections. Clusters with a
	// Network keep the production session, which is what detects a node that is cut off.
	longSessionMs = 20_000
)

// defaultConfig is parsed once. It has no slices that copies would share.
var defaultConfig = sync.OnceValue(config.Default)

// Node is a node under test. URL, Kafka (the Kafka listener's address), Client
// and Broker change with Restart.
type Node struct {
	URL    string
	Kafka  string
	Client *http.Client
	Broker *server.Broker

	t         testing.TB
	o         options
	node      *node.Node // nil after Kill
	fs        *mortalFS
	transport *http.Transport
	killed    atomic.Bool
	diskMu    sync.Mutex // guards the replacement of o.fs against Disk
}

// Option changes how Start does things.
type Option func(*options)

type options struct {
	cfg       config.Config
	now       func() time.Time
	fs        vfs.FS
	metaFS    vfs.FS
	log       io.Writer
	fatal     func(error)
	dial      func(ctx context.Context, addr string) (net.Conn, error)
	network   *Network
	tuning    node.Tuning
	lean      bool // see defaultOptions
	memTable  int64
	sessionMs int64 // 0: as in production
	apiLimits func(*api.Limits)
	apiDeps   func(*api.Deps)
	peerTLS   func() (prefer, demand bool)
	unchecked bool
	enforced  bool
	noSync    bool
	mutation  server.Mutation
	// of the metadata log
	compactEvery, compactKeep uint64
}

// WithConfig changes the configuration that Start made: defaults, free ports,
// a directory of the test.
func WithConfig(change func(*config.Config)) Option { return func(o *options) { change(&o.cfg) } }

// WithClock replaces the node's clock.
func WithClock(now func() time.Time) Option { return func(o *options) { o.now = now } }

// WithFS puts another file system under the logs. The metadata log stays on
// the disk.
func WithFS(fs vfs.FS) Option {
	return func(o *options) {
		if o.fs = fs; o.lean && o.cfg.JournalBytes == journalBytes {
			o.cfg.JournalBytes = smallJournalBytes
		}
	}
}

// WithLargeMetadata gives the metadata log the memory that it has in production. Only Chronik's own
// tests need it, to write more than 300 KB or 3,000 keys of metadata at once, or several megabytes in all.
func WithLargeMetadata() Option { return func(o *options) { o.memTable = 0 } }

// WithMetadataFS wraps the machine's file system for the metadata log. It sees the
// checks of free space, the sync of each transaction, and the fence file.
func WithMetadataFS(fs vfs.FS) Option { return func(o *options) { o.metaFS = fs } }

// WithLog writes the node's log there instead of to the test's.
func WithLog(w io.Writer) Option { return func(o *options) { o.log = w } }

// WithFatal is told of an error that the node can't survive, which fails the
// test otherwise.
func WithFatal(fatal func(error)) Option { return func(o *options) { o.fatal = fatal } }

// WithEnforced has a new cluster with a secret file begin as it does outside of
// tests: nobody may do anything without a login.
func WithEnforced() Option { return func(o *options) { o.enforced = true } }

// WithPeerTLS tells the node whether it dials others by TLS, and whether it accepts
// nothing else; it needs a secret file.
func WithPeerTLS(stage func() (prefer, demand bool)) Option {
	return func(o *options) { o.peerTLS = stage }
}

// Unchecked turns the check against openapi.yaml off, for load.
func Unchecked() Option { return func(o *options) { o.unchecked = true } }

// NoSync turns syncing off: a mutation that tests of durability must notice.
func NoSync() Option { return func(o *options) { o.noSync = true } }

// WithMutation disables safeguards of the broker, to check that a test then fails.
func WithMutation(m server.Mutation) Option { return func(o *options) { o.mutation = m } }

// WithCompaction has the metadata log compacted every so many entries, and keep
// so many.
func WithCompaction(every, keep uint64) Option {
	return func(o *options) { o.compactEvery, o.compactKeep = every, keep }
}

// WithTuning lowers the node's internal limits and timers.
func WithTuning(t node.Tuning) Option { return func(o *options) { o.tuning = t } }

// WithAPILimits changes limits of the HTTP API that no flag sets.
func WithAPILimits(change func(*api.Limits)) Option { return func(o *options) { o.apiLimits = change } }

// WithAPIDeps changes what the HTTP API is built from, for example to observe its calls.
func WithAPIDeps(change func(*api.Deps)) Option { return func(o *options) { o.apiDeps = change } }

// PerNode applies options that depend on the node's id.
func PerNode(opts func(id int32) []Option) Option {
	return func(o *options) {
		for _, opt := range opts(o.cfg.NodeID) {
			opt(o)
		}
	}
}

// Start starts a node and fails the test if it can't.
func Start(t testing.TB, opts ...Option) *Node {
	t.Helper()
	n := prepare(t, opts...)
	n.start()
	return n
}

// prepare makes a node that does not run yet.
func prepare(t testing.TB, opts ...Option) *Node {
	t.Helper()
	n := &Node{t: t, o: defaultOptions(t, inChronikModule())}
	for _, opt := range opts {
		opt(&n.o)
	}
	if err := n.o.cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		n.stop()
		if n.o.lean { // package testing keeps the cleanups of a finished test reachable, and with them n
			n.Broker, n.fs = nil, nil
			n.setDisk(nil)
		}
	})
	return n
}

// inChronikModule reports whether this is one of Chronik's own test binaries.
func inChronikModule() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && info.Main.Path == "github.com/chroniklog/chronik"
}

// defaultOptions returns the options before any Option is applied. Chronik's own tests start
// thousands of nodes, and get lean ones. Tests in other modules keep the production limits.
func defaultOptions(t testing.TB, own bool) options {
	o := options{cfg: defaultConfig(), now: time.Now, log: t.Output(), fs: vfs.OS()}
	if _, measured := t.(*testing.B); !measured {
		o.fs, o.lean = QuickFS(), own
	}
	if o.lean {
		o.metaFS, o.memTable, o.sessionMs = QuickFS(), smallMemTable, longSessionMs
		o.cfg.DataDir = TempDir(t) + "/data"
	} else {
		o.cfg.DataDir = t.TempDir() + "/data"
	}
	o.cfg.HTTP, o.cfg.Kafka, o.cfg.Peer = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	o.cfg.LogLevel, o.cfg.JournalBytes = "warn", journalBytes
	return o
}

func (n *Node) start() {
	n.t.Helper()
	if err := n.tryStart(); err != nil {
		n.t.Fatalf("start node: %v", err)
	}
}

func (n *Node) tryStart() error {
	ctx, cancel := context.WithTimeout(n.t.Context(), endTimeout)
	defer cancel()
	return n.tryStartWithin(ctx)
}

func (n *Node) tryStartWithin(ctx context.Context) error {
	var level slog.Level
	if err := level.UnmarshalText([]byte(n.o.cfg.LogLevel)); err != nil {
		return err
	}
	n.killed.Store(false)
	n.fs = newMortalFS(n.o.fs)
	started, err := node.Start(ctx, n.o.cfg, node.Options{
		Version: "test", Now: n.o.now, FS: n.fs, MetadataFS: n.o.metaFS, NoSync: n.o.noSync, Mutation: n.o.mutation,
		CompactEvery: n.o.compactEvery, CompactKeep: n.o.compactKeep, Tuning: n.tuning(),
		Logger: slog.New(slog.NewTextHandler(n.o.log, &slog.HandlerOptions{Level: level})),
		API:    n.api,
		Fatal:  n.fatal, DialPeer: n.o.dial, PeerTLS: n.o.peerTLS, FoundOpen: !n.o.enforced,
	})
	if err != nil {
		return err
	}
	started.Schemas().SetSyncTimeout(endTimeout)
	n.transport = &http.Transport{MaxIdleConnsPerHost: 128}
	n.node, n.URL, n.Broker = started, started.URL(), started.Broker()
	n.Kafka = started.KafkaAddr()
	n.Client = &http.Client{Transport: n.transport}
	if !n.o.unchecked {
		n.Client.Transport = newContract(n.t, n.transport)
	}
	return nil
}

// tuning adds the kit's defaults to those of WithTuning.
func (n *Node) tuning() node.Tuning {
	t := n.o.tuning
	t.MemTable = cmp.Or(t.MemTable, n.o.memTable)
	t.Controller = func(r *controller.Rules) {
		r.SessionMs = cmp.Or(n.o.sessionMs, r.SessionMs)
		r.ProbationMs = min(r.ProbationMs, 20) // tests stop nodes all the time
		if tune := n.o.tuning.Controller; tune != nil {
			tune(r)
		}
	}
	return t
}

// api has each request prove that somebody was asked, but where speed is measured.
func (n *Node) api(d api.Deps) http.Handler {
	if n.o.apiLimits != nil {
		n.o.apiLimits(&d.Limits)
	}
	if n.o.apiDeps != nil {
		n.o.apiDeps(&d)
	}
	if _, measured := n.t.(*testing.B); measured {
		return api.New(d)
	}
	return proof.API(n.t, d)
}

func (n *Node) fatal(err error) {
	switch {
	case n.killed.Load(): // its disk is gone
	case n.o.fatal != nil:
		n.o.fatal(err)
	default:
		n.t.Errorf("the node failed: %v", err)
	}
}

// PowerLoss kills the node, takes from its logs' disk what was not synced, in
// the way that seed chooses, and starts it again. The file system must be a
// *vfs.Mem. The metadata log is on a real disk and loses nothing.
func (n *Node) PowerLoss(seed uint64) {
	n.t.Helper()
	disk, ok := n.o.fs.(*vfs.Mem)
	if !ok {
		n.t.Fatal("PowerLoss needs WithFS(vfs.NewMem())")
	}
	n.Kill()
	n.setDisk(disk.Crash(seed))
	n.start()
}

// Node is the node itself.
func (n *Node) Node() *node.Node { return n.node }

// Restart shuts the node down in good order, unless it was killed, and starts
// it on the same directory. URL, Client and Broker are new ones.
func (n *Node) Restart() {
	n.t.Helper()
	n.stop()
	n.start()
}

// Kill ends the node as SIGKILL would: from this moment on nothing reaches the
// logs' disk any more, open files are as they are, clients see their
// connections cut. Restart starts it again.
func (n *Node) Kill() {
	n.killed.Store(true)
	n.fs.kill()
	ctx, cancel := context.WithTimeout(context.Background(), endTimeout)
	defer cancel()
	_ = n.node.Abort(ctx) // it complains of the dead disk
	n.transport.CloseIdleConnections()
	n.node = nil
}

// stop shuts the node down if it runs.
func (n *Node) stop() {
	if n.node == nil {
		return
	}
	n.transport.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(context.Background(), endTimeout)
	defer cancel()
	if err := n.node.Shutdown(ctx); err != nil && !errors.Is(err, context.Canceled) {
		n.t.Errorf("shut down: %v", err)
	}
	n.node = nil
}

// CloseTransactionCoordinator stops the node's transaction coordinator until the next restart. A test that
// runs its own calls it, because two coordinators would write to the same log.
func (n *Node) CloseTransactionCoordinator() { n.node.ServedTransactions().Coordinator.Close() }
