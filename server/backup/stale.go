package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

type partitionName struct {
	topic     string
	partition int32
}

func staleTimes(p *restorepoint.Point) map[partitionName]time.Time {
	times := map[partitionName]time.Time{}
	if p != nil {
		for _, s := range p.Outdated() {
			times[partitionName{s.Topic, s.Partition}] = s.AsOf
		}
	}
	return times
}

// tolerates reports whether a restore point continues without a partition after this error.
func (p *pointTaking) tolerates(l *logTaking, err error) bool {
	failure, ok := errors.AsType[restorepoint.PartitionError](err)
	if p == nil || !ok {
		return false
	}
	_, wasStale := p.wasStale[partitionName{l.topic, l.log.Partition}]
	return p.AllowStale || wasStale && !failure.Moving
}

// previousPoint is the source of stale partitions. Its zero value has none.
type previousPoint struct {
	src      *pointSource
	manifest Manifest
	logs     map[statePartition]*Log
	stale    map[partitionName]time.Time
}

// maxFallbacks is how many earlier points are tried for a stale partition.
const maxFallbacks = 10

var errOtherCluster = errors.New("another cluster wrote the restore point")

// lost reports whether a retry cannot read a part of an earlier point either.
func lost(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, restorepoint.ErrUnreadable) || errors.Is(err, objstore.ErrArchived)
}

func (p *pointTaking) readPrevious(ctx context.Context, id restorepoint.ID) (*previousPoint, error) {
	point, err := restorepoint.Read(ctx, p.Store, id)
	if err != nil {
		return nil, err
	}
	if !p.Owns(point) {
		return nil, errOtherCluster
	}
	src := newPointSource(ctx, p.Store, point)
	m, err := readPointManifest(src)
	if err != nil {
		return nil, err
	}
	previous := &previousPoint{src, *m, make(map[statePartition]*Log, len(m.Logs)), staleTimes(point)}
	for i, l := range m.Logs {
		previous.logs[statePartition{l.TopicID, l.Partition}] = &m.Logs[i]
	}
	return previous, nil
}

// repeatStale replaces each unavailable partition with the newest intact copy in an earlier point, or with an empty one.
func (t *taking) repeatStale(ctx context.Context) (err error) {
	logs := slices.DeleteFunc(t.logsOf(allTopics), func(l *logTaking) bool { return l.unavailable == nil || t.deleted[l.log.TopicID] })
	for age, oldest := 1, maxFallbacks; len(logs) > 0; age++ {
		previous, earlier := &previousPoint{}, t.point.Earlier
		if age <= min(len(earlier), oldest) {
			if previous, err = t.point.readPrevious(ctx, earlier[len(earlier)-age]); lost(err) {
				continue
			} else if errors.Is(err, errOtherCluster) {
				oldest++
				continue
			} else if err != nil {
				return err
			}
		}
		for _, l := range logs {
			if found, err := l.repeat(previous); err == nil {
				t.markStale(l, previous, found)
			} else if !lost(err) || previous.src == nil {
				return fmt.Errorf("copy %s/%d from an earlier restore point: %w", l.topic, l.log.Partition, err)
			}
		}
		logs = slices.DeleteFunc(logs, func(l *logTaking) bool { return l.stale })
	}
	return nil
}

func (t *taking) markStale(l *logTaking, previous *previousPoint, found bool) {
	stale := restorepoint.Stale{Topic: l.topic, Partition: l.log.Partition, Reason: fmt.Sprintf("%.500v", l.unavailable)}
	if l.topic == offsetsTopic {
		t.staleGroups, found = append(t.staleGroups, t.previousGroups(previous, l.log.Partition)...), previous.src != nil
	}
	if asOf, again := previous.stale[partitionName{l.topic, l.log.Partition}]; found && again {
		stale.AsOf = asOf
	} else if found {
		stale.AsOf = previous.src.point.Time
	}
	if found {
		for _, s := range previous.src.point.Stale {
			if s.Topic == stale.Topic && s.Partition == stale.Partition {
				stale.FirstOffset = s.FirstOffset
			}
		}
	}
	t.point.result.Stale = append(t.point.result.Stale, stale)
	l.unavailable, l.stale = nil, true
}

// repeat also serves the logs of queues and transactions, because a backup stores their current records in the same format.
func (l *logTaking) repeat(previous *previousPoint) (found bool, err error) {
	id := statePartition{l.log.TopicID, l.log.Partition}
	*l.log, l.boundary = Log{TopicID: id.topicID, Partition: id.partition}, 0
	if l.topic == transactionsTopic {
		id.topicID = previous.manifest.idsTopicID()
	}
	old := previous.logs[id]
	l.t.summed(l.file(), "")
	if err := errors.Join(l.discard(), l.writeState(nil)); err != nil || old == nil {
		return false, err
	}
	if l.inObjects() {
		objects := previous.src.point.Logs[old.objectDir()]
		log, err := previous.src.view.List(previous.src.ctx, old.objectDir(), time.Time{})
		if err != nil {
			return false, err
		}
		complete := logobject.Ref{Head: objects.Head, Start: log.Whole().First(objects.Head)}
		if complete.Start > objects.Start && !l.t.point.KeepsGaps {
			return false, ErrCorrupt
		}
		*l.log, l.boundary = *old, objects.Boundary
		l.uploaded = restorepoint.Uploaded{Ref: complete, TieredEnd: objects.TieredEnd, Identity: objects.Identity, InPacks: log.InPacks()}
		state, err := readState(previous.src, old)
		if err := errors.Join(err, l.writeState(state)); err != nil {
			return false, err
		}
	}
	if old.Bytes == 0 {
		return true, nil
	}
	f, err := previous.src.open(old.file())
	if err != nil {
		return false, err
	}
	defer f.Close()
	if err = l.open(); err == nil {
		_, err = io.Copy(l.out, f)
	}
	return true, l.finish(err)
}

// previousGroups omits the offsets in deleted topics, and starts re-created ones at their beginning.
func (t *taking) previousGroups(previous *previousPoint, partition int32) (groups []Group) {
	same, resume := map[string]bool{}, t.resumer()
	for _, old := range previous.manifest.Cluster.Topics {
		same[old.Name] = t.byName[old.Name] != nil && t.byName[old.Name].ID == old.ID
	}
	for _, old := range previous.manifest.Groups {
		if t.point.cluster.GroupPartition(old.Group, t.byName[offsetsTopic].Partitions) != partition {
			continue
		}
		g := Group{Group: old.Group}
		var recreated []string
		for _, o := range old.Offsets {
			if same[o.Topic] {
				stored := offsetRecord{GroupOffset: o, asOf: previous.manifest.Began.UnixMilli()}
				resume(&stored)
				g.Offsets = append(g.Offsets, stored.GroupOffset)
			} else if t.byName[o.Topic] != nil && !o.Mirrored {
				recreated = append(recreated, o.Topic)
			}
		}
		g.Offsets = t.startRecreated(g.Offsets, recreated)
		groups = append(groups, g)
	}
	return groups
}

// checkChanged implements PointOptions.RequiresChanges. A restore prefers the newest point, but needs consent for a stale one.
func (t *taking) checkChanged(ctx context.Context) error {
	p, stale := t.point, t.point.result.Outdated()
	if !p.RequiresChanges || len(stale) == 0 || len(p.result.Deleted) > 0 || len(p.Earlier) == 0 {
		return nil
	}
	content := func(m *Manifest) []byte {
		m = m.withoutInternal()
		for i, l := range m.Logs {
			m.Logs[i] = Log{Start: l.Start, End: l.End}
		}
		text, _ := json.Marshal([]any{m.Cluster.Topics, m.Cluster.Configs, m.Cluster.Entries, m.Logs, m.Groups}) // none of its types can fail
		return text
	}
	previous, _ := p.readPrevious(ctx, p.Earlier[len(p.Earlier)-1]) // an unreadable point needs a successor
	if previous != nil && bytes.Equal(content(&previous.manifest), content(t.m)) {
		return fmt.Errorf("partition %d of topic %q is unavailable, and the newest point has all records of the available ones", stale[0].Partition, stale[0].Topic)
	}
	return nil
}
