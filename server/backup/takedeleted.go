package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// DeletedTopic is a deleted topic whose logs the nodes still have.
type DeletedTopic struct {
	Topic   client.TopicBackup
	Entries []client.EntryBackup // those about the topic
	At      time.Time
	Upload  func(ctx context.Context, partition int32) (restorepoint.Uploaded, error)
	// Done is called when the uploads have ended. After an error, the point lacks the topic.
	Done func(error)
}

// deletionSkew is how much the clock of a coordinator may differ from that of the node that has deleted a topic.
const deletionSkew = 5 * time.Second

type deletedTaking struct {
	DeletedTopic
	logs    []*logTaking
	offsets map[offsetKey]client.GroupOffset

	notes []string // see Manifest.Skipped

	failure atomic.Pointer[error]
}

// uploadDeleted precedes the cut, which would otherwise be old when the point is complete.
func (t *taking) uploadDeleted(ctx context.Context) error {
	p := t.point
	if p.Deleted == nil {
		return nil
	}
	p.deleted = map[string]*deletedTaking{}
	var g errgroup.Group
	g.SetLimit(t.o.Parallel)
	for _, topic := range p.Deleted() {
		d := &deletedTaking{DeletedTopic: topic, offsets: map[offsetKey]client.GroupOffset{}}
		p.deleted[d.Topic.ID] = d
		for partition := range d.Topic.Partitions {
			l := &logTaking{t: t, log: &Log{TopicID: d.Topic.ID, Partition: partition}, compacted: compacted(d.Topic.Configs), quiet: true}
			d.logs = append(d.logs, l)
			g.Go(func() error { return d.upload(ctx, l) })
		}
	}
	if err := cmp.Or(g.Wait(), p.inheritFromPrevious(ctx)); err != nil {
		return err
	}
	for id, d := range p.deleted {
		err := *cmp.Or(d.failure.Load(), new(error))
		d.Done(err)
		if err != nil {
			delete(p.deleted, id)
			for _, l := range d.logs {
				t.summed(l.log.stateFile(), "")
			}
		}
	}
	return nil
}

func (d *deletedTaking) upload(ctx context.Context, l *logTaking) error {
	if d.failure.Load() != nil {
		return nil
	}
	u, err := d.Upload(ctx, l.log.Partition)
	if err != nil {
		d.failure.CompareAndSwap(nil, &err)
		return context.Cause(ctx)
	}
	at := cmp.Or(u.Retired, &restorepoint.RetiredLog{}) // a partition that was never used has none
	l.log.First, l.log.Start, l.log.End, l.log.LeaderEpoch = at.Start, at.Start, at.End, u.LeaderEpoch
	l.uploaded, l.boundary, l.next = u, at.End, at.End
	l.uploaded.Retired, l.log.StateBytes = nil, int64(len(at.State))
	l.producers, _, err = producersOf(at.State)
	maps.DeleteFunc(l.producers, func(_ int64, p producer) bool { return !p.open })
	return cmp.Or(err, l.writeState(at.State))
}

// inheritFromPrevious begins with the offsets of the previous point, because compaction may have removed the last commits.
func (p *pointTaking) inheritFromPrevious(ctx context.Context) error {
	if len(p.deleted) == 0 || len(p.Earlier) == 0 {
		return nil
	}
	previous, err := p.readPrevious(ctx, p.Earlier[len(p.Earlier)-1])
	if lost(err) || errors.Is(err, errOtherCluster) {
		return nil
	} else if err != nil {
		return err
	}
	byName := map[string]*deletedTaking{}
	for _, topic := range previous.manifest.Cluster.Topics {
		byName[topic.Name] = p.deleted[topic.ID]
	}
	for _, g := range previous.manifest.Groups {
		for _, o := range g.Offsets {
			if d := byName[o.Topic]; d != nil {
				d.offsets[offsetKey{g.Group, o.TopicPartition}] = o
			}
		}
	}
	for _, l := range previous.manifest.Logs {
		if d := p.deleted[l.TopicID]; d != nil && l.End > 0 && int(l.Partition) < len(d.logs) && d.logs[l.Partition].log.End == 0 {
			d.failure.CompareAndSwap(nil, new(fmt.Errorf("no node has the log of partition %d", l.Partition)))
		}
	}
	return nil
}

// noteOffset keeps the commits in deleted topics, although the coordinators remove them after the deletion.
func (p *pointTaking) noteOffset(o, replaced *offsetRecord) {
	if !o.deleted {
		if d := p.deleted[uuidText(o.topicID)]; d != nil {
			d.offsets[o.key()] = o.GroupOffset
		}
	} else if replaced != nil {
		if d := p.deleted[uuidText(replaced.topicID)]; d != nil && o.time < d.At.Add(-deletionSkew).UnixMilli() {
			delete(d.offsets, o.key())
		}
	}
}

// openTransaction has no marker in a deleted topic.
type openTransaction struct {
	topic    *deletedTaking
	log      *logTaking
	decision *txn.Txn
}

// endedBy reports whether a decision, which was written at a time, is the producer's next one in the partition.
func (o *openTransaction) endedBy(t *txn.Txn, at time.Time) bool {
	p, began := o.log.producers[t.Producer.ID], at.Add(-time.Duration(t.Changed-t.Started)*time.Millisecond)
	sameTopic := !at.Before(o.topic.Topic.CreatedAt) && began.Before(o.topic.At.Add(deletionSkew))
	// A partition forgets the last marker of an idle producer.
	next := t.Number.Compare(p.number) > 0 && (p.number != txn.Number{} || o.topic.At.Sub(at) < time.Minute)
	return o.decision == nil && sameTopic && next && t.Marker().TransactionEpoch == p.epoch &&
		slices.Contains(t.Partitions, txn.Partition{Topic: o.topic.Topic.Name, Partition: o.log.log.Partition})
}

// commitInDeleted adds the commit markers that coordinators have skipped, because the topic was gone.
func (t *taking) commitInDeleted() error {
	open := map[int64][]*openTransaction{}
	for _, d := range t.point.deleted {
		for _, l := range d.logs {
			for id := range l.producers {
				open[id] = append(open[id], &openTransaction{topic: d, log: l})
			}
		}
	}
	for _, l := range t.logsOf(func(topic *topicTaking) bool { return topic.Name == transactionsTopic && len(open) > 0 }) {
		if err := l.scan(func(batch []byte, h *record.Header) error {
			return eachEntry(batch, h, func(e *txn.Entry, rec *record.Record) {
				if e.OfRequest || e.Txn == nil || !e.Txn.State.Preparing() {
					return
				}
				for _, o := range open[e.Txn.Producer.ID] {
					if o.endedBy(e.Txn, time.UnixMilli(rec.Timestamp)) {
						o.decision = e.Txn
					}
				}
			})
		}); err != nil {
			return err
		}
	}
	commits := map[*logTaking]map[int64]txn.Number{}
	for id, list := range open {
		for _, o := range list {
			if o.decision == nil {
				o.topic.notes = append(o.topic.notes, fmt.Sprintf("the transaction from offset %d of partition %d was open at the deletion, "+
					"and is aborted because its outcome is unknown", o.log.producers[id].first, o.log.log.Partition))
			} else if o.decision.State.Commits() {
				if commits[o.log] == nil {
					commits[o.log] = map[int64]txn.Number{}
				}
				commits[o.log][id] = o.decision.Number
			}
		}
	}
	for l, numbers := range commits {
		if err := l.finish(l.commit(numbers)); err != nil {
			return err
		}
	}
	return nil
}

// addDeleted omits topics that never had a record. A client may have created one under the name of the topic that is needed.
func (t *taking) addDeleted() error {
	if t.point.Deleted == nil {
		return nil
	}
	p := &t.point.result
	for _, topic := range t.point.Deleted() {
		if t.point.deleted[topic.Topic.ID] == nil {
			p.PendingSince = cmp.Or(p.PendingSince, topic.At)
		}
	}
	for _, d := range slices.SortedFunc(maps.Values(t.point.deleted), func(a, b *deletedTaking) int { return b.At.Compare(a.At) }) {
		if !slices.ContainsFunc(d.logs, func(l *logTaking) bool { return l.log.End > 0 }) {
			continue
		}
		if d.At.After(p.Time) { // another node's clock is ahead
			d.At = p.Time
		}
		text, err := json.Marshal(d.manifest(t.m))
		if err := cmp.Or(err, t.writeFile(restorepoint.DeletedManifest(d.Topic.ID), text)); err != nil {
			return err
		}
		for _, l := range d.logs {
			p.Logs[l.log.objectDir()] = l.objects()
		}
		p.Deleted = append(p.Deleted, storestatus.DeletedTopic{Topic: d.Topic.Name, TopicID: d.Topic.ID, DeletedAt: d.At})
	}
	return nil
}

func (d *deletedTaking) manifest(point *Manifest) *Manifest {
	m := &Manifest{Format: Format, Version: Version, ID: point.ID, WrittenBy: point.WrittenBy, Began: d.At, Ended: d.At, Skipped: d.notes}
	m.Cluster = client.ClusterBackup{ClusterID: point.Cluster.ClusterID, Configs: point.Cluster.Configs, Topics: []client.TopicBackup{d.Topic}, Entries: d.Entries}
	for _, l := range d.logs {
		m.Logs = append(m.Logs, *l.log)
	}
	groups := map[string][]client.GroupOffset{}
	for key, o := range d.offsets {
		if o.Topic == d.Topic.Name && o.Offset >= 0 && o.Partition >= 0 && o.Partition < d.Topic.Partitions {
			o.Offset = min(o.Offset, m.Logs[o.Partition].End)
			groups[key.group] = append(groups[key.group], o)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		m.Groups = append(m.Groups, Group{name, groups[name]})
	}
	return m
}
