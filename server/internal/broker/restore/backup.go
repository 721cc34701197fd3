package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// BackupTopic is the metadata of a topic in a backup.
type BackupTopic struct {
	ID         domain.TopicID
	Name       string
	Partitions int32
	// Replication is the replication factor if it was set explicitly, and otherwise 0.
	Replication int16
	Configs     map[string]string
	CreatedAt   time.Time
	// Born is how many partitions the topic was created with.
	Born int32
	// Epochs, set only for a restore, is each partition's first leader epoch. It exceeds those of its batches.
	Epochs []int32
}

// Producer maps the name of an HTTP producer to its producer id.
type Producer = meta.Producer

// BackupMetadata is the cluster metadata in a backup. It does not include records or groups.
type BackupMetadata struct {
	ClusterID string
	Configs   map[string]string // of the cluster
	Topics    []BackupTopic     // without internal ones, and those whose restore is incomplete
	Entries   []domain.Entry
	Producers []Producer
	// NextProducer is the lowest producer id that has not been allocated.
	NextProducer int64
	// While, set only for a restore, lists the entries that authorized restoring users and permissions. Those writes
	// fail if one of the entries has changed; see meta.SetEntry.
	While []meta.EntryAt
	// Internal are the internal topics, and Applied is the index of the metadata log
	// that the node had applied. A restore ignores both.
	Internal []BackupTopic
	Applied  uint64
}

// RedactSecrets removes the secrets of all definitions, and the unreadable definitions that may have some.
func (m *BackupMetadata) RedactSecrets() { m.Entries = spaces.Redact(m.Entries, spaces.All()...) }

// BackupMetadata returns a snapshot of the metadata that includes every change acknowledged before the call.
func (rs *Restorer) BackupMetadata(ctx context.Context) (m BackupMetadata, err error) {
	if err := rs.meta.AwaitCommitted(ctx); err != nil {
		return m, fmt.Errorf("back up the metadata: %w", err)
	}
	m = NewLocalData(rs.o, rs.meta.Metadata, nil).KnownMetadata()
	// A backup would treat a listed topic as deleted if this node did not serve it yet.
	if err := rs.meta.AwaitApplied(ctx); err != nil {
		return m, fmt.Errorf("back up the metadata: %w", err)
	}
	return m, nil
}

// LocalData reads a node's own metadata and logs. It needs no controller, leadership or started broker.
type LocalData struct {
	o     *domain.Options
	meta  metalog.Metadata
	store *plog.Store
}

// NewLocalData returns a reader of m and store.
func NewLocalData(o *domain.Options, m metalog.Metadata, store *plog.Store) LocalData {
	return LocalData{o: o, meta: m, store: store}
}

// KnownMetadata returns this node's metadata without contacting the controller, so it may be stale.
func (d LocalData) KnownMetadata() (m BackupMetadata) {
	now := d.o.Now().UnixMilli()
	m.Applied = d.meta.Status().Applied
	d.meta.View(func(img *meta.Image) {
		m.ClusterID, m.Configs = img.ClusterID(), maps.Clone(img.ClusterConfigs())
		maps.DeleteFunc(m.Configs, nodes.OfOneNode) // elsewhere the id is another node's
		m.Producers, m.NextProducer = img.Producers(now)
		for _, e := range img.AllEntries() {
			if spaces.Of(e.Space).BackedUp() && e.Space != spaces.Origins { // origins are added with their topics
				m.Entries = append(m.Entries, e)
			}
		}
		topics, _ := img.Topics("", "", 0)
		for _, t := range topics {
			if t.Internal {
				m.Internal = append(m.Internal, DescribeTopic(t))
			} else if state, _ := img.TopicRestore(t.ID); !state.Incomplete() {
				m.Topics = append(m.Topics, DescribeTopic(t))
				m.Entries = append(m.Entries, topicmeta.OriginsForBackup(img, t.ID, t.Configs)...)
			}
		}
	})
	return m
}

// Copy holds the offsets of this node's replica of a partition, and batches that were read from it.
type Copy struct {
	Start, End  int64
	LeaderEpoch int32 // of the last batch, 0 if there is none
	Batches     []byte
}

// Copy reads this node's replica from an offset on, including uncommitted records; see server.Broker.Copy.
func (d LocalData) Copy(topic string, p int32, from int64, maxBytes int) (c Copy, err error) {
	var id plog.ID
	assigned := false
	d.meta.View(func(img *meta.Image) {
		switch t, ok := img.Topic(topic); {
		case !ok:
			err = fmt.Errorf("%w: %q", domain.ErrUnknownTopic, topic)
		case p < 0 || int(p) >= len(t.Partitions):
			err = fmt.Errorf("%w: %s/%d", domain.ErrUnknownPartition, topic, p)
		default:
			id, assigned = domain.LogID(t.ID, p), slices.Contains(t.Partitions[p].Replicas, d.o.Node)
		}
	})
	if err != nil {
		return c, err
	}
	log, used := d.store.Log(id)
	if !used {
		if !assigned {
			err = fmt.Errorf("%w: node %d has no replica of %s/%d", domain.ErrUnknownPartition, d.o.Node, topic, p)
		}
		return c, err
	}
	c = Copy{Start: log.StartOffset(), End: log.FlushedOffset(), LeaderEpoch: max(log.LastEpoch(), 0)}
	if from >= c.End || from == partition.NoOffset {
		return c, nil
	}
	if c.Batches, err = log.Read(from, c.End, min(max(maxBytes, 1), domain.MaxReadBytes)); err != nil {
		err = fmt.Errorf("read the replica of %s/%d: %w", topic, p, err)
	}
	return c, err
}

// DescribeTopic returns what a backup stores about a topic.
func DescribeTopic(t *meta.Topic) BackupTopic {
	b := BackupTopic{
		ID: t.ID, Name: t.Name, Partitions: int32(len(t.Partitions)), Configs: maps.Clone(t.Configs),
		CreatedAt: time.UnixMilli(t.CreatedMs).UTC(), Born: t.Born,
	}
	if t.RFExplicit {
		b.Replication = int16(t.ReplicationFactor())
	}
	return b
}
