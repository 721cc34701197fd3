package backup

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storeurl"
	"github.com/chroniklog/chronik/server/secret"
)

// cluster is what a backup reads: a *client.Client, or a controller's own broker.
type cluster interface {
	Backup(context.Context) (client.ClusterBackup, error)
	Topic(ctx context.Context, name string) (client.Topic, error)
	LeaderEpoch(ctx context.Context, topic string, partition int32) (int32, error)
	Offsets(ctx context.Context, topic string, partition int32) (start, end int64, err error)
	BackupPoint(ctx context.Context, topic string, partition int32) (client.BackupPoint, error)
	Fetch(context.Context, client.FetchRequest) (client.Fetched, error)
}

// taking is a backup that is being taken.
type taking struct {
	c     cluster
	dir   string
	o     Options
	m     *Manifest
	meter *meter

	point     *pointTaking      // nil unless it is a restore point
	uploader  *uploader         // nil unless the backup goes to an object store; dir is then its staging directory
	key       *secret.BackupKey // for the secrets in entries; nil until one is needed
	plaintext bool              // a key is needed, but the cluster has no secret file

	topics []*topicTaking          // all that were seen, in that order
	byName map[string]*topicTaking // the newest of each name

	staleGroups []Group // from an earlier restore point

	mu      sync.Mutex
	sums    map[string]string
	deleted map[string]bool // topic ids
	copies  bool            // of a cluster that is no more; see TakeCopies
}

// topicTaking is one topic.
type topicTaking struct {
	client.TopicBackup
	internal bool // it is read, but not stored as it is
	logs     []*logTaking
}

// Take backs up a cluster into dir, which is a directory or the URL of an object store.
// It must be new or empty.
func Take(ctx context.Context, c *client.Client, dir string, o Options) (_ *Manifest, err error) {
	t, err := begin(ctx, c, dir, o)
	if err != nil {
		return nil, err
	}
	defer t.close(ctx, &err)
	return t.take(ctx)
}

func (t *taking) take(ctx context.Context) (*Manifest, error) {
	if err := t.findCut(ctx); err != nil {
		return nil, err
	}
	t.point.noteCut(t)
	err := t.each(ctx, t.logsOf(allTopics), func(ctx context.Context, l *logTaking) error {
		return l.take(ctx)
	})
	if err == nil {
		err = t.findDeleted(ctx)
	}
	if err == nil {
		err = t.repeatStale(ctx)
	}
	if err == nil && t.point != nil {
		err = t.commitInDeleted()
	}
	if err != nil {
		return nil, err
	}
	groups, err := t.groups(nil)
	if err != nil {
		return nil, err
	}
	return t.complete(ctx, append(groups, t.staleGroups...), nil)
}

// complete fills the manifest in and writes it.
func (t *taking) complete(ctx context.Context, groups []Group, aborted map[decision]bool) (*Manifest, error) {
	t.m.Cluster.Topics = nil
	for _, topic := range t.topics {
		t.keepLosses(topic)
		switch {
		case topic.internal:
		case t.deleted[topic.ID]:
			t.m.Skipped = append(t.m.Skipped, fmt.Sprintf("topic %q was deleted during the backup", topic.Name))
		default:
			t.m.Cluster.Topics = append(t.m.Cluster.Topics, topic.TopicBackup)
			for _, l := range topic.logs {
				t.m.Logs = append(t.m.Logs, *l.log)
			}
		}
	}
	t.keep(groups, t.current())
	if err := t.encryptSecrets(ctx); err != nil {
		return nil, err
	}
	if err := t.keepQueueState(ctx); err != nil {
		return nil, err
	}
	if err := t.keepIDs(ctx, aborted); err != nil {
		return nil, err
	}
	if err := t.cleanUp(); err != nil {
		return nil, err
	}
	if t.m.Ended = t.o.Now().UTC(); t.point.isAsOfCut(t) {
		t.m.Ended = t.point.cutAt
	}
	return t.m.withoutInternal(), t.write(ctx)
}

func newTaking(c cluster, dir string, o Options) *taking {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails (crypto/rand since Go 1.24)
	t := &taking{
		c: c, dir: dir, o: o, sums: map[string]string{}, deleted: map[string]bool{}, byName: map[string]*topicTaking{},
		m: &Manifest{
			Format: Format, Version: Version, ID: hex.EncodeToString(id[:]), WrittenBy: o.Release,
			Began: o.Now().UTC(), Groups: []Group{}, Logs: []Log{},
		},
	}
	t.meter = newMeter(&t.o, 0)
	return t
}

// begin creates an empty full backup.
func begin(ctx context.Context, c *client.Client, dir string, o Options) (_ *taking, err error) {
	t := newTaking(c, dir, o)
	if storeurl.IsURL(dir) {
		if t.uploader, err = openUploader(ctx, dir, t.m.ID); err != nil {
			return nil, err
		}
		t.dir, t.uploader.node = t.uploader.staging, c
	}
	if err := prepareDir(t.dir); err != nil {
		t.close(ctx, &err)
		return nil, err
	}
	return t, nil
}

// close cleans up after a backup to an object store, and adds advice to its error.
func (t *taking) close(ctx context.Context, err *error) {
	if t.uploader == nil {
		return
	}
	if e, ok := errors.AsType[*fs.PathError](*err); ok && strings.HasPrefix(e.Path, t.dir) {
		*err = fmt.Errorf("%w; TMPDIR selects the directory for temporary files", *err)
	}
	if left := t.uploader.close(ctx); left != nil {
		*err = errors.Join(*err, left)
	}
}

// refresh reads the metadata again and adds new topics and partitions.
func (t *taking) refresh(ctx context.Context) error {
	var now client.ClusterBackup
	if err := again(ctx, func() (err error) { now, err = t.c.Backup(ctx); return err }); err != nil {
		return err
	}
	internal, err := internalTopics(ctx, t.c, &now)
	if err == nil {
		t.merge(now, internal)
	}
	return err
}

// internalNames returns the internal topics that a backup of this metadata reads.
func internalNames(of *client.ClusterBackup) []string {
	if countDefinitions(of, spaces.Queues) == 0 {
		return []string{transactionsTopic, offsetsTopic}
	}
	return []string{transactionsTopic, offsetsTopic, queueStateTopic}
}

// internalTopics describes the topics of internalNames that exist.
func internalTopics(ctx context.Context, c cluster, of *client.ClusterBackup) (list []client.TopicBackup, err error) {
	for _, name := range internalNames(of) {
		var t client.Topic
		switch err := again(ctx, func() (err error) { t, err = c.Topic(ctx, name); return err }); {
		case gone(err):
		case err != nil:
			return nil, fmt.Errorf("describe topic %q: %w", name, err)
		default:
			list = append(list, client.TopicBackup{
				ID: t.ID, Name: name, Partitions: t.Partitions, Configs: t.Configs, CreatedAt: t.CreatedAt,
			})
		}
	}
	return list, nil
}

// merge takes newer metadata. A new partition has its point at offset 0 until it is pinned.
func (t *taking) merge(now client.ClusterBackup, internal []client.TopicBackup) {
	t.m.Cluster = now
	for i, b := range slices.Concat(now.Topics, internal) {
		isInternal := i >= len(now.Topics)
		if isInternal && !slices.Contains(internalNames(&now), b.Name) {
			continue
		}
		topic := t.byName[b.Name]
		if topic == nil || topic.ID != b.ID {
			if topic != nil {
				t.deleted[topic.ID] = true
			}
			topic = &topicTaking{internal: isInternal}
			t.topics, t.byName[b.Name] = append(t.topics, topic), topic
		}
		topic.TopicBackup = b
		for p := int32(len(topic.logs)); p < b.Partitions; p++ {
			topic.logs = append(topic.logs, t.newLog(topic, p))
		}
		for _, l := range topic.logs {
			if !l.inObjects() || !l.begun { // findDeleted notices a later change
				l.compacted = l.compacted || isInternal || compacted(b.Configs)
			}
		}
	}
}

func (t *taking) newLog(topic *topicTaking, p int32) *logTaking {
	l := &logTaking{t: t, topic: topic.Name, log: &Log{TopicID: topic.ID, Partition: p}, pinned: true, producers: producers{}}
	if topic.internal {
		l.temp, l.quiet = l.log.name("tmp"), true
	} else {
		t.meter.partitions++
	}
	if topic.Name == transactionsTopic {
		l.unfinished = unfinished{}
		l.observe = l.unfinished.apply
	}
	return l
}

func allTopics(*topicTaking) bool { return true }

// logsOf returns the partitions of some topics.
func (t *taking) logsOf(selected func(*topicTaking) bool) (list []*logTaking) {
	for _, topic := range t.topics {
		if selected(topic) {
			list = append(list, topic.logs...)
		}
	}
	return list
}

// log returns nil if there is no such partition.
func (t *taking) log(topic string, p int32) *logTaking {
	if of := t.byName[topic]; of != nil && p >= 0 && int(p) < len(of.logs) {
		return of.logs[p]
	}
	return nil
}

// current are the topics at the cut.
func (t *taking) current() (list []client.TopicBackup) {
	for _, topic := range t.byName {
		list = append(list, topic.TopicBackup)
	}
	return list
}

// each works on partitions, several at once; one whose topic was deleted is
// passed over from then on.
func (t *taking) each(ctx context.Context, list []*logTaking, work func(context.Context, *logTaking) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(t.o.Parallel)
	for _, l := range list {
		g.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if t.isDeleted(l.log.TopicID) || l.unavailable != nil {
				return nil
			}
			err := errors.Join(work(ctx, l), l.out.suspend())
			if gone(err) && l.temp == "" { // internal topics are never deleted
				t.mu.Lock()
				t.deleted[l.log.TopicID] = true
				t.mu.Unlock()
				return nil
			}
			if ctx.Err() == nil && t.point.tolerates(l, err) {
				l.unavailable = err
			} else if err != nil {
				return fmt.Errorf("back up %s/%d: %w", l.topic, l.log.Partition, err)
			}
			return nil
		})
	}
	return g.Wait()
}

func (t *taking) isDeleted(topicID string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.deleted[topicID]
}

// summed notes the sum of a file; an empty one removes it.
func (t *taking) summed(name, sum string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sums[name] = sum; sum == "" {
		delete(t.sums, name)
	}
}

func compacted(configs map[string]string) bool {
	return strings.Contains(configs["cleanup.policy"], "compact")
}

// findDeleted finds the topics that were deleted meanwhile, those among them that
// were created anew under the same name.
func (t *taking) findDeleted(ctx context.Context) error {
	for _, topic := range t.topics {
		var now client.Topic
		err := again(ctx, func() (err error) { now, err = t.c.Topic(ctx, topic.Name); return err })
		switch {
		case gone(err) || err == nil && now.ID != topic.ID:
			t.deleted[topic.ID] = true
		case err != nil:
			return fmt.Errorf("look at topic %q: %w", topic.Name, err)
		case t.point != nil && compacted(now.Configs) && !topic.logs[0].compacted:
			return restorepoint.PartitionError{Err: fmt.Errorf("topic %q became compacted during the backup", topic.Name)}
		}
	}
	return nil
}

// cleanUp removes temporary files and those of deleted topics.
func (t *taking) cleanUp() (err error) {
	for _, topic := range t.topics {
		for _, l := range topic.logs {
			if l.tail != nil {
				err = errors.Join(err, l.tail.discard())
			}
			if topic.internal || t.deleted[topic.ID] {
				t.summed(l.file(), "")
				t.summed(l.log.stateFile(), "")
				err = errors.Join(err, l.discard(), removeFile(t.dir, l.log.stateFile()))
			}
		}
	}
	return err
}

// keep takes over the committed offsets of the partitions that are in the
// backup. before are the topics as they were when the offsets were read: those
// of a topic that was made anew since are not the new one's.
func (t *taking) keep(groups []Group, before []client.TopicBackup) {
	was := make(map[string]string, len(before))
	for i := range before {
		was[before[i].Name] = before[i].ID
	}
	ends := map[client.TopicPartition]int64{}
	logs := t.m.Logs
	for _, topic := range t.m.Cluster.Topics {
		for p, l := range logs[:topic.Partitions] {
			if id := was[topic.Name]; id != "" && id != topic.ID {
				continue
			}
			ends[client.TopicPartition{Topic: topic.Name, Partition: int32(p)}] = l.End
		}
		logs = logs[topic.Partitions:]
	}
	for _, g := range groups {
		for i := range g.Offsets {
			// What a group has read beyond a copy or a stale partition is lost: it resumes at the end.
			o := &g.Offsets[i]
			l := t.log(o.Topic, o.Partition)
			if end, ok := ends[o.TopicPartition]; ok && (t.copies || l != nil && l.stale) {
				o.Offset = min(o.Offset, end)
			}
		}
		g.Offsets = slices.DeleteFunc(g.Offsets, func(o client.GroupOffset) bool {
			end, ok := ends[o.TopicPartition]
			if !ok || o.Offset > end {
				t.m.Skipped = append(t.m.Skipped, fmt.Sprintf("group %q committed %d in %s/%d, which is not in the backup",
					g.Group, o.Offset, o.Topic, o.Partition))
			}
			return !ok || o.Offset > end
		})
		if len(g.Offsets) > 0 {
			t.m.Groups = append(t.m.Groups, g)
		}
	}
}

// createFile returns a file that is synced unless it is only staged for an upload.
func (t *taking) createFile(name string) (*sumWriter, error) {
	w, err := createFile(t.dir, name)
	if err == nil {
		w.staged = t.uploader != nil || t.point != nil
	}
	return w, err
}

func (t *taking) writeFile(name string, content []byte) error {
	w, err := t.createFile(name)
	if err != nil {
		return err
	}
	sum, err := w.writeAll(content)
	t.summed(name, sum)
	return err
}

// write writes the manifest, then the sums.
func (t *taking) write(ctx context.Context) error {
	text, err := json.MarshalIndent(t.m, "", "\t")
	if err != nil {
		return fmt.Errorf("encode the manifest: %w", err)
	}
	if len(text) >= maxManifest {
		return fmt.Errorf("%w: %s would have %d bytes, the limit is %d", ErrTooLarge, manifestFile, len(text), maxManifest)
	}
	if err := countElements(text, maxElements); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrTooLarge, manifestFile, err)
	}
	if err := t.writeFile(manifestFile, append(text, '\n')); err != nil {
		return err
	}
	if t.point != nil {
		return t.publishPoint(ctx)
	}
	if t.uploader != nil {
		return t.uploader.publish(ctx, t.m, t.sums, &t.o)
	}
	return writeSums(t.dir, t.sums)
}
