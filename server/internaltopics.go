package server

import (
	"fmt"
	"strings"
)

// checkNotInternal rejects a client's operation on the log of an internal topic.
func (b *Broker) checkNotInternal(topic, doing string) error {
	if e, err := b.dir.topic(topic); err == nil && e.topic.Internal {
		return fmt.Errorf("%s %q: %w: it is an internal topic", doing, topic, ErrReservedTopic)
	}
	return nil
}

// CheckCleanupPolicy rejects config changes that would let retention delete the state
// that a coordinator keeps in the topic. A nil value resets a config to its default.
func (t Topic) CheckCleanupPolicy(changes map[string]*string) error {
	policy, changed := changes["cleanup.policy"]
	if !changed || !t.Internal || !ReservedTopic(t.Name) || policy != nil && strings.TrimSpace(*policy) == "compact" {
		return nil
	}
	return fmt.Errorf("%w: cleanup.policy of the internal topic %s must be compact", ErrInvalidConfig, t.Name)
}
