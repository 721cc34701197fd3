package queue

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// retentionConfigs make retention remove the results soon after their time. It deletes only whole segments.
func retentionConfigs(ttl time.Duration) map[string]string {
	return map[string]string{
		"retention.ms": strconv.FormatInt(ttl.Milliseconds(), 10),
		"segment.ms":   strconv.FormatInt(min(max(ttl/4, time.Minute), 24*time.Hour).Milliseconds(), 10),
	}
}

// resultSpec has one partition, as a dead-letter topic has. It overrides the cluster's defaults that would lose results.
func resultSpec(q *Queue) server.TopicSpec {
	spec := deadLetterSpec(ResultTopic(q.Name))
	spec.Configs[topicconfig.Results], spec.Configs[topicconfig.KeyIndex], spec.Configs["retention.bytes"] = "true", "true", "-1"
	for name, value := range retentionConfigs(q.Settings.ResultTTL) {
		spec.Configs[name] = value
	}
	return spec
}

func hasResults(t server.Topic) bool { return t.Configs[topicconfig.Results] == "true" }

// checkHasResults keeps a queue from changing the retention of another application's topic, or writing to it.
func checkHasResults(t server.Topic) error {
	if mirror := t.Configs[topicconfig.Mirror]; mirror != "" {
		return fmt.Errorf("topic %q is read-only, because mirror %s copies it", t.Name, mirror)
	}
	if !hasResults(t) {
		return fmt.Errorf("topic %q exists, but was not created for the queue's results; delete it or rename the queue, "+
			"or set its config %s=true to let the queue set its retention", t.Name, topicconfig.Results)
	}
	return nil
}

// checkResultTopic applies only to a change of the TTL, so that a later change of the topic does not prevent other changes of the queue.
func (c *Catalog) checkResultTopic(ctx context.Context, old, q *Queue) error {
	if q.Settings.ResultTTL == 0 || old != nil && old.Settings.ResultTTL == q.Settings.ResultTTL {
		return nil
	}
	if c.broker == nil {
		return invalid("result_ttl_ms: this node cannot store results")
	}
	t, err := c.o.Cluster.Topic(ResultTopic(q.Name))
	if err != nil {
		spec := resultSpec(q)
		spec.ValidateOnly = true
		if _, _, err := c.o.Cluster.EnsureTopic(ctx, spec); err != nil {
			return fmt.Errorf("result_ttl_ms: %w", err)
		}
	} else if err := checkHasResults(t); err != nil {
		return invalid("result_ttl_ms: %v", err)
	}
	return nil
}

// openResultTopic creates the topic if it is missing.
func (c *Catalog) openResultTopic(ctx context.Context, q *Queue) (server.Topic, error) {
	t, err := c.o.Cluster.Topic(ResultTopic(q.Name))
	if errors.Is(err, server.ErrUnknownTopic) {
		t, _, err = c.o.Cluster.EnsureTopic(ctx, resultSpec(q))
	}
	if err != nil {
		return t, err
	}
	return t, checkHasResults(t)
}

// configureResultTopic precedes the change of the definition, so that no result is deleted before its time.
func (c *Catalog) configureResultTopic(ctx context.Context, q *Queue) error {
	t, err := c.openResultTopic(ctx, q)
	changes := map[string]*string{}
	for name, value := range retentionConfigs(q.Settings.ResultTTL) {
		if t.Configs[name] != value {
			changes[name] = &value
		}
	}
	if err == nil && len(changes) > 0 {
		_, err = c.broker.AlterConfigs(ctx, t.Name, changes)
	}
	return err
}
