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

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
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
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelListings)
	for i := range m.Logs {
		g.Go(func() (err error) {
			defer meter.add(1, 0, 0)
			if l := &m.Logs[i]; tiered[l.TopicID] && src.point.Logs[l.objectDir()].TieredEnd > l.Start && ctx.Err() == nil {
				planned[i], err = src.attachable(ctx, l)
			}
			return m.locate(&m.Logs[i], err)
		})
	}
	if err := cmp.Or(g.Wait(), context.Cause(src.ctx)); err != nil {
		return err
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

// attachable lists a log's objects, and selects those before any transaction that is open in the point. Later ones say how
// the old cluster ended it.
func (s *pointSource) attachable(ctx context.Context, l *Log) (none remotelog.Range, _ error) {
	objects := s.point.Logs[l.objectDir()]
	if objects.Start != l.Start || objects.Boundary > l.End {
		return none, badManifest("it does not match the restore point")
	}
	state, err := readState(s, l)
	if err != nil {
		return none, err
	}
	producers, _, err := producersOf(state)
	if err != nil {
		return none, err
	}
	stable := producers.lastStable(min(objects.Boundary, objects.TieredEnd))
	chain, sizes, err := s.resolve(ctx, l.objectDir())
	if chain = slices.DeleteFunc(chain, func(k logobject.Key) bool { return k.Next > stable }); len(chain) == 0 {
		return none, err
	}
	// The keys imply the size of every object but the first.
	first, err := restorepoint.ReadTrailer(ctx, s.store, l.objectDir(), chain[0], sizes[chain[0]])
	if err == nil && first.Next == 0 {
		err = fmt.Errorf("%w: the object with offsets %d to %d is missing or truncated in %s", ErrCorrupt, chain[0].First, chain[0].Next-1, l.objectDir())
	}
	return rangeOf(chain, int64(first.BatchBytes)).Trim(l.Start), err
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
	if sum.Partitions == 0 && r.o.Warn != nil {
		r.warnf("the restore point has no records in tiered storage, so all records were copied")
	}
	return nil
}
