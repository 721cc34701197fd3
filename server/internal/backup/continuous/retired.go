package continuous

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/restore"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/storage/plog"
)

// A deleted topic is retired: its logs stay on the disks until the next restore point has their last records. That point
// takes each partition from the replica with the newest log.

const (
	maxRetired = 1000
	// maxRetiredTime is added to the interval of points.
	maxRetiredTime = 24 * time.Hour
	// lowDiskTime is the limit on a node that needs the space.
	lowDiskTime = 30 * time.Second
	// readBackTime is how long a point verifies the earlier objects of deleted topics.
	readBackTime = 10 * time.Second
)

// retiredTopic is stored as JSON in meta.RetiredSpace.
type retiredTopic struct {
	Topic     client.TopicBackup   `json:"topic"`
	Entries   []client.EntryBackup `json:"entries,omitempty"`
	DeletedAt time.Time            `json:"deleted_at"`
	Epoch     int32                `json:"epoch"` // the highest leader epoch
	// Nodes had its replicas, and each partition had at least InSync of them in sync.
	Nodes  []server.NodeID `json:"nodes"`
	InSync int             `json:"in_sync"`
}

func (t *retiredTopic) id() server.TopicID { return server.TopicID(uuid.MustParse(t.Topic.ID)) }

func retiredKey(topicID string) string { return strings.ReplaceAll(topicID, "-", "") }

func (s *Service) countRetired() int { return len(s.meta.Entries(meta.RetiredSpace)) }

// retiredTopics returns the oldest first.
func (s *Service) retiredTopics() (list []*retiredTopic) {
	for _, e := range s.meta.Entries(meta.RetiredSpace) {
		t := new(retiredTopic)
		if err := json.Unmarshal(e.Value, t); err != nil {
			panic("the metadata entry " + e.Space + "/" + e.Key + " is corrupt: " + err.Error())
		}
		list = append(list, t)
	}
	slices.SortFunc(list, func(a, b *retiredTopic) int { return a.DeletedAt.Compare(b.DeletedAt) })
	return list
}

// schedulesPoints also works on a node that has lost its flags.
func (s *Service) schedulesPoints() bool {
	return s.expected() && s.settings.get().Policy.safest(s.flags()).PointInterval > 0 && !s.meta.RestoreInProgress()
}

// DescribeRetired implements topicadmin.Retirer.
func (s *Service) DescribeRetired(id server.TopicID) []byte {
	if !s.meta.Allows(format.DeletedTopics) || !s.schedulesPoints() {
		return nil
	}
	r := retiredTopic{DeletedAt: s.now(), InSync: meta.MaxReplicas}
	s.meta.View(func(img *meta.Image) {
		t, ok := img.TopicByID(id)
		if state, _ := img.TopicRestore(id); !ok || state.Incomplete() {
			return
		}
		r.Topic = topicBackup(restore.DescribeTopic(t))
		entries := topicmeta.OriginsForBackup(img, id, t.Configs)
		if layouts, ok := img.Entry(spaces.Layouts, hex.EncodeToString(id[:])); ok {
			entries = append(entries, layouts)
		}
		r.Entries = entryBackups(entries)
		for _, p := range t.Partitions {
			r.Epoch, r.InSync, r.Nodes = max(r.Epoch, p.LeaderEpoch), max(min(r.InSync, len(p.ISR)), 1), append(r.Nodes, p.Replicas...)
		}
	})
	if r.Topic.ID == "" {
		return nil
	}
	slices.Sort(r.Nodes)
	r.Nodes = slices.Compact(r.Nodes)
	text, _ := json.Marshal(r) // none of its types can fail
	if len(text) > meta.MaxEntry || s.countRetired() >= maxRetired {
		s.warnDropped(&r, "the metadata has no room for more deleted topics")
		return nil
	}
	return text
}

func (s *Service) warnDropped(t *retiredTopic, reason string) {
	s.o.Logger.Warn("the last records of a deleted topic are not backed up", "topic", t.Topic.Name, "reason", reason)
}

// limitRetired runs on every node. It asks for a point as a limit comes near, and releases the topics that are past one.
func (s *Service) limitRetired() {
	var requestedAt time.Time
	neededSince := map[string]time.Time{} // the space of a topic, by its id
	retry.Every(s.ctx, time.Second, func() {
		topics, needed := s.retiredTopics(), map[string]time.Time{}
		for _, t := range topics {
			if slices.Contains(t.Nodes, s.o.Node) && s.replicas.CheckDiskHeadroom() != nil {
				needed[t.Topic.ID] = cmp.Or(neededSince[t.Topic.ID], s.now())
			}
		}
		neededSince = needed
		s.dropRetired(topics, needed)
		if (len(needed) > 0 || len(topics) >= maxRetired/2) && time.Since(requestedAt) > lowDiskTime/6 {
			ctx, cancel := context.WithTimeout(s.ctx, reportTimeout)
			defer cancel()
			_, _ = s.callController(ctx, "upload deleted topics", request{Point: true, IfChanged: true}) // the status reports a failure
			requestedAt = time.Now()
		}
	})
}

func (s *Service) dropRetired(topics []*retiredTopic, neededSince map[string]time.Time) {
	if len(topics) == 0 {
		return
	}
	earliest, _ := s.o.Logs.Times()
	cutoff, expected := time.UnixMilli(earliest).Add(-maxRetiredTime-s.policy().PointInterval), s.expected()
	for _, t := range topics {
		var reason string
		switch since, needed := neededSince[t.Topic.ID]; {
		case needed && s.now().Sub(since) > lowDiskTime:
			reason = "the disk is almost full"
		case t.DeletedAt.Before(cutoff):
			reason = "no restore point could upload them for a day"
		case !expected && s.settings.get().Ended:
			reason = "the backup has ended"
		default:
			continue
		}
		if s.meta.ReleaseRetired(s.ctx, []string{retiredKey(t.Topic.ID)}) != nil {
			return // the next round tries again
		}
		s.warnDropped(t, reason)
	}
}

// AwaitDeleted implements topicrestore.Points.
func (s *Service) AwaitDeleted(ctx context.Context, name string, at time.Time) error {
	pending := func() *retiredTopic {
		for _, t := range s.retiredTopics() {
			if t.Topic.Name == name && (at.IsZero() || !t.DeletedAt.After(at)) {
				return t
			}
		}
		return nil
	}
	if pending() == nil {
		return nil
	}
	res, failure := s.callController(outcome.Ignore(ctx), "create a restore point", request{Point: true, IfChanged: true})
	err := s.meta.AwaitCommitted(ctx)
	t := pending()
	if err != nil || t == nil {
		return err
	}
	reason := cmp.Or(text(failure), res.Report.Failure, storestatus.StillUploading)
	return wireerr.New(fmt.Sprintf("the last records of the deleted topic are not in the backup yet: %s; retry, or restore without them with --at %s",
		reason, t.DeletedAt.Add(-time.Millisecond).Format(restorepoint.TimeLayout)), storestatus.ErrUnavailable)
}

// PendingDeletion implements topicrestore.Points.
func (s *Service) PendingDeletion(topicID string) time.Time {
	for _, t := range s.retiredTopics() {
		if t.Topic.ID == topicID {
			return t.DeletedAt
		}
	}
	return time.Time{}
}

// serveRetired waits until this node accepts no more records for the topic.
func (s *Service) serveRetired(ctx context.Context, t *retiredTopic) ([]hosted.RetiredLog, error) {
	if err := cmp.Or(s.meta.AwaitCommitted(ctx), s.meta.AwaitApplied(ctx)); err != nil {
		return nil, err
	}
	for {
		logs, closed := s.replicas.RetiredLogs(t.id(), t.Topic.Partitions)
		switch {
		case !s.meta.Retired(t.id()): // some logs may be gone
			return nil, plog.ErrDeleted
		case closed:
			return logs, nil
		case !retry.Sleep(ctx, pollInterval/10):
			return nil, context.Cause(ctx)
		}
	}
}
