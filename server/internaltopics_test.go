package server

import (
	"errors"
	"testing"
)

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
