package model

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/servertest"
)

const (
	events       = "events"   // keeps everything, but is trimmed and gets more partitions
	expiring     = "expiring" // has retention
	table        = "table"    // is compacted
	input        = "input"    // is what groups commit offsets of; it never changes
	feed         = "feed"     // has no gaps, so that streams and groups must deliver every offset
	resized      = "resized"  // has partitions with one to three replicas, and no min.insync.replicas
	groupOffsets = "__consumer_offsets"
	transactions = "__transaction_state"

	initialEventPartitions = 2
	tablePartitions        = 2
	feedPartitions         = 3
	resizedPartitions      = 2
	inputRecords           = 5000

	// retention is retention.ms and delete.retention.ms. Only a clock jump exceeds it, so
	// no reader is overtaken by the removal of a tombstone.
	retention          = time.Hour
	transactionTimeout = 5 * time.Minute
	// eagerCompaction is the dirty ratio of a topic that is compacted as soon as possible.
	eagerCompaction = "0"
	// fewIdempotencyKeys are remembered by a partition if the plan says so.
	fewIdempotencyKeys = 32
)

// clock is the time of all nodes. It jumps forward as if that much time had passed.
type clock struct {
	mu      sync.Mutex
	skipped time.Duration
	jumps   []time.Time   // in real time
	next    chan struct{} // closed by the next jump; nil until it is needed
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Add(c.skipped)
}

// realTime converts a time of the nodes. For one from before a jump, the result is too early.
func (c *clock) realTime(t time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return t.Add(-c.skipped)
}

func (c *clock) jump(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.skipped += d
	if c.next != nil {
		close(c.next)
		c.next = nil
	}
	if d >= retention {
		c.jumps = append(c.jumps, time.Now())
	}
}

// nextJump returns a channel that the next jump closes.
func (c *clock) nextJump() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == nil {
		c.next = make(chan struct{})
	}
	return c.next
}

// jumped reports whether the clock skipped at least retention between two real times.
func (c *clock) jumped(from, to time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.jumps, func(at time.Time) bool { return !at.Before(from) && !at.After(to) })
}

// cluster is three nodes with fixed addresses. Only one goroutine at a time starts and stops them.
type cluster struct {
	*servertest.Cluster
	*client
	r       *run
	label   string // of a node, before its id
	network servertest.Network

	metadataDisks [3]*metadataDisk // of node i+1 at index i

	mu       sync.Mutex
	expected map[int32]expectedFailure
}

// expectedFailure is a fatal error of a node that does not fail the run.
type expectedFailure struct {
	err      error
	occurred func()
}

func startCluster(r *run, label string, opts ...servertest.Option) *cluster {
	c := &cluster{r: r, label: label, expected: map[int32]expectedFailure{}}
	for i := range c.metadataDisks {
		c.metadataDisks[i] = &metadataDisk{Fault: vfs.NewFault(servertest.QuickFS())}
	}
	addrs, err := loopback.New().Addresses(6)
	if err != nil {
		r.t.Fatal(err)
	}
	c.client = newClient(r, addrs[:3], addrs[3:], c.network.DialContext)
	if r.uses("tiering") {
		c.client.inspect = r.checkStoreError
	}
	perNode := servertest.PerNode(func(id int32) []servertest.Option {
		return []servertest.Option{
			servertest.WithConfig(func(cfg *config.Config) { cfg.HTTP, cfg.Kafka = addrs[id-1], addrs[id+2] }),
			servertest.WithFatal(func(err error) { c.fatal(id, err) }), servertest.WithMetadataFS(c.metadataDisks[id-1]),
			r.nodeOptions(fmt.Sprint(label, "-", id)), r.smallLimits(),
			servertest.WithConfig(func(cfg *config.Config) {
				if sole := r.plan.soleCompactor; sole != 0 && sole != id {
					cfg.RetentionCheckInterval = time.Hour
				}
			}),
		}
	})
	c.Cluster = servertest.StartCluster(r.t, 3, perNode, all(opts...), servertest.WithNetwork(&c.network), servertest.WithCompaction(40, 10))
	r.t.Cleanup(func() { c.Crash(0, c.running()...) }) // faster than handing over leadership
	return c
}

// nodeOptions are those of every node, also of one that a backup is restored into.
func (r *run) nodeOptions(name string) servertest.Option {
	log, err := os.Create(filepath.Join(r.logDir, name+".log"))
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = log.Close() })
	return all(servertest.WithLog(log), servertest.WithFS(vfs.NewMem()), servertest.WithClock(r.clock.now), servertest.Unchecked(),
		servertest.WithConfig(func(cfg *config.Config) {
			cfg.LogLevel, cfg.AutoCreateTopics, cfg.JournalBytes = "info", false, 1<<20
			cfg.CommitDepth = r.plan.commitDepth
		}))
}

// smallLimits makes a run of a few seconds exceed the nodes' limits and timers.
func (r *run) smallLimits(changes ...func(*node.Tuning)) servertest.Option {
	limits := partition.Limits{FollowerLag: 700 * time.Millisecond}
	if r.plan.fewIdempotencyKeys {
		limits.IdempotencyKeys = fewIdempotencyKeys
	}
	began, realBegan := r.clock.now(), time.Now()
	tuning := node.Tuning{
		Broker: server.Tuning{
			Partition: limits, SnapshotBytes: 16 << 10, SnapshotInterval: 100 * time.Millisecond,
			OrphanInterval: 300 * time.Millisecond, LogCheckGrace: 700 * time.Millisecond,
		},
		Controller: func(rules *controller.Rules) {
			rules.SessionMs, rules.DoubtMs, rules.CareMs, rules.SpaceMs = 900, 400, 100, 300
			rules.OutlivesTerm = mutations()[r.plan.mutation].outlivesTerm
		},
		StaleAfter:             500 * time.Millisecond,
		SweepsPerMerge:         2,
		MergeSkipsSource:       mutations()[r.plan.mutation].mergeSkipsSource,
		SweepIgnoresChains:     mutations()[r.plan.mutation].sweepIgnoresChains,
		SkipsDeletedRecords:    mutations()[r.plan.mutation].skipsDeletedRecords,
		VerifySkipsObjects:     mutations()[r.plan.mutation].verifySkipsObjects,
		RestoreSkipsPartitions: mutations()[r.plan.mutation].restoreSkipsPartitions,
		IdempotencyBytes:       r.plan.idempotencyBytes,
		DirectBytes:            r.plan.directBytes,
		QueueMemoryBytes:       pick[int64](r.plan.random("queue memory"), 0, 4<<10),
		QueueMutation:          mutations()[r.plan.mutation].Mutation,
		ScheduleClock:          r.schedules.clock.now,
		ClockMoved:             r.schedules.clock.nextJump,
		ScheduleStep:           r.delayScheduleStep,
		// Logs read the wall clock once per monotonic second. This makes that ten times a second.
		Monotonic: func() time.Duration { return r.clock.now().Sub(began) + 9*time.Since(realBegan) },
	}
	index := &tuning.Broker.KeyIndex
	index.RunRecords, index.HashBits, index.Interval = r.plan.indexRecords, r.plan.hashBits, time.Duration(r.paced(50))*time.Millisecond
	tuning.ScheduleMutation.OmitsKey = mutations()[r.plan.mutation].omitsScheduleKey
	tuning.GroupsSkipAddedPartitions = mutations()[r.plan.mutation].skipsAddedPartitions
	tuning.GroupUpgradeForgetsOwners = mutations()[r.plan.mutation].upgradeForgetsOwners
	for _, change := range changes {
		change(&tuning)
	}
	return all(
		servertest.WithTuning(tuning),
		servertest.WithMutation(mutations()[r.plan.mutation].broker),
		servertest.WithAPIDeps(func(d *api.Deps) {
			d.StoresAfterFailure = r.plan.mutation == storesAfterFailure
			if r.plan.mutation == retriesWithoutKey {
				d.StreamPeers = keylessRetries{d.StreamPeers}
			}
		}),
		servertest.WithAPILimits(func(l *api.Limits) { l.AppendTimeout = r.plan.appendTimeout }),
		servertest.WithConfig(func(cfg *config.Config) {
			cfg.RetentionCheckInterval, cfg.TransactionMaxTimeout = 80*time.Millisecond, transactionTimeout
			cfg.TailCacheBytes = 2 << 20 // the default would look like a leak in a long run
		}))
}

func all(opts ...servertest.Option) servertest.Option {
	return servertest.PerNode(func(int32) []servertest.Option { return opts })
}

// optionalTopics exist only in the runs whose operations need them.
func (r *run) optionalTopics() (specs []server.TopicSpec) {
	add := func(operation, name string, partitions int32) {
		if r.uses(operation) {
			specs = append(specs, server.TopicSpec{Name: name, Partitions: partitions, Configs: map[string]string{"retention.ms": "-1"}})
		}
	}
	add("job-control", tasks, taskPartitions)
	add("job-control", deadTasks, 1)
	add("durable-stream", answers, 2)
	add("growth", growing, 1)
	add("group-trim", overtaken, overtakenPartitions)
	add("rate-limit", limitedJobs, limitedPartitions)
	add("schedule", ticks, tickPartitions)
	add("expect-offset", orders, initialEventPartitions)
	if r.uses("erase") {
		specs = append(specs, server.TopicSpec{Name: chats, Partitions: chatPartitions, Configs: map[string]string{
			"retention.ms": "-1", "chronik.erase.max.lag.ms": pick(r.plan.random("erase lag"), "1000", "86400000"),
		}})
	}
	if r.uses("keys") {
		specs = append(specs, server.TopicSpec{Name: leases, Partitions: tablePartitions, Configs: map[string]string{
			"cleanup.policy": "compact", "min.cleanable.dirty.ratio": r.plan.dirtyRatio, "delete.retention.ms": "31536000000",
		}})
	}
	return specs
}

func (r *run) createTopics() {
	hour := fmt.Sprint(retention.Milliseconds())
	compacted := func(ratio string) map[string]string {
		configs := map[string]string{"cleanup.policy": "compact", "delete.retention.ms": hour, "min.cleanable.dirty.ratio": ratio}
		if ratio == eagerCompaction {
			// This also causes frequent checkpoints, which compaction of every topic waits for.
			configs["max.compaction.lag.ms"] = "150"
		}
		return configs
	}
	broker := r.cluster.Nodes[0].Broker
	for _, spec := range append([]server.TopicSpec{
		{Name: events, Partitions: initialEventPartitions, Configs: map[string]string{"retention.ms": "-1"}},
		{Name: expiring, Partitions: 1, Configs: map[string]string{"retention.ms": hour}},
		{Name: table, Partitions: tablePartitions, Configs: compacted(r.plan.dirtyRatio)},
		{Name: input, Partitions: 1, Configs: map[string]string{"retention.ms": "-1"}},
		{Name: feed, Partitions: feedPartitions, Configs: map[string]string{"retention.ms": "-1"}},
		{Name: resized, Partitions: resizedPartitions, Configs: map[string]string{"retention.ms": "-1"}},
		{Name: jobs, Partitions: jobPartitions, Configs: map[string]string{"retention.ms": "-1"}},
		{Name: jobResults, Partitions: 1, Configs: map[string]string{"chronik.results": "true"}},
		{Name: deadJobs, Partitions: 1, Configs: map[string]string{"retention.ms": "-1"}},
		{Name: queueStates, Partitions: 2, Configs: compacted(eagerCompaction)},
		{Name: groupOffsets, Partitions: 2, Configs: compacted(eagerCompaction)},
		{Name: transactions, Partitions: 2, Configs: compacted(eagerCompaction)},
	}, r.optionalTopics()...) {
		spec.ReplicationFactor = 3
		spec.Configs["segment.bytes"], spec.Configs["segment.ms"] = "65536", "150"
		if spec.Name != resized {
			spec.Configs["min.insync.replicas"] = "2"
		}
		maps.Copy(spec.Configs, r.tieringConfigs(spec.Name))
		create := broker.CreateTopic
		if strings.HasPrefix(spec.Name, "__") {
			create = broker.EnsureInternalTopic
		}
		r.await("topic "+spec.Name+" is created", func() error {
			if _, err := create(r.ctx, spec); !errors.Is(err, server.ErrTopicExists) {
				return err
			}
			return nil
		})
	}
	r.awaitInSync()
	topic, err := broker.Topic(events)
	if err != nil {
		r.t.Fatal(err)
	}
	r.tiering.eventsID = topic.ID
	records := `{"records":[` + strings.Repeat(`{"value":""},`, inputRecords-1) + `{"value":""}]}`
	r.await("the input is written", func() error {
		return r.cluster.send(r.ctx, 1, "POST /v1/topics/"+input+"/batches?partition=0", records, jsonType, "Prefer: return=minimal").err()
	})
}

func (c *cluster) fatal(id int32, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.expected[id]; ok && errors.Is(err, e.err) {
		e.occurred()
		return
	}
	c.r.violate("%s %d failed: %v", c.label, id, err)
}

// expectFailure has occurred called if the node fails with err, until done is called.
func (c *cluster) expectFailure(id int32, err error, occurred func()) (done func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expected[id] = expectedFailure{err, occurred}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.expected, id)
	}
}

func (c *cluster) node(id int32) *servertest.Node { return c.Nodes[id-1] }

func (c *cluster) nodes(ids []int32) (nodes []*servertest.Node) {
	for _, id := range ids {
		nodes = append(nodes, c.node(id))
	}
	return nodes
}

func (c *cluster) running() []*servertest.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *servertest.Node) bool { return !n.Running() })
}

// start starts nodes at the same time and waits until they are ready.
func (c *cluster) start(ids ...int32) {
	c.r.note("  start %v", ids)
	c.startNodes(ids...)
	c.r.wait(0)
}

func (c *cluster) startNodes(ids ...int32) {
	var wg sync.WaitGroup
	for _, id := range ids {
		wg.Go(func() { c.startNode(c.r.ctx, id) })
	}
	wg.Wait()
}

// startNode reports a violation unless the node becomes ready or ctx ends.
func (c *cluster) startNode(ctx context.Context, id int32) {
	limited, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := c.node(id).Start(limited); err != nil && ctx.Err() == nil {
		c.r.violate("no recovery: %s %d does not start: %v", c.label, id, err)
	}
}
