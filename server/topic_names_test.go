package server

import (
	"errors"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
)

func TestCheckTopicName(t *testing.T) {
	b, long := newBroker(t, nil), strings.Repeat("a", MaxTopicName)
	good := []string{"t", "A.b_c-9", long, "...", "_x", "__x", "__debezium-heartbeat.inventory", "__consumer_offsets2"}
	bad := []string{"", ".", "..", long + "a", "a b", "a/b", "ä", "a\x00"}
	for _, name := range good {
		if err := b.checkNewName(t.Context(), name); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range bad {
		if err := b.checkNewName(t.Context(), name); !errors.Is(err, ErrInvalidTopic) {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range []string{"__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata"} {
		if err := b.checkNewName(t.Context(), name); !errors.Is(err, ErrReservedTopic) || !ReservedTopic(name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The audit topic's name is reserved only with Options.Audited, and a topic that a client
// created earlier stays the client's.
func TestAuditTopicOfAClient(t *testing.T) {
	b := newBroker(t, nil)
	ctx := t.Context()
	if _, err := b.CreateTopic(ctx, TopicSpec{Name: AuditTopic, Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	b.o.Audited = true
	if err := b.AppendInternal(ctx, AuditTopic, []byte("event")); !errors.Is(err, ErrTopicExists) {
		t.Errorf("an event among a client's records: %v", err)
	}
	if err := b.DeleteTopic(ctx, AuditTopic); err != nil {
		t.Errorf("the client can't delete it: %v", err)
	}
	if _, err := b.CreateTopic(ctx, TopicSpec{Name: AuditTopic, Partitions: 1}); !errors.Is(err, ErrReservedTopic) {
		t.Errorf("a client's topic where there is an audit log: %v", err)
	}
	if _, err := b.EnsureInternalTopic(ctx, TopicSpec{Name: AuditTopic, Partitions: 1}); err != nil {
		t.Error(err)
	}
	if err := b.AppendInternal(ctx, AuditTopic, []byte("event")); err != nil {
		t.Error(err)
	}
}

func TestClientsCannotDeleteACoordinatorsRecords(t *testing.T) {
	const name = "__transaction_state"
	b, ctx := newBroker(t, nil), t.Context()
	topic, err := b.EnsureInternalTopic(ctx, TopicSpec{Name: name, Configs: map[string]string{"cleanup.policy": "compact"}})
	if err != nil {
		t.Fatal(err)
	}
	errs := map[string]error{}
	_, errs["trim"] = b.Trim(ctx, name, 0, 0)
	_, errs["DeleteRecords"] = b.LedLogs().Trim(ctx, name, 0, 0)
	_, errs["forwarded trim"] = b.Local().Trim(ctx, logID(topic.ID, 0), 0)
	_, errs["fence"] = b.SetFence(ctx, name, 0, "token", nil)
	_, errs["forwarded fence"] = b.Local().SetFence(ctx, logID(topic.ID, 0), "token", nil)
	for what, err := range errs {
		if !errors.Is(err, ErrReservedTopic) {
			t.Errorf("%s: %v, want ErrReservedTopic", what, err)
		}
	}
	deletes, both, compact, size := "delete", "compact,delete", "compact", "1048576"
	for i, policy := range []*string{&deletes, &both, nil} {
		if _, err := b.AlterConfigs(ctx, name, map[string]*string{"cleanup.policy": policy}); !errors.Is(err, ErrInvalidConfig) {
			t.Errorf("policy %d: %v, want ErrInvalidConfig", i, err)
		}
	}
	if _, err := b.AlterConfigs(ctx, name, map[string]*string{"cleanup.policy": &compact, "segment.bytes": &size}); err != nil {
		t.Errorf("a harmless change: %v", err)
	}
}

// The broker creates an internal topic once. Clients cannot write to it, grow it or delete it.
func TestInternalTopic(t *testing.T) {
	b := newBroker(t, nil)
	ctx := t.Context()
	spec := TopicSpec{Name: "__share_group_state", Partitions: 2, Configs: map[string]string{"cleanup.policy": "compact"}}
	first, err := b.EnsureInternalTopic(ctx, spec)
	if err != nil || !first.Internal {
		t.Fatal(first, err)
	}
	again, err := b.EnsureInternalTopic(ctx, spec)
	if err != nil || again.ID != first.ID {
		t.Errorf("%+v %v", again, err)
	}
	if _, err := b.EnsureInternalTopic(ctx, TopicSpec{Name: "__clients"}); !errors.Is(err, ErrInvalidTopic) {
		t.Errorf("a name that is no internal one: %v", err)
	}
	_, err = b.BeginRecord(ctx, "__share_group_state", 0, partition.RecordAppend{Key: []byte("k"), Cond: partition.NoConditions})
	if !errors.Is(err, ErrReservedTopic) {
		t.Errorf("a client's record: %v", err)
	}
	if _, err = b.AddPartitions(ctx, "__share_group_state", Growth{Total: 9, Force: true}); !errors.Is(err, ErrReservedTopic) {
		t.Errorf("more partitions: %v", err)
	}
	if err := b.DeleteTopic(ctx, "__share_group_state"); !errors.Is(err, ErrReservedTopic) {
		t.Errorf("deletion: %v", err)
	}
}
