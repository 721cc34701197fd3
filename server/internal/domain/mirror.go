package domain

import (
	"fmt"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// CheckNotMirrored rejects a client's change to a mirrored topic.
func (t Topic) CheckNotMirrored() error {
	mirror := t.Configs[topicconfig.Mirror]
	if mirror == "" {
		return nil
	}
	return MirroredError(mirror, t.Name)
}

// MirroredError is the rejection of a client's change to a topic that a mirror copies.
func MirroredError(mirror, topic string) error {
	return fmt.Errorf("%w: mirror %[2]s copies %[3]q; use the source, or run chronik mirror promote %[2]s",
		partition.ErrMirrored, mirror, topic)
}

// CheckMirroredConfigs rejects a client's changes to the configs of a mirrored topic, except to the idle
// configs that Kafka's reassignment tool sets.
func (t Topic) CheckMirroredConfigs(changes map[string]*string) error {
	for name := range changes {
		if !topicconfig.Idle(name) {
			return t.CheckNotMirrored()
		}
	}
	return nil
}
