package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
)

// topicCopy is a restore of events from a point that began after since.
type topicCopy struct {
	name  string
	since time.Time
	state *state // nil until it has been read
}

// topicRestores restores events under other names during the faults, and deletes each copy after reading it.
func topicRestores(w *worker) {
	for i := 0; w.next(300); i++ {
		c := &topicCopy{name: fmt.Sprint("copy-", i), since: time.Now()}
		p, err := w.requestPoint(w.anyNode())
		if err != nil {
			continue
		}
		var started server.TopicRestore
		body := fmt.Sprintf(`{"source":%q,"at":%q}`, events, p.Time.Format(time.RFC3339Nano))
		err = w.cluster.send(w.ctx, w.anyNode(), "POST /v1/topics/"+c.name+"/restore", body, jsonType).decode(&started)
		if err == nil && started.PointTime.Equal(p.Time) {
			for w.copies = append(w.copies, c); w.readCopy(c, w.anyNode()) != nil; {
				if !w.next(100) {
					return
				}
			}
			w.note("  %s is restored from point %d", c.name, p.Number)
		}
		w.cluster.send(w.ctx, w.anyNode(), "DELETE /v1/topics/"+c.name, "")
	}
}

// copiesInSync ignores the partitions without a leader, which a running restore has.
func (r *run) copiesInSync() error {
	broker := r.cluster.node(1).Broker
	topics, _ := broker.Topics("copy-", "", 1000)
	for _, topic := range topics {
		for p := range topic.Partitions {
			if s, err := broker.PartitionState(topic.Name, p); err == nil && s.Leader > 0 && len(s.ISR) < len(s.Replicas) {
				return fmt.Errorf("%s/%d is %+v", topic.Name, p, s)
			}
		}
	}
	return nil
}

func (r *run) readCopy(c *topicCopy, node int32) (err error) {
	var restore server.TopicRestore
	if err := r.cluster.get(node, "/v1/topics/"+c.name+"/restore", &restore); err != nil || restore.State != "complete" {
		if restore.State == "failed" {
			r.violate("the restore of %s failed: %s", c.name, restore.Error)
		}
		return fmt.Errorf("%+v, %v", restore, err)
	}
	s := &state{ranges: map[partitionID]offsetRange{}, logs: map[partitionID][]storedRecord{}}
	for i := range restore.Partitions {
		var o offsetRange
		p, path := partitionID{events, i}, partitionID{c.name, i}.path()
		if err := r.cluster.get(node, path+"/offsets?linearizable=true", &o); err != nil {
			return err
		}
		if s.ranges[p] = o; o.Stable < o.End {
			r.violate("%s/%d has an open transaction: %+v", c.name, i, o)
		}
		if s.logs[p], err = r.cluster.readPages(node, path+"/records?from=earliest"); err != nil {
			return err
		}
	}
	c.state = s
	return nil
}

// verifyCopies requires what was acknowledged before each point, and whole transactions within the topic.
func (r *run) verifyCopies() {
	for _, c := range r.copies {
		if c.state == nil {
			r.await(c.name+" is restored", func() error { return r.readCopy(c, 1) })
		}
		check := newChecker(r.history, c.state, func(w *write) bool { return !w.ackedAt.IsZero() && w.ackedAt.Before(c.since) })
		for p, records := range c.state.logs {
			check.checkLog(p, records)
		}
		for _, w := range check.writes {
			if part := *w; check.applied(w) {
				part.effects = slices.DeleteFunc(slices.Clone(w.effects), func(e effect) bool { return e.topic != events })
				check.checkComplete(&part)
			}
		}
		r.report("restored topic "+c.name, check.found)
	}
}

// verifyUndoneDeletion writes to a copy of events, deletes it at once, and requires the same records after its restore.
func (r *run) verifyUndoneDeletion() {
	if !r.uses("topic-restore") || r.uses("tiering") && !r.uses("restore-point") { // that has no scheduled points
		return
	}
	restore := func(name, source string) *topicCopy {
		c := &topicCopy{name: name}
		r.await("undone deletion: "+name+" is restored", func() error {
			res := r.cluster.send(r.ctx, 1, "POST /v1/topics/"+name+"/restore", fmt.Sprintf(`{"source":%q}`, source), jsonType)
			if res.problem.Code == "unknown_restore_point" && source != events {
				r.violate("undone deletion: %v", res.err())
				return nil
			}
			return r.readCopy(c, 1)
		})
		return c
	}
	deleted := restore("deleted", events)
	r.await("the copy has a new record", func() error {
		return cmp.Or(r.cluster.send(r.ctx, 1, "POST /v1/topics/deleted/records", "last").err(), r.readCopy(deleted, 1))
	})
	r.await("the copy is deleted", func() error {
		if res := r.cluster.send(r.ctx, 1, "DELETE /v1/topics/deleted", ""); res.problem.Code != "unknown_topic" {
			return res.err()
		}
		return nil
	})
	if undone := restore("undone", "deleted"); undone.state != nil && !maps.EqualFunc(undone.state.logs, deleted.state.logs, slices.Equal) {
		r.violate("undone deletion: the topic had %v, and now has %v", deleted.state.ranges, undone.state.ranges)
	}
}
