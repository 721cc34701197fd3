package server

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/record"
)

// behindMeta is the metadata of a node that has not applied the newest yet.
type behindMeta struct {
	*soleMeta
	caughtUp bool
}

func (m *behindMeta) Await(context.Context, uint64) error {
	m.caughtUp = true
	return nil
}

func (m *behindMeta) View(f func(*meta.Image)) {
	if m.caughtUp {
		m.soleMeta.View(f)
		return
	}
	f(meta.NewImage())
}

// A restoration that began through one node goes on through another that is behind.
func TestRestorationBegunElsewhere(t *testing.T) {
	t.Parallel()
	sole := &soleMeta{image: meta.NewImage(), applied: func(uint64, []meta.Event) {}, now: time.Now}
	restoreTopic := func() error { // a topic without partitions fails the next check
		_, err := unstartedBroker(&behindMeta{soleMeta: sole}).RestoreTopic(t.Context(), BackupTopic{Name: "t"})
		return err
	}
	if err := restoreTopic(); !errors.Is(err, ErrNotRestoring) {
		t.Errorf("nothing is restored: %v", err)
	}
	if _, err := sole.Propose(t.Context(), &meta.SetEntry{Space: spaces.Restore, Key: spaces.RestoreKey, Value: []byte("backup")}); err != nil {
		t.Fatal(err)
	}
	if err := restoreTopic(); !errors.Is(err, ErrInvalidPartitions) {
		t.Error(err)
	}
}

// A backup brings no users into a cluster whose nodes speak plaintext with each other.
func TestUsersAreRestoredBehindTLS(t *testing.T) {
	t.Parallel()
	sole := &soleMeta{image: meta.NewImage(), applied: func(uint64, []meta.Event) {}, now: time.Now}
	b := unstartedBroker(sole)
	backup := BackupMetadata{Entries: []Entry{{Space: auth.UserSpace, Key: "alice", Value: auth.Encode(auth.User{Name: "alice"})}}}
	for _, peers := range []auth.PeerPolicy{auth.PeersOpen, auth.PeersPrefer, auth.PeersSecured} {
		cmd := &meta.SetEntry{Space: auth.PolicySpace, Key: auth.PolicyKey, Value: auth.Encode(auth.Policy{Peers: peers})}
		if _, err := sole.Propose(t.Context(), cmd); err != nil {
			t.Fatal(err)
		}
		_, err := b.BeginRestore(t.Context(), "backup", backup)
		found := false
		sole.View(func(img *meta.Image) { _, found = img.Entry(auth.UserSpace, "alice") })
		if secured := peers == auth.PeersSecured; found != secured || (err == nil) != secured || err != nil && !errors.Is(err, ErrNodeState) {
			t.Errorf("with the policy %d: %v, %v", peers, found, err)
		}
	}
	// Nor by somebody who has been deleted since he was let in.
	backup.Entries[0].Key = "bob"
	backup.While = []meta.EntryAt{{Space: auth.UserSpace, Key: "admin", Version: 1}}
	_, err := b.BeginRestore(t.Context(), "backup", backup)
	sole.View(func(img *meta.Image) {
		if _, found := img.Entry(auth.UserSpace, "bob"); found || !errors.Is(err, meta.ErrOvertaken) {
			t.Errorf("restored by a former administrator: %v, %v", found, err)
		}
	})
}

func TestRestoreThatFailsHalfwayCountsAsAWrite(t *testing.T) {
	b, ctx := newBroker(t, nil), t.Context()
	if _, err := b.BeginRestore(ctx, "id", BackupMetadata{}); err != nil {
		t.Fatal(err)
	}
	if _, err := b.RestoreTopic(ctx, BackupTopic{ID: TopicID{1}, Name: "t", Partitions: 1, Born: 1, Epochs: []int32{0}}); err != nil {
		t.Fatal(err)
	}
	batch := func(offset int64) []byte {
		var builder record.Builder
		builder.Reset(offset, 0)
		builder.Append(1, nil, []byte("v"), nil)
		return builder.Build(nil)
	}
	corrupt := batch(1)
	corrupt[len(corrupt)-1]++
	for _, tt := range []struct {
		name    string
		batches []byte
		end     int64
		want    error
	}{
		{"wrong offset", batch(5), 0, partition.ErrOffsetConflict},
		{"gap", append(batch(0), batch(2)...), 0, record.ErrInvalid},
		{"cut off", append(batch(0), batch(1)[:20]...), 0, record.ErrShort},
		{"corrupt second batch", append(batch(0), corrupt...), 1, record.ErrCRC},
	} {
		tracked := TrackWrites(ctx)
		if _, err := b.RestorePartition(tracked, "t", 0, tt.batches); !errors.Is(err, tt.want) || MayHaveWritten(tracked) != (tt.end > 0) {
			t.Errorf("%s: may have written: %v, error: %v", tt.name, MayHaveWritten(tracked), err)
		}
		if end, err := b.BeginRestorePartition(ctx, "t", 0, 0, nil); err != nil || end != tt.end {
			t.Errorf("%s: the log ends at %d, want %d: %v", tt.name, end, tt.end, err)
		}
	}
}

func unstartedBroker(m Metadata) *Broker {
	b := New(Options{Now: time.Now, Metrics: telemetry.NewMetrics(telemetry.NewRegistry("test"))})
	b.meta.Open(m)
	return b
}

func TestNumberedSchemasWaitForAgreement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, agree := mixedBroker(t)
		if err := b.meta.ProposeAndAwait(t.Context(), "set up", meta.AgreeOn(byte(format.Schemas))); err != nil {
			t.Fatal(err)
		}
		check := func(entryFormat byte) error {
			_, err := b.BeginRestore(t.Context(), "id", BackupMetadata{Entries: []Entry{{Space: SchemaSpace, Key: "id/1", Value: []byte{entryFormat}}}})
			return err
		}
		if plain, numbered := check(1), check(2); plain != nil || !errors.Is(numbered, ErrNodeState) || b.SchemaEntries().Upgraded() {
			t.Errorf("with a node of 4fbd93f2: format 1: %v; format 2: %v; upgraded: %t", plain, numbered, b.SchemaEntries().Upgraded())
		}
		agree()
		if err := check(2); err != nil || !b.SchemaEntries().Upgraded() {
			t.Errorf("after the upgrade: %v; upgraded: %t", err, b.SchemaEntries().Upgraded())
		}
	})
}

func TestRestoredPushContentTypeWaitsForAgreement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, agree := mixedBroker(t)
		if err := b.meta.ProposeAndAwait(t.Context(), "set up", meta.AgreeOn(byte(format.WebhookContentType-1))); err != nil {
			t.Fatal(err)
		}
		check := func(push string) error {
			_, err := b.BeginRestore(t.Context(), "id", BackupMetadata{Entries: []Entry{
				{Space: spaces.Queues, Key: "a", Value: []byte(`{"settings":{"where":"true"}}`)},
				{Space: spaces.Queues, Key: "b", Value: []byte(`{"settings":{"push":` + push + `}}`)},
			}})
			return err
		}
		const auto = `{"content_type":"auto"}`
		if with, without := check(auto), check(`{}`); !errors.Is(with, ErrNodeState) || without != nil {
			t.Errorf("with a node of 0.4.0: with a content type: %v; without: %v", with, without)
		}
		agree()
		if err := check(auto); err != nil {
			t.Errorf("after the upgrade: %v", err)
		}
	})
}

func TestRestoredParkedJobsWaitForAgreement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ctx := newBroker(t, nil), t.Context()
		apply := func(cmd meta.Command) {
			if err := b.meta.ProposeAndAwait(ctx, "set up", cmd); err != nil {
				t.Fatal(err)
			}
		}
		apply(meta.AgreeOn(byte(format.ParkedJobs - 1)))
		if _, err := b.BeginRestore(ctx, "id", BackupMetadata{}); err != nil {
			t.Fatal(err)
		}
		if _, err := b.RestoreTopic(ctx, BackupTopic{ID: TopicID{1}, Name: staterecord.Topic, Partitions: 1, Born: 1, Epochs: []int32{0}}); err != nil {
			t.Fatal(err)
		}
		apply(&meta.RegisterBroker{ID: 2, Incarnation: [16]byte{3}, Directory: [16]byte{4}})
		restore := func(offset int64, pageVersion byte) error {
			var builder record.Builder
			builder.Reset(offset, 0)
			staterecord.AddHead(&builder, 1, staterecord.Key{}, &staterecord.Head{LeaderEpoch: 2}) // begins like a parked page
			staterecord.AddPage(&builder, 1, staterecord.Key{}, 1, []byte{pageVersion})
			_, err := b.RestorePartition(ctx, staterecord.Topic, 0, builder.Build(nil))
			return err
		}
		if plain, parked := restore(0, 1), restore(2, 2); plain != nil || !errors.Is(parked, ErrNodeState) {
			t.Errorf("with a node of 0.4.0: page version 1: %v; version 2: %v", plain, parked)
		}
		apply(meta.AgreeOn(byte(format.ParkedJobs)))
		if err := restore(2, 2); err != nil {
			t.Errorf("after the upgrade: %v", err)
		}
	})
}

func TestRestoredStreamsWaitForAgreement(t *testing.T) {
	closing := record.NewBuilder(record.CodecNone)
	closing.AddAttributes(record.MarkStream)
	closing.Append(1, []byte("k"), []byte("v"), nil)
	marker := record.Erasure{Keys: make([]record.KeyDigest, 1)}
	for _, batch := range [][]byte{closing.Build(nil), marker.Batch()} {
		synctest.Test(t, func(t *testing.T) {
			b, ctx := newBroker(t, nil), t.Context()
			apply := func(cmd meta.Command) {
				if err := b.meta.ProposeAndAwait(ctx, "set up", cmd); err != nil {
					t.Fatal(err)
				}
			}
			apply(meta.AgreeOn(byte(format.Erasures - 1)))
			if _, err := b.BeginRestore(ctx, "id", BackupMetadata{}); err != nil {
				t.Fatal(err)
			}
			if _, err := b.RestoreTopic(ctx, BackupTopic{ID: TopicID{1}, Name: "t", Partitions: 1, Born: 1, Epochs: []int32{0}}); err != nil {
				t.Fatal(err)
			}
			apply(&meta.RegisterBroker{ID: 2, Incarnation: [16]byte{3}, Directory: [16]byte{4}})
			record.Place(batch, 0, 0)
			if _, err := b.RestorePartition(ctx, "t", 0, batch); !errors.Is(err, ErrNodeState) {
				t.Errorf("with a node of 0.5.0: %v", err)
			}
			apply(meta.AgreeOn(byte(format.Erasures)))
			if _, err := b.RestorePartition(ctx, "t", 0, batch); err != nil {
				t.Errorf("after the upgrade: %v", err)
			}
		})
	}
}
