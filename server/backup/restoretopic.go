package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// TopicOptions are the arguments of RestoreTopic.
type TopicOptions struct {
	Options
	Source, Name string // of the topic in the backup, and of the new one
	Groups       bool   // restore the offsets of groups too
}

// TopicRestore is the result of RestoreTopic.
type TopicRestore = storestatus.TopicRestore

// RestoreTopic verifies one topic of the full backup or the restore points at a location, and uploads it to a running
// cluster. The same call resumes an interrupted upload.
func RestoreTopic(ctx context.Context, c *client.Client, location string, o TopicOptions) (none TopicRestore, _ error) {
	u := &topicUpload{c: c, o: o}
	if err := u.checkTarget(ctx); err != nil {
		return none, err
	}
	b, err := openBackup(ctx, location, &o.Options, func(store *objstore.Store) (*pointSource, error) { return u.selectPoint(ctx, store) })
	if err != nil {
		return none, err
	}
	defer b.close()
	b.keepDownloads(location, &o.Options)
	request, err := u.verify(ctx, b)
	if err != nil {
		return none, fmt.Errorf("%s: %w", b, err)
	}
	if err := u.call(ctx, http.MethodPut, request); err != nil {
		return none, err
	}
	if err := u.send(ctx); gone(err) {
		return none, errors.New("the restore was canceled, because the topic was deleted")
	} else if err != nil {
		return none, fmt.Errorf("%w; repeat the command to resume, or cancel with: chronik topic delete %s", err, o.Name)
	}
	o.warn(b.spool.warning())
	u.restore.Gaps = b.gaps
	return u.restore, nil
}

type topicUpload struct {
	c        *client.Client
	o        TopicOptions
	targetID string
	points   restorepoint.Cluster // zero for a full backup, as is version
	version  restorepoint.TopicVersion
	topic    *PointTopic
	restore  TopicRestore
	meter    *meter
}

// checkTarget fails before the backup is downloaded.
func (u *topicUpload) checkTarget(ctx context.Context) error {
	return again(ctx, func() error {
		cluster, err := u.c.Cluster(ctx)
		if err != nil {
			return err
		} else if cluster.MaxFormatVersion < int(format.PartialRestores) {
			return errors.New("the node's release cannot restore a topic from another location: upgrade every node first")
		}
		u.targetID = cluster.ClusterID
		var r TopicRestore
		switch err := u.c.Call(ctx, http.MethodGet, client.Path("topics", u.o.Name, "restore"), nil, &r); {
		case gone(err) || err == nil && r.State == storestatus.Running:
			u.o.At = cmp.Or(u.o.At, r.PointTime) // the other cluster may have newer points by now
			return nil
		case err == nil || code(err) == "not_restoring":
			return fmt.Errorf("topic %q exists: choose another name (--as), or delete it first", u.o.Name)
		default:
			return err
		}
	})
}

func (u *topicUpload) selectPoint(ctx context.Context, store *objstore.Store) (_ *pointSource, err error) {
	u.points, err = selectLineage(ctx, store, u.o.Cluster, u.c)
	if errors.Is(err, errOwnPoints) { // they may be in a copy of its store
		u.o.warn("these are the cluster's own points; without --from, it first uploads the last records of a deleted topic")
		u.points, err = selectLineage(ctx, store, u.o.Cluster, nil)
	}
	if err != nil {
		return nil, err
	}
	u.version, err = u.points.FindTopic(ctx, u.o.Source, u.o.At)
	p := u.version.Point
	switch {
	case errors.Is(err, restorepoint.ErrUnreadable):
		return nil, fmt.Errorf("%w; select an earlier one with --at", err)
	case err != nil:
		return nil, err
	case p == nil:
		return nil, fmt.Errorf("no matching restore point in %s has topic %q: see chronik storage points URL --topic NAME", u.points.Store, u.o.Source)
	}
	if err := p.CheckStale(); err != nil && !u.o.AllowStale {
		return nil, err
	}
	if u.o.Selected != nil {
		u.o.Selected(p.ClusterID, u.version.Time())
	}
	for _, s := range p.Outdated() {
		if s.Topic == u.o.Source || u.o.Groups && s.Topic == offsetsTopic {
			u.o.warn(s.String())
		}
	}
	return newPointSource(ctx, u.points.Store, p), nil
}

func (u *topicUpload) verify(ctx context.Context, b *reader) (request storestatus.TopicUpload, err error) {
	if u.topic, err = b.onlyTopic(u.o.Source, u.o.Replication); err != nil {
		return request, err
	}
	for _, text := range u.topic.Notes(u.version) {
		u.o.warn(text)
	}
	if b.point != nil {
		u.o.warn(u.points.Alternative(ctx, u.o.Source, u.o.At, u.version, u.topic.Topic.CreatedAt))
		v, newest := u.version, u.points.Points[len(u.points.Points)-1]
		if v.Deleted.TopicID == "" && v.Point.Number < newest.Number && v.Final(u.topic.Topic.ID) {
			u.o.warn(v.Incomplete())
		}
	}
	if b.m.Cluster.ClusterID != u.targetID && b.m.Schemas() > 0 {
		u.o.warn("the other cluster's schemas are not restored, and a schema id in a record may have another meaning here")
	}
	if b.m.Cluster.ClusterID != u.targetID && len(b.m.Cluster.Configs) > 0 {
		u.o.warn(fmt.Sprintf("the other cluster's defaults %q do not apply here: check the topic's configs", slices.Sorted(maps.Keys(b.m.Cluster.Configs))))
	}
	gaps, id, err := u.topic.Verify(ctx, Options{Parallel: u.o.Parallel, Progress: u.o.VerifyProgress})
	if err != nil {
		return request, err
	}
	request = u.topic.Upload()
	request.BackupID, request.Groups = id, u.o.Groups
	request.GapCount, request.Gaps = len(gaps), gaps[:min(len(gaps), storestatus.MaxGaps)]
	return request, b.checkGaps(&u.o.Options, topicRemedy)
}

func (u *topicUpload) path() string { return client.Path("topics", u.o.Name, "restore", "upload") }

func (u *topicUpload) call(ctx context.Context, method string, body any) error {
	return again(ctx, func() error { return u.c.Call(ctx, method, u.path(), body, &u.restore) })
}

// send checks all partitions again after a failure, because another replica may have become live. It gives up after
// retryTimeout without progress.
func (u *topicUpload) send(ctx context.Context) error {
	u.meter = newMeter(&u.o.Options, len(u.topic.Logs))
	result := storestatus.UploadResult{TopicID: u.restore.TopicID, Partitions: make([]storestatus.UploadedPartition, len(u.topic.Logs))}
	if u.o.Groups {
		result.Offsets = u.topic.Offsets()
	}
	for progressed := time.Now(); ; {
		sent := u.meter.bytes.Load()
		err := u.sendPartitions(ctx, result.Partitions)
		if err == nil {
			err = u.c.Call(ctx, http.MethodPost, u.path(), result, &u.restore)
		}
		if code(err) == "not_restoring" { // the response to an earlier attempt was lost
			return u.call(ctx, http.MethodPost, result)
		}
		if u.meter.bytes.Load() > sent {
			progressed = time.Now()
		}
		p, ok := errors.AsType[*client.Problem](err)
		if !ok || !p.Retryable || time.Since(progressed) > retryTimeout || !retry.Sleep(ctx, max(pause, p.RetryAfter)) {
			return err
		}
	}
}

func (u *topicUpload) sendPartitions(ctx context.Context, sent []storestatus.UploadedPartition) error {
	u.meter.done.Store(0)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(u.o.Parallel)
	for _, l := range u.topic.Logs {
		g.Go(func() error {
			defer u.meter.add(1, 0, 0)
			if l.End == 0 || ctx.Err() != nil {
				return context.Cause(ctx)
			}
			to, result := partitionUpload{u, l.Partition}, &sent[l.Partition]
			if result.End > 0 {
				if end, err := to.Begin(ctx, 0, nil); err != nil || end == result.End {
					return err
				}
			}
			first, end, err := u.topic.Copy(ctx, l.Partition, to)
			if err != nil {
				return fmt.Errorf("restore %s/%d: %w", u.o.Name, l.Partition, err)
			}
			*result = storestatus.UploadedPartition{First: first, Start: l.Start, End: end}
			return nil
		})
	}
	return g.Wait()
}

// partitionUpload is a logTarget.
type partitionUpload struct {
	*topicUpload
	partition int32
}

func (p partitionUpload) Begin(ctx context.Context, first int64, state []byte) (int64, error) {
	return p.c.BeginPartitionUpload(ctx, p.o.Name, p.restore.TopicID, p.partition, first, state)
}

func (p partitionUpload) Append(ctx context.Context, batches []byte) (int64, error) {
	end, err := p.c.UploadBatches(ctx, p.o.Name, p.restore.TopicID, p.partition, batches)
	if err == nil {
		p.meter.add(0, 0, int64(len(batches)))
	}
	return end, err
}
