package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// ErrTooFewNodes: a topic wants more replicas than the cluster has nodes.
var ErrTooFewNodes = errors.New("the cluster has too few nodes")

// restoring is a backup that is being restored.
type restoring struct {
	c      *client.Client
	src    *reader
	m      *Manifest
	o      Options
	meter  *meter
	attach *attachment // nil without Options.Attach
	// undecrypted maps the entries whose secrets had no key to the fingerprint of the secret file that has it.
	undecrypted map[entryKey]string
}

// Restore checks the full backup or restore point in a directory or under a URL, and restores it into an empty cluster, or resumes
// an interrupted restore. It returns when every partition is
// led and every live replica is in sync. Errors are those of Verify, before
// anything is written; ErrTooFewNodes; ErrNewer; problems of the cluster,
// cluster_not_empty among them.
func Restore(ctx context.Context, c *client.Client, dir string, o Options) (*Manifest, error) {
	verifying := o
	verifying.Progress = o.VerifyProgress
	r := &restoring{c: c, o: o}
	src, m, err := openVerified(ctx, dir, verifying, r)
	if err != nil {
		return nil, err
	}
	defer src.close()
	r.src, r.m = src, m
	for i := range m.Cluster.Topics {
		if t := &m.Cluster.Topics[i]; t.ID == m.idsTopicID() {
			t.Name = transactionsTopic
		}
	}
	r.meter = newMeter(&r.o, len(m.withoutInternal().Logs))
	for _, step := range []func(context.Context) error{
		r.fits, r.checkSupport, r.checkStreams, r.checkExtendedPages, r.decryptSecrets,
		r.checkSupport, // again, because secrets such as custom headers need a format too
		r.begin, r.confirmSameStore, r.topics, r.logs, r.inSync, r.trims, r.groups, r.warn, r.reportAttached,
	} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	r.o.warn(src.spool.warning())
	return r.m.withoutInternal(), again(ctx, func() error { return c.EndRestore(ctx) })
}

// fits refuses what the cluster can't hold, before anything is written.
func (r *restoring) fits(ctx context.Context) error {
	var s client.Cluster
	if err := again(ctx, func() (err error) { s, err = r.c.Cluster(ctx); return err }); err != nil {
		return err
	}
	for _, t := range r.m.Cluster.Topics {
		if rf := r.replication(&t); int(rf) > len(s.Nodes) {
			return fmt.Errorf("%w: topic %q has %d replicas, but the cluster has %d node(s): add nodes, or set --replication-factor",
				ErrTooFewNodes, t.Name, rf, len(s.Nodes))
		}
		if least := minInsync(r.configs(&t)); least > len(s.Nodes) {
			if s.MaxFormatVersion < int(format.CappedConfigs) {
				return fmt.Errorf("%w: topic %q has min.insync.replicas=%d, but the cluster has %d node(s): add nodes, "+
					"or set --replication-factor", ErrTooFewNodes, t.Name, least, len(s.Nodes))
			}
			r.o.warn(fmt.Sprintf("topic %q has min.insync.replicas=%d, but the cluster has %d node(s): "+
				"writes are acknowledged with fewer replicas until the topic has that many", t.Name, least, len(s.Nodes)))
		}
	}
	return nil
}

// checkSupport rejects a node whose release would store a part of the backup but ignore it.
// A node that supports a format checks the rest of its cluster itself.
func (r *restoring) checkSupport(ctx context.Context) error {
	needs := spaces.Needs(r.m.entries())
	if names := slices.Sorted(maps.Keys(r.m.Cluster.Configs)); len(names) > 0 {
		needs = append(needs, spaces.Need{Format: format.NodeDefaults, Contents: fmt.Sprintf("cluster-wide configs %v", names)})
	}
	return r.require(ctx, needs...)
}

// checkStreams is checkSupport for the records.
func (r *restoring) checkStreams(ctx context.Context) error {
	if !r.src.hasStreams.Load() {
		return nil
	}
	return r.require(ctx, spaces.Need{Format: format.Erasures, Contents: "erased keys, or streams that close or expire"})
}

func (m *Manifest) entries() []spaces.Entry {
	entries := make([]spaces.Entry, len(m.Cluster.Entries))
	for i, e := range m.Cluster.Entries {
		entries[i] = spaces.Entry{Space: e.Space, Key: e.Key, Value: e.Value}
	}
	return entries
}

func (r *restoring) require(ctx context.Context, needs ...spaces.Need) error {
	for _, need := range needs {
		var supported bool
		if err := again(ctx, func() (err error) { supported, err = r.supports(ctx, need.Format); return err }); err != nil {
			return err
		}
		if !supported {
			return fmt.Errorf("%w: the backup has %s, which the node's release does not support: upgrade every node first", ErrNewer, need.Contents)
		}
	}
	return nil
}

// supports reports whether the node's release has a format. Releases before 0.5.0 do not report
// their version, so each is recognized by a route that it added.
func (r *restoring) supports(ctx context.Context, f format.Feature) (bool, error) {
	var route string
	switch {
	case f <= format.KafkaConfigs: // 0.2.0
		route = client.Path("cluster", "backup", "known")
	case f <= format.Queues: // 0.3.0
		route = client.Path("queues") + "?limit=1"
	case f <= format.Schedules: // 0.4.0
		route = client.Path("schedules") + "?limit=1"
	default:
		cluster, err := r.c.Cluster(ctx)
		return cluster.MaxFormatVersion >= int(f), err
	}
	err := r.c.Call(ctx, http.MethodGet, route, nil, &struct{}{})
	if code(err) == "not_found" {
		return false, nil
	}
	return err == nil, err
}

func (r *restoring) replication(t *client.TopicBackup) int16 {
	if r.o.Replication > 0 && !restoredInternal(t.Name) { // an internal topic grows with the cluster
		return r.o.Replication
	}
	return t.Replication
}

// restoredInternal reports whether a topic of a backup becomes an internal topic.
func restoredInternal(name string) bool { return name == transactionsTopic || name == queueStateTopic }

const (
	minInsyncConfig = "min.insync.replicas"
	mirrorConfig    = "chronik.mirror" // names the mirror of a read-only topic
)

// minInsync is how many replicas a topic with these configs asks for, 0 if it
// does not.
func minInsync(configs map[string]string) int {
	n, err := strconv.Atoi(configs[minInsyncConfig])
	if err != nil {
		return 0 // the cluster will judge it
	}
	return n
}

// configs are a topic's, as they can be kept: with fewer replicas than there
// were, those that have to be in sync are no more than there are.
func (r *restoring) configs(t *client.TopicBackup) map[string]string {
	if r.o.Replication < 1 || minInsync(t.Configs) <= int(r.o.Replication) {
		return t.Configs
	}
	configs := maps.Clone(t.Configs)
	configs[minInsyncConfig] = strconv.Itoa(int(r.o.Replication))
	return configs
}

// producerGap is how many producer ids a restored cluster skips. The old cluster gave
// out ids after the backup, and their producers may still be running.
const producerGap = 1 << 32

func (r *restoring) begin(ctx context.Context) error {
	cluster := r.m.Cluster
	cluster.NextProducer += producerGap
	var err error
	if cluster.Entries, err = r.entriesToRestore(ctx); err != nil {
		return err
	}
	return again(ctx, func() error {
		if r.attach != nil { // another id, because only a restore of the same kind can resume it
			_, err = r.c.BeginAttach(ctx, r.src.restoreID()+"-attached", cluster, r.attach.request)
		} else {
			_, err = r.c.BeginRestore(ctx, r.src.restoreID(), cluster)
		}
		return err
	})
}

// topic returns a topic of the backup as it is to be created.
func (r *restoring) topic(t client.TopicBackup, logs []Log) client.TopicBackup {
	t.Configs, t.Replication, t.LeaderEpochs = r.configs(&t), r.replication(&t), nil
	for _, l := range logs {
		t.LeaderEpochs = append(t.LeaderEpochs, l.LeaderEpoch+1)
	}
	return t
}

// topics makes the topics, without records.
func (r *restoring) topics(ctx context.Context) error {
	logs := r.m.Logs
	for _, t := range r.m.Cluster.Topics {
		t, logs = r.topic(t, logs[:t.Partitions]), logs[t.Partitions:]
		err := again(ctx, func() error { return r.c.RestoreTopic(ctx, t) })
		if t.ID == r.m.idsTopicID() && code(err) == "reserved_topic" {
			r.m = r.m.without(t.ID)
			r.m.Skipped = append(r.m.Skipped, "transaction ids, which the node's release cannot restore: "+
				"a retried transaction is applied again")
		} else if err != nil {
			return fmt.Errorf("restore topic %q: %w", t.Name, err)
		}
	}
	return nil
}

// logs restores the records, several partitions at once.
func (r *restoring) logs(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(r.o.Parallel)
	logs := r.m.Logs
	for _, t := range r.m.Cluster.Topics {
		for i := range logs[:t.Partitions] {
			l := &partitionRestoring{r: r, topic: t.Name, log: &logs[i]}
			g.Go(func() error {
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
				if err := l.run(ctx); err != nil {
					return fmt.Errorf("restore %s/%d: %w", l.topic, l.log.Partition, r.m.locate(l.log, err))
				}
				l.progress(1, 0, 0)
				return nil
			})
		}
		logs = logs[t.Partitions:]
	}
	return g.Wait()
}

// groups has groups go on where they were.
func (r *restoring) groups(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(r.o.Parallel)
	var once sync.Mutex // the first makes the groups' own topic
	for _, group := range r.m.Groups {
		g.Go(func() error {
			for _, o := range group.Offsets {
				reset := client.OffsetReset{
					Topic: o.Topic, Partitions: []int32{o.Partition}, To: "offset", Offset: &o.Offset,
					Metadata: o.Metadata, Mirrored: o.Mirrored,
				}
				once.Lock()
				err := again(ctx, func() error { _, err := r.c.ResetGroup(ctx, group.Group, reset); return err })
				once.Unlock()
				if err != nil {
					return fmt.Errorf("restore group %q in %s/%d: %w", group.Group, o.Topic, o.Partition, err)
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// errNoLeader: a partition was given its records and has nobody to lead it.
var errNoLeader = errors.New("some partitions have no leader: the node that received the records is down or lost its data; restart it, " +
	"or start over with empty data directories")

// inSync waits until every replica on a live node has the records. Before that
// the cluster need not vouch for them.
func (r *restoring) inSync(ctx context.Context) error {
	for _, t := range r.m.Cluster.Topics {
		for waited := time.Duration(0); ; waited += pause {
			done, err := r.topicInSync(ctx, t.Name)
			if err != nil && (!errors.Is(err, errNoLeader) || waited > retryTimeout) {
				return fmt.Errorf("look at topic %q: %w", t.Name, err)
			}
			if done {
				break
			}
			if !retry.Sleep(ctx, pause) {
				return context.Cause(ctx)
			}
		}
	}
	return nil
}

// trims has logs start where they did, if that is amid a batch.
func (r *restoring) trims(ctx context.Context) error {
	logs := r.m.Logs
	for _, t := range r.m.Cluster.Topics {
		for _, l := range logs[:t.Partitions] {
			if l.Start == l.First {
				continue
			}
			err := again(ctx, func() error { return r.c.Trim(ctx, t.Name, l.Partition, l.Start) })
			if err != nil {
				return fmt.Errorf("restore %s/%d: %w", t.Name, l.Partition, err)
			}
		}
		logs = logs[t.Partitions:]
	}
	return nil
}

func (r *restoring) topicInSync(ctx context.Context, topic string) (done bool, err error) {
	var s client.Cluster
	var list []client.Partition
	err = again(ctx, func() (err error) {
		if s, err = r.c.Cluster(ctx); err == nil {
			list, err = r.c.Partitions(ctx, topic)
		}
		return err
	})
	if err != nil {
		return false, err
	}
	for _, p := range list {
		if p.Leader == 0 {
			return false, errNoLeader
		}
		for _, n := range s.Nodes {
			if n.Alive && slices.Contains(p.Replicas, n.ID) && !slices.Contains(p.ISR, n.ID) {
				return false, nil
			}
		}
	}
	return true, nil
}
