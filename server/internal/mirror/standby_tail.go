package mirror

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
)

// asideName names the topic for the records that were taken from another at a time. It has a prefix, so that
// subscriptions and ACLs for the original's prefix do not match it.
func asideName(topic string, at time.Time) string {
	const longest = 249
	name := "uncopied." + at.UTC().Format("20060102-150405.000") + "." + topic
	if len(name) > longest {
		sum := sha256.Sum256([]byte(topic))
		name = fmt.Sprintf("%s-%x", name[:longest-17], sum[:8])
	}
	return name
}

// setAside saves the committed records from each partition's fork on, and returns where its log must end.
func (s *standby) setAside(ctx context.Context, e *hosted.TopicEntry, forks map[int32]int64, at time.Time) (cuts map[int32]int64, _ error) {
	cuts = map[int32]int64{}
	name, saved := asideName(e.Topic.Name, at), false
	for p, fork := range forks {
		o, err := s.o.Broker.Offsets(ctx, e.Topic.Name, p)
		if err != nil {
			return nil, err
		}
		cuts[p] = o.LogEnd
		if fork >= o.LogEnd {
			continue
		}
		var hasRecords bool
		if cuts[p], hasRecords, err = s.planCut(ctx, e, p, fork, o); err != nil {
			return nil, err
		}
		if hasRecords {
			saved = true
			req := logRequest{Partition: source.Partition{Topic: name, Number: p}, From: e.Topic.Name, Offset: max(fork, o.LogStart)}
			if err := s.saveTail(ctx, e, req, o.LogEnd, req.Offset); err != nil {
				return nil, fmt.Errorf("set the uncopied records of %s/%d aside: %w", e.Topic.Name, p, err)
			}
		}
	}
	if !saved {
		return cuts, nil
	}
	return cuts, s.note(ctx, "the records that the source lacks are in topic "+name)
}

// planCut moves the cut below the fork until it leaves no transaction open. The source has the records in between.
func (s *standby) planCut(ctx context.Context, e *hosted.TopicEntry, p int32, fork int64, o partition.Offsets) (cut int64, hasRecords bool, err error) {
	cut = fork
	erases := false
	for end := o.LogEnd; err == nil && max(cut, o.LogStart) < end; {
		from := max(cut, o.LogStart)
		req := server.ReadRequest{Topic: e.Topic.Name, Partition: p, Offset: from, Isolation: partition.ReadUncommitted}
		err = feed.Scan(ctx, s.o.Broker, req, end, func(batch []byte, h record.Header) error {
			hasRecords = hasRecords || h.Count > 0 && !h.Control() && h.NextOffset() > fork
			cut = min(cut, h.BaseOffset)
			_, isErasure, _ := record.ParseErasure(batch)
			erases = erases || isErasure && h.BaseOffset >= fork
			marker, ok, err := record.ParseMarker(batch)
			if ok {
				cut = min(cut, marker.First)
			}
			return err
		})
		end = from
	}
	var compactable int64
	for _, node := range e.Partitions[p].State().Replicas {
		if err == nil && wasCompacted(e) && hasRecords && cut > o.LogStart && compactable <= fork {
			compactable, err = s.callReplica(ctx, node, logRequest{Partition: source.Partition{Topic: e.Topic.Name, Number: p}, Op: opCompactable})
		}
	}
	if erases && err == nil {
		err = s.note(ctx, "the source may lack the last erasures of topic "+e.Topic.Name+"; repeat them there")
	}
	// The tail may have made compaction or a purge remove older records, and objects cannot be truncated. Such a log is copied again.
	if remote, _ := e.Partitions[p].Remote(); cut <= o.LogStart || compactable > fork || erases || remote.End() > cut {
		return 0, hasRecords, err
	}
	// So is a log that would forget the fence token and the producers of its removed records.
	for _, node := range e.Partitions[p].State().Replicas {
		var end int64
		if err == nil {
			end, err = s.callReplica(ctx, node, logRequest{Partition: source.Partition{Topic: e.Topic.Name, Number: p}, Op: opCheckState, Offset: cut})
		}
		if end == stateLost {
			return 0, hasRecords, err
		}
	}
	return cut, hasRecords, err
}

func (s *standby) ensureAside(ctx context.Context, name string, partitions int32) error {
	_, _, err := s.topics.EnsureTopic(ctx, server.TopicSpec{
		Name: name, Partitions: partitions, Configs: map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"},
	})
	return err
}

// saveSchemas keeps the schemas that the source lacks, by id, because records that are set aside may need them.
func (s *standby) saveSchemas(ctx context.Context, at time.Time) error {
	req := logRequest{Partition: source.Partition{Topic: asideName("__schemas", at)}, Op: opFill}
	for _, e := range s.meta.Entries(spaces.Schemas) {
		if !spaces.IsDefinition(e.Space, e.Key) || bytes.Equal(e.Value, s.spaces[e.Space][e.Key]) {
			continue
		}
		id, _ := strconv.ParseInt(path.Base(e.Key), 10, 32)
		var stored *schema.Schema
		if err := s.o.Schemas.View(func(c *schema.Catalog) (err error) { stored, err = c.Schema(int32(id)); return err }); err != nil {
			return err
		}
		d, err := s.o.Schemas.Definition(stored)
		if err := cmp.Or(err, s.ensureAside(ctx, req.Topic, 1)); err != nil {
			return err
		}
		value, _ := json.Marshal(map[string]any{"schemaType": d.Type, "schema": d.Text, "references": d.References}) // these cannot fail
		b := record.NewBuilder(record.CodecNone)
		b.Reset(req.Offset, 0)
		b.Append(at.UnixMilli(), strconv.AppendInt(nil, id, 10), value, nil)
		req.Batch = b.Build(nil)
		if _, err := s.callLeader(ctx, req); err != nil {
			return err
		}
		req.Offset++
	}
	if req.Offset == 0 {
		return nil
	}
	return s.note(ctx, "the schemas that the source lacks are in topic "+req.Topic)
}

// note tells the operator what was done to local data. The status keeps the latest notes, and the log has all.
func (s *standby) note(ctx context.Context, text string) error {
	text = fmt.Sprintf("%.*s", maxText, text)
	return s.update(ctx, func(m *mirrors.Mirror) error {
		if !slices.Contains(m.Standby.SetAside, text) {
			s.o.Logger.Warn("a standby has local data that its source lacks", "mirror", s.name, "detail", text)
			all := append([]string{text}, m.Standby.SetAside...)
			m.Standby.SetAside = shortened(all)
			if !slices.Equal(all, m.Standby.SetAside) {
				m.Standby.SetAside[len(m.Standby.SetAside)-1] = "for the others, run chronik topic list uncopied."
			}
		}
		return nil
	})
}

// saveTail copies the records of a topic from req.Offset on to a set-aside topic, which it trims to start.
func (s *standby) saveTail(ctx context.Context, e *hosted.TopicEntry, req logRequest, end, start int64) error {
	if err := s.ensureAside(ctx, req.Topic, e.Topic.Partitions); err != nil {
		return err
	}
	return s.copyTail(ctx, req, end, start)
}

// copyTail repeats an opSave until its log has reached end, and then trims that log to start.
func (s *standby) copyTail(ctx context.Context, req logRequest, end, start int64) (err error) {
	req.Op = opSave
	for next := int64(-1); err == nil && next < end; {
		last := next
		next, err = s.callLeader(ctx, req)
		if err == nil && next == last {
			err = fmt.Errorf("offset %d cannot be read", next)
		}
	}
	if err == nil {
		_, err = s.callLeader(ctx, logRequest{Partition: req.Partition, Op: opTrim, Offset: start})
	}
	return err
}

// rewind truncates logs, and tells their copiers that the rest is a prefix of the source's.
func (s *standby) rewind(ctx context.Context, e *hosted.TopicEntry, cuts map[int32]int64, link uuid.UUID, caughtUpAt time.Time) error {
	if err := s.truncate(ctx, e, cuts, noNode); err != nil {
		return err
	}
	progress := map[mirrors.ProgressKey]mirrors.Progress{}
	for p, cut := range cuts {
		progress[mirrors.ProgressKey{Link: link, Partition: p}] = mirrors.Progress{CaughtUpAt: caughtUpAt, Epochs: []mirrorspec.Epoch{{Epoch: -1}}}
		if cut == 0 {
			progress[mirrors.ProgressKey{Link: link, Partition: p}] = mirrors.Progress{}
		}
	}
	return s.catalog.SaveProgress(ctx, progress)
}

func noNode(server.NodeID) bool { return false }

// truncate cuts logs in a new leader epoch. It needs every replica, except those on the nodes that it may skip.
func (s *standby) truncate(ctx context.Context, e *hosted.TopicEntry, cuts map[int32]int64, skip func(server.NodeID) bool) error {
	if _, err := s.confirm(ctx); err != nil {
		return err
	}
	var emptied []int32
	epoch, truncates := highestEpoch(e)+1, false
	for p, cut := range cuts {
		if cut == 0 {
			emptied = append(emptied, p)
		}
		req := logRequest{Partition: source.Partition{Topic: e.Topic.Name, Number: p}, Op: opEnd}
		end, err := s.callLeader(ctx, req)
		if err == nil && end > cut {
			req.Epoch, req.Offset, truncates = epoch, cut, true
			err = s.requestCut(ctx, e, req, skip)
		}
		if err != nil {
			return err
		}
	}
	if truncates {
		if err := s.meta.RaiseEpochs(ctx, e.Topic.ID, epoch, emptied...); err != nil {
			return err
		}
	}
	for p, cut := range cuts {
		if err := await(ctx, func() error { return s.checkCut(ctx, e, p, cut, skip) }); err != nil {
			return err
		}
	}
	return nil
}

// requestCut prepares the replicas for the truncation that the request's epoch begins with.
func (s *standby) requestCut(ctx context.Context, e *hosted.TopicEntry, req logRequest, skip func(server.NodeID) bool) error {
	req.Op = opExpectCut
	for _, node := range slices.DeleteFunc(slices.Clone(e.Partitions[req.Number].State().Replicas), skip) {
		if _, err := s.callReplica(ctx, node, req); err != nil {
			return fmt.Errorf("every replica of %s must be running, or be moved to another node: %w", req.Partition, err)
		}
	}
	req.Op = opCut
	_, err := s.callLeader(ctx, req)
	return err
}

// checkCut fails while a replica may have the tail. Even one outside the ISR would take the lead with a longer log.
func (s *standby) checkCut(ctx context.Context, e *hosted.TopicEntry, p int32, cut int64, skip func(server.NodeID) bool) error {
	req := logRequest{Partition: source.Partition{Topic: e.Topic.Name, Number: p}, Op: opEnd}
	for _, node := range slices.DeleteFunc(slices.Clone(e.Partitions[p].State().Replicas), skip) {
		if end, err := s.callReplica(ctx, node, req); err != nil {
			return fmt.Errorf("every replica of %s must be running, or be moved to another node: %w", req.Partition, err)
		} else if end > cut {
			return fmt.Errorf("node %d has not yet truncated %s at offset %d", node, req.Partition, cut)
		}
	}
	return nil
}
