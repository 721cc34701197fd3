package backup

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/storage/record"
)

// topicChunk is small, because the writes of clients wait for the same syncs.
const topicChunk = 1 << 20

// PointTopic is one topic of a restore point.
type PointTopic struct {
	Topic   client.TopicBackup // with LeaderEpochs
	Logs    []Log
	Groups  []Group              // with only their offsets in this topic
	Entries []client.EntryBackup // of the whole cluster

	src      *reader
	verified bool
}

// OpenTopic reads a point's manifest. replication is as in Options. Only the nodes of this module can call it.
func OpenTopic(ctx context.Context, store *objstore.Store, p *restorepoint.Point, name string, replication int16) (*PointTopic, error) {
	b, err := readPoint(newPointSource(ctx, store, p))
	if err != nil {
		return nil, err
	}
	t, err := b.onlyTopic(name, replication)
	if err != nil {
		return nil, badManifest("it lacks topic %q", name)
	}
	return t, nil
}

// onlyTopic removes the other topics from b.
func (b *reader) onlyTopic(name string, replication int16) (*PointTopic, error) {
	m := b.m.withoutInternal()
	if !slices.ContainsFunc(m.Cluster.Topics, func(t client.TopicBackup) bool { return t.Name == name }) {
		return nil, m.unknownTopic(name)
	}
	m.keepTopics(func(topic string) bool { return topic == name })
	b.m, b.partial = m, true
	topic := (&restoring{o: Options{Replication: replication}}).topic(m.Cluster.Topics[0], m.Logs)
	return &PointTopic{Topic: topic, Logs: m.Logs, Groups: m.Groups, Entries: m.Cluster.Entries, src: b}, nil
}

// Verify reads the topic once, after which Copy omits the gaps instead of failing. id changes with them.
func (t *PointTopic) Verify(ctx context.Context, o Options) (gaps []Gap, id string, _ error) {
	if !t.verified {
		if err := t.src.verify(ctx, o); err != nil {
			return nil, "", err
		}
		t.verified = true
	}
	return t.src.gaps, t.src.restoreID(), nil
}

// Upload describes the topic to the node that creates it.
func (t *PointTopic) Upload() storestatus.TopicUpload {
	u := storestatus.TopicUpload{
		PointTime: t.src.m.Ended, Source: t.Topic.Name, SourceID: t.Topic.ID, Replication: t.Topic.Replication,
		Configs: t.Topic.Configs, Born: t.Topic.Born, LeaderEpochs: t.Topic.LeaderEpochs,
	}
	for _, e := range t.Entries {
		if (e.Space == spaces.Layouts || e.Space == spaces.Origins) && strings.Contains(e.Key, strings.ReplaceAll(t.Topic.ID, "-", "")) {
			u.Entries = append(u.Entries, storestatus.Entry(e))
		}
	}
	for _, l := range t.Logs {
		u.TotalOffsets += l.End - l.Start
	}
	return u
}

// Notes says what a deleted topic lacks. v is the version that t was opened from.
func (t *PointTopic) Notes(v restorepoint.TopicVersion) []string {
	if v.Deleted.TopicID == "" {
		return nil
	}
	return t.src.m.Skipped
}

// Offsets returns those of Groups.
func (t *PointTopic) Offsets() (list []storestatus.GroupOffset) {
	for _, g := range t.Groups {
		for _, o := range g.Offsets {
			list = append(list, storestatus.GroupOffset{Group: g.Group, Partition: o.Partition, Offset: o.Offset, Metadata: o.Metadata})
		}
	}
	return list
}

// Copy writes a partition to a log, or continues an earlier attempt, and returns the offsets of its batches. It aborts
// open transactions, and detaches the batches from their producers. The log is complete only after every checksum has
// matched. After ErrCorrupt, it may have wrong batches.
func (t *PointTopic) Copy(ctx context.Context, partition int32, to logTarget) (first, end int64, err error) {
	log := t.Logs[partition]
	l := &logRestoring{
		src: t.src, log: &log, target: to, abortedAt: t.src.m.Ended, hasBatches: log.Bytes > 0,
		chunkBytes: topicChunk, detached: true, progress: func(_, _ int64) {},
	}
	if t.verified {
		err = l.begin(ctx)
	} else {
		err = l.beginUnverified(ctx, t.src.point)
	}
	if err != nil {
		return 0, 0, err
	}
	end, err = l.fill(ctx)
	return log.First, end, err
}

// beginUnverified is begin for a log that is downloaded only once.
func (l *logRestoring) beginUnverified(ctx context.Context, of *pointSource) (err error) {
	src := &pointSource{ctx: ctx, store: of.store, point: of.point, view: of.view, dirs: map[string]string{}}
	if err := src.include(l.log); err != nil {
		return err
	}
	l.src, l.hasBatches, l.log.First = src, l.hasBatches || len(src.dirs) > 0, l.log.Start
	if l.log.Start > 0 && l.hasBatches {
		if l.log.First, err = firstOffset(src, l.log); err != nil {
			return err
		}
	}
	err = l.begin(ctx)
	if l.log.StateBytes > 0 || len(src.point.Deleted) == 0 { // a deleted topic may lack the state with its open transactions
		src.from = l.next
	}
	return err
}

// firstOffset returns where the batch with the log's start begins.
func firstOffset(src source, l *Log) (first int64, err error) {
	first, found := l.Start, errors.New("found")
	err = eachBatch(src, l.file(), io.Discard, func(_ []byte, h record.Header) error {
		first = max(min(first, h.BaseOffset), 0)
		return found
	})
	if err == found {
		err = nil
	}
	return first, err
}
