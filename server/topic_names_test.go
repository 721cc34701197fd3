package server

import (
	"errors"
	"testing"
)

func TestCheckTopicName(t *testing.T) {
	long := make([]byte, MaxTopicName)
	for i := range long {
		long[i] = 'a'
	}
	good := []string{"t", "A.b_c-9", string(long), "...", "_x", "__x", "__debezium-heartbeat.inventory", "__consumer_offsets2"}
	bad := []string{"", ".", "..", string(long) + "a", "a b", "a/b", "ä", "a\x00"}
	for _, name := range good {
		if err := checkClientName(name); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range bad {
		if err := checkClientName(name); !errors.Is(err, ErrInvalidTopic) {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range []string{"__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata"} {
		if err := checkClientName(name); !errors.Is(err, ErrReservedTopic) || !ReservedTopic(name) {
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
