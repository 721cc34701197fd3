package backup

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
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

	store *objstore.Store
	point *restorepoint.Point
}

// OpenTopic reads a point's manifest. replication is as in Options. Only the nodes of this module can call it.
func OpenTopic(ctx context.Context, store *objstore.Store, p *restorepoint.Point, name string, replication int16) (*PointTopic, error) {
	m, err := readPointManifest(&pointSource{ctx: ctx, store: store, point: p})
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(m.Cluster.Topics, func(t client.TopicBackup) bool { return t.Name == name })
	if i < 0 {
		return nil, badManifest("it lacks topic %q", name)
	}
	t := &PointTopic{Entries: m.Cluster.Entries, store: store, point: p}
	t.Logs = slices.DeleteFunc(m.Logs, func(l Log) bool { return l.TopicID != m.Cluster.Topics[i].ID })
	t.Topic = (&restoring{o: Options{Replication: replication}}).topic(m.Cluster.Topics[i], t.Logs)
	for _, g := range m.Groups {
		if g.Offsets = slices.DeleteFunc(g.Offsets, func(o client.GroupOffset) bool { return o.Topic != name }); len(g.Offsets) > 0 {
			t.Groups = append(t.Groups, g)
		}
	}
	return t, nil
}

// Copy writes a partition to a log, or continues an earlier attempt, and returns the offsets of its batches. It aborts
// open transactions, and detaches the batches from their producers. The log is complete only after every checksum has
// matched. After ErrCorrupt, it may have wrong batches.
func (t *PointTopic) Copy(ctx context.Context, partition int32, to logTarget) (first, end int64, err error) {
	log := t.Logs[partition]
	src := &pointSource{ctx: ctx, store: t.store, point: t.point, dirs: map[string]string{}}
	if err := src.include(&log); err != nil {
		return 0, 0, err
	}
	l := &logRestoring{
		src: src, log: &log, target: to, abortedAt: t.point.Time, hasBatches: log.Bytes > 0 || len(src.dirs) > 0,
		chunkBytes: topicChunk, detached: true, progress: func(_, _ int64) {},
	}
	if log.First = log.Start; log.Start > 0 && l.hasBatches {
		if log.First, err = firstOffset(src, &log); err != nil {
			return 0, 0, err
		}
	}
	if err := l.begin(ctx); err != nil {
		return 0, 0, err
	}
	src.from = l.next
	end, err = l.fill(ctx)
	return log.First, end, err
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
