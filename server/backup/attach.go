package backup

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"math"
	"path"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/logobject"
	"github.com/chroniklog/chronik/server/internal/remotelog"
	"github.com/chroniklog/chronik/server/internal/restorepoint"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// parallelListings is independent of Options.Parallel, because a listing needs little memory.
const parallelListings = 32

// attachment is the plan of a restore with Options.Attach.
type attachment struct {
	request client.Attach
	logs    map[string]attachedLog // by object directory
}

// attachedLog is the part of a partition that stays in the store.
type attachedLog struct {
	remote remotelog.Range
	// final is where the first transaction that is open in the point may begin. It is not below the end of remote.
	final int64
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
		tiered[t.ID] = t.Configs[topicconfig.RemoteStorage] == "true"
	}
	planned, meter := make([]attachedLog, len(m.Logs)), &meter{tell: r.o.VerifyProgress, partitions: len(m.Logs)}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelListings)
	for i := range m.Logs {
		g.Go(func() (err error) {
			defer meter.add(1, 0, 0)
			if l := &m.Logs[i]; tiered[l.TopicID] && src.point.Logs[l.objectDir()].Tiered && ctx.Err() == nil {
				planned[i], err = src.attachable(ctx, l)
			}
			return m.locate(&m.Logs[i], err)
		})
	}
	if err := cmp.Or(g.Wait(), context.Cause(src.ctx)); err != nil {
		return err
	}
	r.attach.request = client.Attach{Directory: directory, Number: src.point.Number, Time: src.point.Time}
	r.attach.logs = map[string]attachedLog{}
	for i, a := range planned {
		l := &m.Logs[i]
		if l.LeaderEpoch += gap; !a.remote.Empty() {
			objects := src.point.Logs[l.objectDir()]
			l.First, l.Start, objects.Start = a.remote.End(), a.remote.End(), a.remote.End()
			src.point.Logs[l.objectDir()], r.attach.logs[l.objectDir()] = objects, a
		}
	}
	return nil
}

// epochGap is added to the leader epochs of an attached cluster. Its directory also has objects that the old cluster uploaded
// after the point, and perhaps those of an abandoned restore. Equal epochs at an offset must still imply equal records.
func epochGap(clusterID string) int32 {
	return 1000 * (1 + int32(crc32.ChecksumIEEE([]byte(clusterID))%1000))
}

// attachable lists a log's objects, and selects those before any transaction that is open in the point. Later ones say how
// the old cluster ended it.
func (s *pointSource) attachable(ctx context.Context, l *Log) (a attachedLog, _ error) {
	objects := s.point.Logs[l.objectDir()]
	if objects.Start != l.Start || objects.Boundary > l.End {
		return a, badManifest("it does not match the restore point")
	}
	state, err := readState(s, l)
	if err != nil {
		return a, err
	}
	producers, _, err := producersOf(state)
	if err != nil {
		return a, err
	}
	a.final = objects.Boundary
	for _, p := range producers {
		if p.open {
			a.final = min(a.final, p.first)
		}
	}
	chain, sizes, err := s.resolve(ctx, l.objectDir())
	chain = slices.DeleteFunc(chain, func(k logobject.Key) bool { return k.Next > a.final })
	if len(chain) > 0 {
		a.remote = rangeOf(chain, sizes[chain[0]], s.point.ID).Trim(l.Start)
	}
	return a, err
}

// rangeOf describes a chain from its keys alone, so that it needs no download. Each epoch then seems to begin at the last record of
// an object. That is late, which is safe: no consumer concludes that the log was truncated.
func rangeOf(chain []logobject.Key, firstSize int64, point restorepoint.ID) remotelog.Range {
	r := remotelog.Range{Start: chain[0].First}
	before := max(chain[0].Bytes-(firstSize-logobject.TrailerBytes-1), 0) // its parent may have expired
	for _, k := range chain {
		r = r.Append(remotelog.Object{
			Key: k, Epochs: []logobject.EpochStart{{Offset: k.Next - 1, Epoch: k.Epoch}}, Sparse: true, Bytes: k.Bytes - before,
			MaxTimestamp: k.MaxTimestamp, Time: min(k.MaxTimestamp, point.Time.UnixMilli()),
		}, math.MaxInt64)
		before = k.Bytes
	}
	return r
}

// reportAttached also warns if attaching has not saved any time.
func (r *restoring) reportAttached(context.Context) error {
	if !r.o.Attach {
		return nil
	}
	var sum Attached
	for _, a := range r.attach.logs {
		sum.Partitions, sum.Offsets, sum.Bytes = sum.Partitions+1, sum.Offsets+a.remote.End()-a.remote.Start, sum.Bytes+a.remote.Bytes()
	}
	if r.o.Attached != nil {
		r.o.Attached(sum)
	}
	if sum.Partitions == 0 && r.o.Warn != nil {
		r.warnf("the restore point has no records in tiered storage, so all records were copied")
	}
	return nil
}
