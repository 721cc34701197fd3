package continuous

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/plog"
)

// This file has the controller's part in tiered storage, which also works without restore points.

// remoteRefs returns the remote ranges by directory.
func (s *Service) remoteRefs() map[string]logobject.Ref {
	refs := map[string]logobject.Ref{}
	s.meta.View(func(img *meta.Image) {
		for _, e := range img.Entries(meta.RemoteSpace) {
			topic, p, _ := meta.ParseRemoteKey(e.Key)
			_, exists := img.TopicByID(topic)
			if r, _ := hosted.RemoteRangeIn(img, plog.ID{Topic: topic, Partition: p}); exists && !r.Empty() {
				refs[logobject.Dir(uuid.UUID(topic).String(), p)] = r.Ref()
			}
		}
	})
	return refs
}

// checkRemoteRanges keeps the cluster from adopting a store that lacks its tiered records. No restore point
// there could be restored.
func (c *scheduler) checkRemoteRanges(ctx context.Context) error {
	refs, view := c.remoteRefs(), logstore.NewView(c.store, logstore.NewIndexes(), logstore.Listings)
	for _, dir := range slices.Sorted(maps.Keys(refs)) {
		log, err := view.List(ctx, dir, time.Time{})
		if err != nil {
			return err
		}
		if missing := log.Whole().Check(refs[dir]); missing != nil {
			o, err := c.ownerOf(ctx, dir)
			return cmp.Or(err, fmt.Errorf("%s/%d is tiered, but %w in %s/%s: copy the cluster's objects there, "+
				"return to the previous --object-store unless this is a test copy, or run chronik storage confirm loss to continue with the records on the disks",
				o.topic, o.partition, missing, c.store, dir))
		}
	}
	return nil
}

// owner is the partition of a directory.
type owner struct {
	topic     string // empty if it was deleted
	partition int32
	tiered    bool
	remote    remotelog.Range
	retired   bool // the next point may need any of its objects
}

// ownerOf must follow the listing of dir, so that it knows every change that preceded those objects.
func (c *scheduler) ownerOf(ctx context.Context, dir string) (o owner, err error) {
	log, _ := parseLogDir(dir)
	if err := c.confirm(ctx); err != nil {
		return o, err
	}
	c.meta.View(func(img *meta.Image) {
		if t, ok := img.TopicByID(log.Topic); ok {
			remote, version := hosted.RemoteRangeIn(img, log)
			o = owner{t.Name, log.Partition, version != 0 || t.Configs[topicconfig.RemoteStorage] == "true", remote, false}
		}
		o.retired = img.Retired(log.Topic)
	})
	return o, nil
}

// listedPart returns the part of a range that was uploaded before keys were listed. The leader only extends
// that chain, so other objects that end within it are never needed.
func listedPart(r remotelog.Range, keys []logobject.Key) logobject.Ref {
	listed := make(map[logobject.Link]bool, len(keys))
	for _, k := range keys {
		listed[k.Link] = true
	}
	for _, s := range slices.Backward(r.Spans) {
		if listed[s.Link] {
			return logobject.Ref{Head: s.Link, Start: r.Start}
		}
	}
	return logobject.Ref{Head: logobject.Link{Next: r.Start}, Start: r.Start}
}

// logStart returns 0 if the partition has no leader.
func (c *scheduler) logStart(ctx context.Context, o owner) int64 {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	list := []server.PartitionOffsets{{Topic: o.topic, Partition: o.partition}}
	c.o.Broker.ListOffsets(ctx, list, false)
	return list[0].Offsets.LogStart
}

// repairTier has the leader upload missing objects again, before local retention deletes their records.
func (c *scheduler) repairTier(ctx context.Context, dir string, gap error) error {
	c.invalidateListings()
	log, _ := parseLogDir(dir)
	s := &source{scheduler: c, attempt: rand.Text()}
	res, err := s.Upload(ctx, uuid.UUID(log.Topic).String(), log.Partition, restorepoint.Upload{Kind: restorepoint.FullObjects})
	if err != nil {
		return fmt.Errorf("%w in %s/%s, and the leader could not upload it again: %w", gap, c.store, dir, err)
	} else if res.Lost != "" {
		return fmt.Errorf("%w in %s/%s, so a tiered topic has lost records: check the bucket's lifecycle rules", gap, c.store, dir)
	}
	return fmt.Errorf("%w in %s/%s, and was uploaded again if it is still needed: check the bucket's lifecycle rules", gap, c.store, dir)
}

// parseLogDir accepts only what logobject.Dir returns.
func parseLogDir(dir string) (id plog.ID, ok bool) {
	topicID, p := logobject.SplitDir(dir)
	topic, _ := uuid.Parse(topicID) // the comparison below rejects it
	return plog.ID{Topic: topic, Partition: p}, dir == logobject.Dir(topic.String(), p)
}
