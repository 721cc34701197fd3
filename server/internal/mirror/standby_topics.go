package mirror

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// copyTopics deletes, creates, grows and configures the local topics, and links them for the copiers.
func (s *standby) copyTopics(ctx context.Context, m *mirrors.Mirror) error {
	names := slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(s.sourceTopics)), maps.Keys(m.Topics)))))
	if len(s.sourceTopics) > maxTopics {
		return fmt.Errorf("the source has %d topics, and the limit is %d", len(s.sourceTopics), maxTopics)
	}
	if err := s.freeIDs(ctx, m); err != nil {
		return err
	}
	x := topicSync{runner: s.runner, m: m}
	var failures []string
	for round := range slices.Chunk(names, topicsPerRound) {
		results, errs := make([]mirrors.Topic, len(round)), make([]error, len(round))
		_ = forEach(len(round), func(i int) error { results[i], errs[i] = s.copyTopic(ctx, m, round[i]); return nil })
		if err := x.store(ctx, round, results); err != nil {
			return err
		}
		for i, err := range errs {
			if err != nil {
				failures = append(failures, fmt.Sprintf("%s: %v", round[i], err))
			}
		}
	}
	if len(failures) > 0 {
		return errors.New(listed(failures))
	}
	return nil
}

// forEach calls f concurrently for the numbers below n, and returns the first error.
func forEach(n int, f func(i int) error) error {
	var g errgroup.Group
	g.SetLimit(2 * parallelTopics)
	for i := range n {
		g.Go(func() error { return f(i) })
	}
	return g.Wait()
}

// copyTopic returns the topic's new entry, which is zero if the source has deleted it.
func (s *standby) copyTopic(ctx context.Context, m *mirrors.Mirror, name string) (t mirrors.Topic, err error) {
	t = m.Topics[name]
	there, exists := s.sourceTopics[name]
	if t.LocalID != there.ID {
		if t.Linked() && s.localTopic(t) != nil {
			s.o.Logger.Info("a standby deletes a topic that its source has deleted", "mirror", s.name, "topic", name)
			if err := s.topics.DeleteTopic(ctx, name); err != nil {
				return t, err
			}
		}
		t = mirrors.Topic{}
	}
	if !exists {
		return mirrors.Topic{}, nil
	}
	spec, skipped := s.specOf(name, there, &m.Settings)
	t.Source, t.Partitions, t.SkippedConfigs = mirrorspec.Identity{ClusterID: m.SourceClusterID, TopicID: there.ID}, there.Partitions, skipped
	err = s.ensureTopic(ctx, m, there, spec)
	local := s.replicas.Cache().TopicByID(server.TopicID(there.ID))
	if err != nil || local == nil {
		err = cmp.Or(err, server.ErrUnknownTopic)
		t.Stop = createFailed(err)
		return t, err
	}
	t.Stop = mirrors.Stop{}
	if !t.Linked() {
		t.Link, t.LocalID, t.Since, t.Initial = linkOf(m, there.ID), there.ID, s.now(), there.Partitions
	}
	err = s.alterTopic(ctx, local, spec.Configs, there.Partitions)
	// The source may trim its markers before they are copied, and still waits for a report.
	if err == nil && there.Erases && !local.Limits.Erases && s.meta.Allows(format.Erasures) {
		_, err = s.meta.Commit(ctx, &meta.SetEntry{Space: spaces.KeyUses, Key: topicmeta.ErasedEntry(local.Topic.ID), Value: []byte{1}})
	}
	values := &cmp.Or(s.localTopic(t), local).Values
	t.Traits = mirrors.Traits{Chronik: true, Standby: true, Compacted: t.Compacted || there.WasCompacted || values.Compact}
	if t.Compacted {
		t.DeleteRetention = values.DeleteRetention
	}
	return t, err
}

// linkOf is known before the link is stored, so that an adoption can record its progress.
func linkOf(m *mirrors.Mirror, topic uuid.UUID) uuid.UUID {
	return uuid.NewSHA1(m.ID, binary.AppendVarint(topic[:], m.Standby.AdoptedAt.UnixMilli()))
}

// specOf omits the configs that need more nodes than this cluster has, or an object store.
func (s *standby) specOf(name string, there feed.Topic, settings *mirrorspec.Settings) (spec server.TopicSpec, skipped []string) {
	spec = server.TopicSpec{
		Name: name, Partitions: cmp.Or(there.Born, there.Partitions), Configs: map[string]string{},
		ReplicationFactor: cmp.Or(settings.ReplicationFactor, min(there.Replication, int16(len(s.meta.MemberIDs())))),
	}
	replicas, _ := s.o.Broker.ReplicationDefaults()
	replicas = cmp.Or(int(spec.ReplicationFactor), replicas)
	if local, err := s.replicas.Cache().Topic(name); err == nil {
		replicas = int(local.Topic.ReplicationFactor)
	}
	for _, config := range slices.Sorted(maps.Keys(there.Configs)) {
		value := there.Configs[config]
		switch number, _ := strconv.Atoi(value); {
		case config == topicconfig.Mirror || !readonly.CopiesConfig(config):
		case tiering(config) && !s.o.HasObjectStore, config == "min.insync.replicas" && number > replicas:
			skipped = append(skipped, config+"="+value)
		default:
			spec.Configs[config] = value
		}
	}
	return spec, skipped
}

// ensureTopic creates a topic with the source's id. It sets a local one aside that has the name.
func (s *standby) ensureTopic(ctx context.Context, m *mirrors.Mirror, there feed.Topic, spec server.TopicSpec) error {
	id := server.TopicID(there.ID)
	if local, _ := s.replicas.Cache().Topic(spec.Name); local != nil && local.Topic.ID == id {
		return nil
	} else if local != nil {
		if _, err := s.setAside(ctx, local, byPartition(make([]int64, len(local.Partitions))), local.Topic.CreatedAt); err != nil {
			return err
		}
		if err := s.topics.DeleteTopic(ctx, spec.Name); err != nil {
			return err
		}
	}
	_, err := s.topics.CreateTopicWithID(ctx, id, spec)
	return err
}

// checkAllRunning precedes a copy that may bring back the id of a topic that was deleted here. A node that was offline
// from the deletion until then would keep the old log.
func (s *standby) checkAllRunning() error {
	nodes := s.meta.Registered()
	if i := slices.IndexFunc(nodes, s.meta.Fenced); i >= 0 {
		return fmt.Errorf("every node must be running for a first copy or an adoption; start node %d, or remove it", nodes[i])
	}
	return nil
}

// freeIDs waits until nothing remains of the deleted topics whose ids the source has.
func (s *standby) freeIDs(ctx context.Context, m *mirrors.Mirror) error {
	missing := map[server.TopicID]bool{}
	var retired []string
	for _, there := range s.sourceTopics {
		id := server.TopicID(there.ID)
		if s.replicas.Cache().TopicByID(id) == nil {
			missing[id] = true
		}
		if s.meta.Retired(id) {
			retired = append(retired, hex.EncodeToString(id[:]))
		}
	}
	if err := cmp.Or(s.meta.ReleaseRetired(ctx, retired), s.meta.DeleteOrphanedRanges(ctx)); err != nil || len(missing) == 0 {
		return err
	}
	nodes, first := s.meta.Registered(), m.Standby.SourceMark == 0
	if err := s.checkAllRunning(); err != nil && first {
		return err
	}
	return forEach(len(nodes), func(i int) error {
		return await(ctx, func() error {
			if !first && s.meta.Fenced(nodes[i]) { // an offline node must not delay later topics
				return nil
			}
			ctx, cancel := context.WithTimeout(ctx, reportTimeout)
			defer cancel()
			res, err := s.call(ctx, nodes[i], request{Version: s.meta.Status().Applied, Deleted: true})
			if slices.ContainsFunc(res.Deleted, func(id server.TopicID) bool { return missing[id] }) {
				return fmt.Errorf("node %d is still removing the logs of a deleted topic", nodes[i])
			}
			return err
		})
	})
}

func (s *standby) alterTopic(ctx context.Context, local *hosted.TopicEntry, configs map[string]string, partitions int32) (err error) {
	changes := configChanges(local.Topic.Configs, configs)
	if local.Values.Tiering.Enabled && configs[topicconfig.RemoteStorage] != "true" { // disabling it would delete records
		maps.DeleteFunc(changes, func(name string, _ *string) bool { return tiering(name) })
	}
	if len(changes) > 0 {
		_, err = s.topics.AlterConfigs(ctx, local.Topic.Name, changes)
	}
	if err == nil && local.Topic.Partitions < partitions {
		_, err = s.topics.AddPartitions(ctx, local.Topic.Name, server.Growth{Total: partitions, Force: true})
	}
	return err
}
