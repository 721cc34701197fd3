package continuous

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/internal/backup/uploader"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
)

const (
	// partitionTimeout ends the wait for a partition that commits nothing, for example because a replica hangs.
	partitionTimeout = 10 * time.Second
	fetchBytes       = 1 << 20
)

// source gives package backup what it gets from the HTTP API in a full backup. It serves one attempt.
type source struct {
	*scheduler
	attempt string
	began   time.Time
	room    atomic.Int64 // how many more bytes its temporary files may take
	epochs  sync.Map     // client.TopicPartition to the leader epoch in which its end was first chosen

	uploadedKeys []string // in meta.RetiredSpace
	deletedErr   error    // of one of the other deleted topics
}

func (c *scheduler) newSource() (*source, error) {
	_, free, err := c.o.Broker.DiskSpace()
	s := &source{scheduler: c, attempt: rand.Text(), began: time.Now()}
	s.room.Store(free / 2)
	return s, err
}

// accept checks data that a leader has returned in an epoch. After an election, its log may have other records.
func (s *source) accept(p client.TopicPartition, epoch int32, data []byte) error {
	if first, pinned := s.epochs.Load(p); pinned && first != epoch {
		return restorepoint.LeaderChanged()
	}
	if s.room.Add(-int64(len(data))) < 0 {
		return errors.New("its temporary files would take more than half of the controller's free disk space: add space")
	}
	return nil
}

func (s *Service) metadata(ctx context.Context) (server.BackupMetadata, error) {
	m, err := s.o.Broker.BackupMetadata(ctx)
	if err == nil && s.meta.RestoreInProgress() {
		err = fmt.Errorf("%w: a backup is being restored into this cluster; finish that first", server.ErrNodeState)
	}
	return m, err
}

// fingerprint changes with everything that a point contains. empty is set if that is nothing.
func (s *Service) fingerprint(ctx context.Context) (_ string, empty bool, err error) {
	m, err := s.metadata(ctx)
	if err != nil {
		return "", false, err
	}
	var partitions []server.PartitionOffsets
	for _, t := range slices.Concat(m.Topics, m.Internal) {
		for p := range t.Partitions {
			partitions = append(partitions, server.PartitionOffsets{Topic: t.Name, Partition: p})
		}
	}
	for _, name := range [...]string{domain.AuditTopic, domain.WebhookHistoryTopic} { // no point contains them
		if t, err := s.o.Broker.Topic(name); err == nil && t.Internal {
			partitions = slices.DeleteFunc(partitions, func(p server.PartitionOffsets) bool { return p.Topic == name })
		}
	}
	ctx, cancel := context.WithTimeout(ctx, partitionTimeout)
	defer cancel()
	s.o.Broker.ListOffsets(ctx, partitions, false)
	if slices.ContainsFunc(partitions, func(p server.PartitionOffsets) bool { return !p.Known }) {
		return rand.Text(), false, nil
	}
	m.Applied, m.Internal = 0, nil
	for i := range m.Entries {
		m.Entries[i].Value = nil // its version changes with it
	}
	sum := sha256.New()
	for _, key := range s.o.Keys("") { // a new secret file needs a point that it can decrypt
		sum.Write([]byte(key.Fingerprint))
	}
	err = errors.Join(json.NewEncoder(sum).Encode(m), json.NewEncoder(sum).Encode(partitions))
	return fmt.Sprintf("%x", sum.Sum(nil)), len(m.Topics)+len(m.Entries)+len(m.Configs) == 0, err
}

func (s *source) Backup(ctx context.Context) (client.ClusterBackup, error) {
	m, err := s.metadata(ctx)
	b := client.ClusterBackup{
		ClusterID: m.ClusterID, Configs: nonNil(m.Configs), NextProducer: m.NextProducer,
		Entries: entryBackups(queue.PrepareBackup(m.Entries, true)), Producers: []client.ProducerBackup{},
	}
	for _, t := range m.Topics {
		b.Topics = append(b.Topics, topicBackup(t))
	}
	for _, p := range m.Producers {
		b.Producers = append(b.Producers, client.ProducerBackup{Name: p.Name, ID: p.ID, ExpiresAt: time.UnixMilli(p.ExpiresMs).UTC()})
	}
	return b, err
}

func topicBackup(t server.BackupTopic) client.TopicBackup {
	return client.TopicBackup{
		ID: uuid.UUID(t.ID).String(), Name: t.Name, Partitions: t.Partitions, Replication: t.Replication,
		Configs: nonNil(t.Configs), CreatedAt: t.CreatedAt, Born: t.Born,
	}
}

func entryBackups(entries []server.Entry) []client.EntryBackup {
	list := make([]client.EntryBackup, len(entries))
	for i, e := range entries {
		list[i] = client.EntryBackup{Space: e.Space, Key: e.Key, Value: e.Value}
	}
	return list
}

func nonNil(configs map[string]string) map[string]string {
	if configs == nil {
		return map[string]string{}
	}
	return configs
}

func (s *source) Topic(_ context.Context, name string) (client.Topic, error) {
	t, err := s.o.Broker.Topic(name)
	return client.Topic{
		ID: uuid.UUID(t.ID).String(), Name: t.Name, Partitions: t.Partitions, Configs: nonNil(t.Configs), CreatedAt: t.CreatedAt,
	}, translate(err)
}

// translate gives an error the code by which package backup recognizes it.
func translate(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, server.ErrUnknownTopic), errors.Is(err, server.ErrUnknownPartition):
		return &client.Problem{Code: "unknown_topic", Detail: err.Error()}
	case errors.Is(err, partition.ErrOffsetTrimmed):
		return &client.Problem{Code: "offset_trimmed", Detail: err.Error()}
	}
	return restorepoint.PartitionError{Err: err, Moving: errors.Is(err, partition.ErrNotLeader) || errors.Is(err, partition.ErrOffsetNotAvailable)}
}

// leader fails without waiting for an election, because many partitions may be offline.
func (s *source) leader(topic string, p int32) (server.NodeID, error) {
	info, err := s.o.Broker.PartitionState(topic, p)
	if err == nil && info.ServingLeader() == 0 {
		err = server.ErrNoLeader
	}
	return info.ServingLeader(), err
}

// checkCommits fails without waiting if a partition has records that too few in-sync replicas keep from being committed.
func (s *source) checkCommits(ctx context.Context, topic string, p int32) error {
	e, entry, err := s.replicas.Cache().Partition(topic, p)
	if err != nil {
		return err
	}
	if state := entry.State(); len(state.ISR) >= s.replicas.MinISR(e, state) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, partitionTimeout)
	defer cancel()
	list := []server.PartitionOffsets{{Topic: topic, Partition: p}}
	if s.o.Broker.ListOffsets(ctx, list, false); !list[0].Known || list[0].Offsets.LogEnd > list[0].Offsets.HighWatermark {
		return errors.New("it has fewer in-sync replicas than min.insync.replicas")
	}
	return nil
}

func callLeader[T any](ctx context.Context, s *source, topic string, p int32, call func(context.Context, string, int32) (T, error)) (v T, err error) {
	ctx, cancel := context.WithTimeout(ctx, partitionTimeout)
	defer cancel()
	if _, err = s.leader(topic, p); err == nil {
		err = s.checkCommits(ctx, topic, p)
	}
	if err == nil {
		v, err = call(ctx, topic, p)
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("its leader did not respond within %v, and may have too few in-sync replicas", partitionTimeout)
	}
	return v, translate(err)
}

func (s *source) LeaderEpoch(ctx context.Context, topic string, p int32) (int32, error) {
	o, err := callLeader(ctx, s, topic, p, s.o.Broker.Offsets)
	return o.LeaderEpoch, err
}

func (s *source) Offsets(ctx context.Context, topic string, p int32) (start, end int64, err error) {
	o, err := callLeader(ctx, s, topic, p, s.o.Broker.Offsets)
	return o.LogStart, o.HighWatermark, err
}

func (s *source) BackupPoint(ctx context.Context, topic string, p int32) (client.BackupPoint, error) {
	at, err := callLeader(ctx, s, topic, p, s.o.Broker.BackupPoint)
	if name := (client.TopicPartition{Topic: topic, Partition: p}); err == nil {
		s.epochs.LoadOrStore(name, at.LeaderEpoch)
		err = s.accept(name, at.LeaderEpoch, at.State)
	}
	return client.BackupPoint{Start: at.LogStart, End: at.End, LeaderEpoch: at.LeaderEpoch, State: at.State}, err
}

func (s *source) Fetch(ctx context.Context, f client.FetchRequest) (client.Fetched, error) {
	res, err := callLeader(ctx, s, f.Topic, f.Partition, func(ctx context.Context, topic string, p int32) (server.ReadResult, error) {
		res, err := s.o.Broker.Read(ctx, server.ReadRequest{
			Topic: topic, Partition: p, Offset: f.Offset, MaxBytes: fetchBytes, Isolation: partition.ReadUncommitted,
		})
		if err == nil && uuid.UUID(res.TopicID).String() != f.TopicID {
			err = server.ErrUnknownTopic
		}
		return res, err
	})
	if err == nil {
		err = s.accept(client.TopicPartition{Topic: f.Topic, Partition: f.Partition}, res.Offsets.LeaderEpoch, res.Batches)
	}
	return client.Fetched{Batches: res.Batches, HighWatermark: res.Offsets.HighWatermark, LogStart: res.Offsets.LogStart}, err
}

// Upload has no timeout, because a backlog can take hours. It ends if the leader changes.
func (s *source) Upload(ctx context.Context, topicID string, p int32, what restorepoint.Upload) (restorepoint.Uploaded, error) {
	log := domain.LogID(server.TopicID(uuid.MustParse(topicID)), p)
	return s.send(ctx, uploader.Request{Upload: what, Log: log, Attempt: s.attempt, Listing: cmp.Or(s.listings[logobject.Dir(topicID, p)], s.listing)})
}

func (s *source) send(ctx context.Context, req uploader.Request) (none restorepoint.Uploaded, _ error) {
	p := req.Log.Partition
	topic, err := s.o.Broker.TopicByID(req.Log.Topic)
	if err != nil {
		return none, translate(err)
	}
	leader, err := s.leader(topic.Name, p)
	if err == nil {
		err = s.checkCommits(ctx, topic.Name, p)
	}
	if err != nil {
		return none, translate(err)
	}
	ctx, stop := retry.While(ctx, pollInterval, func() bool { now, _ := s.leader(topic.Name, p); return now == leader }, partition.ErrNotLeader)
	defer stop()
	for {
		res, err := s.call(ctx, leader, request{Upload: &req})
		if _, deleted := s.o.Broker.TopicByID(topic.ID); err != nil {
			return none, translate(cmp.Or(deleted, fmt.Errorf("node %d: %w", leader, err)))
		} else if res.Uploaded != nil {
			return *res.Uploaded, nil
		}
	}
}

// keyUses implements backup.PointOptions.KeyUses.
func (s *source) keyUses(topicID string) uint8 {
	if t := s.replicas.Cache().TopicByID(server.TopicID(uuid.MustParse(topicID))); t != nil {
		return uint8(t.KeyUses & (topicmeta.KeysErased | topicmeta.KeysEnd))
	}
	return 0
}

func (*source) GroupPartition(group string, n int32) int32 { return coordinator.PartitionOf(group, n) }

func (s *source) Confirm(ctx context.Context) error { return s.confirmOwner(ctx) }

// pack implements backup.PointOptions.Pack. The uploads that follow repeat whatever fails.
func (s *source) pack(ctx context.Context) {
	if !s.mayPack() {
		return
	}
	var wg sync.WaitGroup
	var packs atomic.Int64
	for _, node := range s.liveNodes() {
		wg.Go(func() {
			ctx, stop := retry.While(ctx, pollInterval, func() bool { return slices.Contains(s.liveNodes(), node) }, server.ErrUnavailable)
			defer stop()
			for {
				res, err := s.call(ctx, node, request{Upload: &uploader.Request{Pack: true, Attempt: s.attempt}})
				if err != nil {
					return
				} else if res.Uploaded != nil {
					packs.Add(int64(res.Uploaded.Packs))
					return
				}
			}
		})
	}
	wg.Wait()
	s.newPacks += int(packs.Load())
}
