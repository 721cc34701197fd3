package backup

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/secret"
)

// maxUploadAge limits the part of a compacted log that passes through the controller.
const maxUploadAge = 30 * time.Second

// pointCluster is the controller's access to its cluster.
type pointCluster interface {
	cluster
	Upload(ctx context.Context, topicID string, partition int32, what restorepoint.Upload) (restorepoint.Uploaded, error)
	// GroupPartition returns where in offsetsTopic a group's offsets are.
	GroupPartition(group string, partitions int32) int32
	// Confirm fails if another node may have become the controller, or another cluster has taken over the store.
	Confirm(context.Context) error
}

// PointOptions are the arguments of TakePoint.
type PointOptions struct {
	Options
	Store        *objstore.Store // the cluster's directory
	Staging      string          // a local directory, which TakePoint replaces and removes
	Number       int64
	Retention    time.Duration
	Predecessors []string // as in restorepoint.Point
	Keys         func(backupID string) []secret.BackupKey
	// Earlier points, the oldest first, supply the partitions that are unavailable. Unless
	// AllowStale is set, only those that are stale in the last one may be.
	Earlier    []restorepoint.ID
	AllowStale bool
	// Owns is false for the earlier points of another cluster.
	Owns func(*restorepoint.Point) bool
	// KeepsGaps refers to the objects before a lost one too. Release 0.4.0 cannot restore such a point.
	KeepsGaps bool
	Nodes     []string // as in restorepoint.Point
	// RequiresChanges rejects a point that differs from the previous one mainly in having stale partitions.
	RequiresChanges bool
	// Pack, unless nil, has the leaders upload the latest records of their quiet partitions together.
	Pack func(context.Context)
	// Deleted, unless nil, lists the deleted topics that no point has yet, the oldest first.
	Deleted func() []DeletedTopic
	// KeyUses, unless nil, returns a topic's value for restorepoint.Point.KeyUses.
	KeyUses func(topicID string) uint8
}

// pointTaking is what a restore point adds to a backup.
type pointTaking struct {
	PointOptions
	cluster  pointCluster
	wasStale map[partitionName]time.Time // in the previous point
	result   restorepoint.Point
	deleted  map[string]*deletedTaking // by topic id

	cutAt  time.Time            // when the ends had been chosen
	starts map[*logTaking]int64 // of the logs that existed then
}

// TakePoint creates a restore point. Only the nodes of this module can call it.
func TakePoint(ctx context.Context, c pointCluster, o PointOptions) (*restorepoint.Point, error) {
	if err := os.RemoveAll(o.Staging); err != nil {
		return nil, err
	}
	defer os.RemoveAll(o.Staging)
	if err := prepareDir(o.Staging); err != nil {
		return nil, err
	}
	t := newTaking(c, o.Staging, o.Options)
	t.point = &pointTaking{PointOptions: o, cluster: c}
	if n := len(o.Earlier); n > 0 {
		previous, err := restorepoint.Read(ctx, o.Store, o.Earlier[n-1])
		if err != nil && !lost(err) {
			return nil, err
		}
		t.point.wasStale = staleTimes(previous)
	}
	if keys := o.Keys(t.m.ID); len(keys) > 0 {
		t.key = &keys[0]
	}
	if err := t.uploadDeleted(ctx); err != nil {
		return nil, err
	}
	if _, err := t.take(ctx); err != nil {
		return nil, err
	}
	return &t.point.result, nil
}

// noteCut does nothing if p is nil.
func (p *pointTaking) noteCut(t *taking) {
	if p == nil {
		return
	}
	p.cutAt, p.starts = t.o.Now().UTC(), map[*logTaking]int64{}
	for _, l := range t.logsOf(func(topic *topicTaking) bool { return !t.deleted[topic.ID] }) {
		p.starts[l] = l.log.Start
	}
}

// isAsOfCut reports whether the point may have the time of its cut. It may not if it reflects a later
// deletion, because someone would select it to undo that deletion.
func (p *pointTaking) isAsOfCut(t *taking) bool {
	if p == nil {
		return false
	}
	for l, start := range p.starts {
		if t.deleted[l.log.TopicID] || l.log.Start > start && !l.stale {
			return false
		}
	}
	return true
}

// inObjects reports whether the leader uploads the log, so that its file has only the rest.
func (l *logTaking) inObjects() bool { return l.t.point != nil && l.temp == "" }

func (l *logTaking) upload(ctx context.Context, what restorepoint.Upload) (err error) {
	l.uploaded, err = l.t.point.cluster.Upload(ctx, l.log.TopicID, l.log.Partition, what)
	l.uploadedAt = time.Now()
	return err
}

// uploadBacklog precedes the choice of the ends, which would otherwise be old when the point is complete.
func (l *logTaking) uploadBacklog(ctx context.Context) error {
	if !l.inObjects() {
		return nil
	}
	return l.upload(ctx, restorepoint.Upload{Kind: restorepoint.FullObjects})
}

// uploadPinned has the leader upload a log that is not compacted, after its end was chosen.
func (l *logTaking) uploadPinned(ctx context.Context) error {
	if l.log.End == 0 { // also a partition that was added after the ends were chosen
		return nil
	}
	err := l.upload(ctx, restorepoint.Upload{Kind: restorepoint.UpToBoundary, Boundary: l.log.End})
	if err == nil && l.uploaded.LeaderEpoch != l.log.LeaderEpoch { // after an unclean election, the log has other records
		err = restorepoint.LeaderChanged()
	}
	if l.uploaded.Start <= l.log.Start { // the gap has been trimmed
		l.uploaded.Lost = ""
	}
	if l.uploaded.Lost == "" || !l.t.point.KeepsGaps {
		l.log.Start = min(max(l.log.Start, l.uploaded.Start), l.log.End)
	}
	l.boundary = min(l.log.End, l.uploaded.Head.Next)
	l.next = max(l.boundary, l.log.Start)
	return err
}

// uploadCompacted precedes the log's point, so every record that the objects lack has its successor below the end.
func (l *logTaking) uploadCompacted(ctx context.Context) error {
	err := errors.Join(l.discard(), l.upload(ctx, restorepoint.Upload{Kind: restorepoint.Compacted}))
	l.boundary, l.log.Records, l.log.Bytes = l.uploaded.Head.Next, 0, 0
	l.log.Start, l.next, l.begun = l.uploaded.Start, l.boundary, true
	return err
}

// pinCompacted is takeCompacted for a log in objects. Only the leader knows whether a missing
// offset was a tombstone, so it uploads such a range itself.
func (l *logTaking) pinCompacted(ctx context.Context) error {
	if !l.begun || time.Since(l.uploadedAt) > maxUploadAge { // it was created or has grown while others were uploaded
		if err := l.uploadCompacted(ctx); err != nil {
			return err
		}
	}
	for range endings {
		if err := l.point(ctx); err != nil {
			return err
		}
		if l.log.LeaderEpoch == l.uploaded.LeaderEpoch { // otherwise the objects may have discarded records
			if err := l.readWatched(ctx); err != nil || !l.holes {
				return err
			}
		}
		if err := l.uploadCompacted(ctx); err != nil {
			return err
		}
	}
	return restorepoint.PartitionError{Err: errCompaction}
}

// objects returns the part of the log that its leader has uploaded.
func (l *logTaking) objects() restorepoint.Log {
	log := restorepoint.Log{Ref: logobject.Ref{Start: l.log.Start}, Boundary: l.log.Start}
	if l.boundary > log.Start {
		log.Head, log.Boundary, log.TieredEnd, log.Identity = l.uploaded.Head, l.boundary, l.uploaded.TieredEnd, l.uploaded.Identity
		if !l.compacted && log.Identity != nil { // its other chains have the same records
			log.Identity = &logobject.Identity{Epochs: log.Epochs}
		}
		if l.uploaded.Start > log.Start {
			log.CompleteFrom = l.uploaded.Start
		}
	}
	return log
}

// publishPoint uploads the staged files as one object, and then the point that refers to it.
func (t *taking) publishPoint(ctx context.Context) error {
	p := &t.point.result
	p.ID = restorepoint.ID{Number: t.point.Number, Time: t.m.Ended}
	p.ClusterID, p.Transactional = t.m.Cluster.ClusterID, t.byName[transactionsTopic] != nil
	p.RetentionMs, p.Nodes = t.point.Retention.Milliseconds(), t.point.Nodes
	p.Predecessors, p.Logs = t.point.Predecessors, map[string]restorepoint.Log{}
	for _, topic := range t.topics {
		if topic.internal || t.deleted[topic.ID] {
			continue
		}
		p.Topics = append(p.Topics, topic.Name)
		if t.point.KeyUses != nil {
			p.SetKeyUses(topic.ID, t.point.KeyUses(topic.ID))
		}
		for _, l := range topic.logs {
			p.Logs[l.log.objectDir()] = l.objects()
			if l.uploaded.InPacks {
				p.NeedsPacks()
			}
			if l.uploaded.Lost == "" || l.stale {
				continue
			}
			stale := restorepoint.Stale{Topic: l.topic, Partition: l.log.Partition, AsOf: p.Time, HasGaps: t.point.KeepsGaps, Reason: l.uploaded.Lost}
			if !stale.HasGaps {
				stale.FirstOffset = l.log.Start
			}
			p.Stale = append(p.Stale, stale)
		}
	}
	if err := t.addDeleted(); err != nil {
		return err
	}
	if err := t.checkChanged(ctx); err != nil {
		return err
	}
	if err := t.uploadPointData(ctx); err != nil {
		return err
	}
	if err := t.point.cluster.Confirm(ctx); err != nil {
		return err
	}
	return restorepoint.Write(ctx, t.point.Store, p)
}

func (t *taking) uploadPointData(ctx context.Context) error {
	p, store := &t.point.result, t.point.Store
	object := store.Create(ctx, p.DataKey())
	defer object.Abort()
	out := &countingWriter{w: object}
	zipped, _ := gzip.NewWriterLevel(out, gzip.BestSpeed) // the level is valid
	p.Files = make(map[string]restorepoint.File, len(t.sums))
	for _, name := range slices.Sorted(maps.Keys(t.sums)) {
		f, err := os.Open(filepath.Join(t.dir, filepath.FromSlash(name)))
		if err != nil {
			return err
		}
		position := out.n
		zipped.Reset(out)
		if _, err = io.Copy(zipped, f); err == nil {
			err = zipped.Close()
		}
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
		p.Files[name] = restorepoint.File{Position: position, Size: out.n - position, SHA256: t.sums[name]}
	}
	if err := object.Commit(); err != nil {
		return err
	}
	listed, err := store.List(ctx, p.DataKey(), "", 1)
	if err == nil && !slices.Contains(listed, objstore.Object{Key: p.DataKey(), Size: out.n}) {
		err = fmt.Errorf("%s %w", store, errNotListed)
	}
	return err
}

type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	c.n += int64(len(b))
	return c.w.Write(b)
}
