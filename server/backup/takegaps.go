package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/loss"
	"github.com/chroniklog/chronik/storage/record"
)

// reportWait is how long a backup waits for a node to report the damage that a read has just found.
const reportWait = 3 * time.Second

// passDamage returns empty batches in place of the damaged range at which a read has failed, if gaps are allowed.
func (l *logTaking) passDamage(ctx context.Context, cause error) ([]byte, error) {
	c, ok := l.t.c.(*client.Client)
	if l.from != nil {
		c = l.from
	} else if !ok {
		return nil, cause
	}
	var found client.DamagedRange
	retry.Loop(ctx, reportWait, func(ctx context.Context) bool { return retry.Sleep(ctx, pause) }, func() (again bool) {
		status, _ := c.Cluster(ctx) // without it, the cause is the better error
		for _, d := range status.Damage {
			covers := d.Topic == l.topic && d.Partition == l.log.Partition && d.FirstOffset <= l.next && l.next <= d.LastOffset
			if covers && (found.Node == 0 || d.LastOffset < found.LastOffset) {
				found = d
			}
		}
		return found.Node == 0
	})
	switch {
	case found.Node == 0:
		return nil, cause
	case found.MayHaveMarkers && l.transactional:
		return nil, fmt.Errorf("%w; the range may have had transaction markers, so a backup needs that recovery first", cause)
	case !l.t.o.AllowGaps:
		return nil, fmt.Errorf("%w, or back up all other records with --allow-gaps", cause)
	}
	l.lost = append(l.lost, loss.Loss{Partition: l.log.Partition, From: l.next, To: found.LastOffset + 1})
	return record.AppendLost(nil, l.next, found.LastOffset+1, l.lastEpoch), nil
}

func lossesEntry(topic *topicTaking) client.EntryBackup {
	return client.EntryBackup{Space: spaces.Losses, Key: strings.ReplaceAll(topic.ID, "-", "")}
}

// lossesOf returns the ranges of a topic that the cluster has set aside, and the index of their entry, or -1.
func (t *taking) lossesOf(topic *topicTaking) (losses loss.Losses, i int) {
	entry := lossesEntry(topic)
	i = slices.IndexFunc(t.m.Cluster.Entries, func(e client.EntryBackup) bool { return e.Space == entry.Space && e.Key == entry.Key })
	if i >= 0 {
		_ = json.Unmarshal(t.m.Cluster.Entries[i].Value, &losses) // the cluster logs an unreadable entry
	}
	return losses, i
}

// keepLosses names a topic's lost records in the manifest. It adds those that the backup has passed to the topic's
// entry, so that readers of a restored cluster get them in "missed".
func (t *taking) keepLosses(topic *topicTaking) {
	losses, i := t.lossesOf(topic)
	passed := false
	for _, l := range topic.logs {
		if len(l.lost) > 0 {
			losses, passed = losses.With(l.log.Partition, 0, l.lost...), true
		}
		for _, lost := range losses.Of(l.log.Partition, l.log.Start) {
			t.m.Skipped = append(t.m.Skipped, fmt.Sprintf("%s/%d: the records at offsets %d to %d, which were lost to damage",
				topic.Name, lost.Partition, lost.From, lost.To-1))
		}
	}
	if !passed || topic.internal {
		return
	}
	entry := lossesEntry(topic)
	entry.Value, _ = json.Marshal(losses) // never fails for this type
	if i >= 0 {
		t.m.Cluster.Entries[i] = entry
	} else {
		t.m.Cluster.Entries = append(t.m.Cluster.Entries, entry)
	}
}
