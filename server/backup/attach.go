package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

const (
	remoteStorageConfig = "remote.storage.enable"
	// parallelListings is independent of Options.Parallel, because a listing needs little memory.
	parallelListings = 32
)

// attachment is the plan of a restore with Options.Attach.
type attachment struct {
	src     *pointSource
	target  string // the id of the new cluster
	request client.Attach
	// remote has the parts of the logs that stay in the store, by object directory.
	remote map[string]remotelog.Range
}

// planAttach moves the start of each tiered log to the end of the objects that stay in the store, so
// that the other steps verify and copy only the rest.
func (r *restoring) planAttach(ctx context.Context, src *pointSource, m *Manifest) error {
	directory := path.Base(src.store.String())
	if !uuid.MatchString(directory) {
		return errors.New("--attach needs the URL of the nodes' --object-store, below which each directory is named by a cluster id")
	}
	var target client.Cluster
	if err := again(ctx, func() (err error) { target, err = r.c.Cluster(ctx); return err }); err != nil {
		return err
	}
	tiered, gap := map[string]bool{}, epochGap(target.ClusterID)
	for _, t := range m.Cluster.Topics {
		tiered[t.ID] = t.Configs[remoteStorageConfig] == "true"
	}
	planned, meter := make([]remotelog.Range, len(m.Logs)), &meter{tell: r.o.VerifyProgress, partitions: len(m.Logs)}
	gaps := make([][]Gap, len(m.Logs))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelListings)
	for i := range m.Logs {
		g.Go(func() (err error) {
			defer meter.add(1, 0, 0)
			if l := &m.Logs[i]; tiered[l.TopicID] && src.point.Logs[l.objectDir()].TieredEnd > l.Start && ctx.Err() == nil {
				planned[i], gaps[i], err = src.attachable(ctx, m, l)
			}
			return m.locate(&m.Logs[i], err)
		})
	}
	if err := cmp.Or(g.Wait(), context.Cause(src.ctx)); err != nil {
		return err
	}
	if missing := slices.Concat(gaps...); len(missing) > 0 && !r.o.AllowGaps { // the verification would download all that follows them
		return gapError(missing, clusterRemedy)
	}
	r.attach = &attachment{
		src: src, target: target.ClusterID, remote: map[string]remotelog.Range{},
		request: client.Attach{Directory: directory, Number: src.point.Number, Time: src.point.Time},
	}
	for i, remote := range planned {
		l := &m.Logs[i]
		if l.LeaderEpoch += gap; !remote.Empty() {
			objects := src.point.Logs[l.objectDir()]
			l.First, l.Start, objects.Start = remote.End(), remote.End(), remote.End()
			src.point.Logs[l.objectDir()], r.attach.remote[l.objectDir()] = objects, remote
		}
	}
	return nil
}

// confirmSameStore proves that the nodes use the objects that were listed, and not a copy that may lack some.
func (r *restoring) confirmSameStore(ctx context.Context) error {
	if r.attach == nil {
		return nil
	}
	found, err := restorepoint.HasMarker(ctx, r.attach.src.store, r.attach.target)
	if err == nil && !found {
		err = fmt.Errorf("the nodes use another copy of %s: repeat the command with their --object-store", r.attach.src.store)
	}
	return err
}

// epochGap is added to the leader epochs of an attached cluster. Its directory also has objects that the old cluster uploaded
// after the point, and perhaps those of an abandoned restore. Equal epochs at an offset must still imply equal records.
func epochGap(clusterID string) int32 {
	return 1000 * (1 + int32(crc32.ChecksumIEEE([]byte(clusterID))%1000))
}

// attachable lists a log's objects, and selects those before any missing or archived one, and any transaction that is open
// in the point. Later ones say how the old cluster ended it. Damage that it does not return is left to the verification.
func (s *pointSource) attachable(ctx context.Context, m *Manifest, l *Log) (none remotelog.Range, gaps []Gap, _ error) {
	dir := l.objectDir()
	objects := s.point.Logs[dir]
	if objects.Start != l.Start || objects.Boundary > l.End {
		return none, nil, badManifest("it does not match the restore point")
	}
	state, err := readState(s, l)
	if lost(err) {
		return none, nil, nil
	} else if err != nil {
		return none, nil, err
	}
	producers, _, err := producersOf(state)
	if err != nil {
		return none, nil, err
	}
	log, err := s.listLog(ctx, dir, time.Time{})
	if err != nil {
		return none, nil, err
	}
	var chain []logobject.Key
	stable := producers.lastStable(min(objects.Boundary, objects.TieredEnd))
	for _, part := range partsOf(log.Whole(), objects) {
		if part.Missing {
			offsets := &storestatus.Span{First: part.First, Last: min(part.Next, objects.Boundary) - 1}
			gaps = append(gaps, Gap{Topic: m.topicOf(l).Name, Partition: l.Partition, Offsets: offsets, Reason: errMissingIn(log.Where(), part.Key).Error()})
		} else if log.Object(part.Key).Archived {
			stable = 0
		} else if len(gaps) == 0 && part.Next <= stable {
			chain = append(chain, part.Key)
		}
	}
	if len(chain) == 0 {
		return none, gaps, nil
	}
	// The keys imply the size of every object but the first.
	first, err := restorepoint.ReadTrailer(ctx, log, dir, chain[0], log.Sizes[chain[0]])
	if first.Next == 0 {
		return none, gaps, err
	}
	return rangeOf(chain, int64(first.BatchBytes)).Trim(l.Start), gaps, nil
}

// rangeOf describes a chain from its keys. Each epoch then seems to begin at the last record of an object. That is
// late, which is safe: no consumer concludes that the log was truncated. The node sets the times for retention.
func rangeOf(chain []logobject.Key, firstBytes int64) remotelog.Range {
	r, before := remotelog.Range{Start: chain[0].First}, chain[0].Bytes-firstBytes
	for _, k := range chain {
		r = r.Append(remotelog.Object{
			Key: k, Epochs: []logobject.EpochStart{{Offset: k.Next - 1, Epoch: k.Epoch}}, Sparse: true,
			Bytes: k.Bytes - before, MaxTimestamp: k.MaxTimestamp,
		}, math.MaxInt64)
		before = k.Bytes
	}
	return r
}

// reportAttached also warns if attaching has not saved any time.
func (r *restoring) reportAttached(context.Context) error {
	if r.attach == nil {
		return nil
	}
	var sum Attached
	for _, remote := range r.attach.remote {
		sum.Partitions, sum.Offsets, sum.Bytes = sum.Partitions+1, sum.Offsets+remote.End()-remote.Start, sum.Bytes+remote.Bytes()
	}
	if r.o.Attached != nil {
		r.o.Attached(sum)
	}
	switch {
	case sum.Partitions > 0 && r.o.AllowGaps:
		r.o.warn("the attached objects were not read, and consumers stop at a damaged one: run chronik storage verify")
	case sum.Partitions == 0 && !r.src.partial && len(r.src.gaps) == 0:
		r.o.warn("the restore point has no records in tiered storage, so all records were copied")
	}
	return nil
}
