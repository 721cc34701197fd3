package queue

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
)

// changeTimeout limits a change, including its attempts after concurrent changes.
const changeTimeout = metalog.ConflictTimeout

// Configure creates or changes a queue. change receives a copy of the settings, or nil if the
// queue does not exist, and is called again after a concurrent change. Equal settings cause no
// write. A missing dead-letter topic is created if it or the topics change.
// On return, all reachable nodes know the result.
func (c *Catalog) Configure(ctx context.Context, name string, change func(current *Settings) (Settings, error),
) (q *Queue, created bool, err error) {
	if err := CheckName(name); err != nil {
		return nil, false, err
	}
	return c.update(ctx, name, func(ctx context.Context, old *Queue) (*Queue, error) { return c.changedBy(ctx, name, old, change) })
}

// changedBy returns the next version of old, which may be nil.
func (c *Catalog) changedBy(ctx context.Context, name string, old *Queue, change func(current *Settings) (Settings, error)) (*Queue, error) {
	var current *Settings
	if old != nil {
		current = new(old.Settings.clone())
	}
	s, err := change(current)
	if err != nil {
		return nil, err
	}
	if old != nil && old.Settings.Where != "" && !old.Settings.Paused && (s.Where != old.Settings.Where || s.Paused) && c.filterEnds != nil {
		c.filterEnds(ctx, old)
	}
	return c.withSettings(ctx, name, old, s)
}

// Validate returns the error with which Configure would reject s, and changes nothing.
func (c *Catalog) Validate(ctx context.Context, name string, s Settings) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if err := c.checkUpgraded(ctx); err != nil {
		return err
	}
	old, _ := c.Lookup(name)
	q, err := c.withSettings(ctx, name, old, s)
	if err != nil {
		return err
	}
	return c.check(ctx, old, q)
}

func (c *Catalog) checkUpgraded(ctx context.Context) error {
	if !c.entries.Allowed(ctx) {
		return fmt.Errorf("%w: upgrade and start all nodes, and remove those that are permanently down; %s",
			ErrNotUpgraded, c.entries.AwaitedNodes(ctx))
	}
	return nil
}

// Reset discards the delivery state of partitions and restarts them at the given offsets, by topic
// and partition. It adds the topics that the queue does not read yet.
func (c *Catalog) Reset(ctx context.Context, name string, offsets map[string]map[int32]int64) error {
	_, _, err := c.update(ctx, name, func(ctx context.Context, old *Queue) (*Queue, error) {
		if old == nil {
			return nil, unknownQueue(name)
		}
		s := old.Settings
		s.Topics = slices.AppendSeq(slices.Clone(s.Topics), maps.Keys(offsets))
		next, err := c.withSettings(ctx, name, old, s)
		if err != nil {
			return nil, err
		}
		return next, c.restart(next, offsets)
	})
	return err
}

// Delete deletes a queue and its delivery state. Its topics and dead letters remain.
func (c *Catalog) Delete(ctx context.Context, name string) error {
	return c.untilNoConflict(ctx, name, func(ctx context.Context, d definition) error {
		if d.version == 0 {
			return unknownQueue(name)
		}
		return c.remove(ctx, name, d.version)
	})
}

func (c *Catalog) remove(ctx context.Context, name string, version uint64) error {
	index, err := c.entries.Set(ctx, name, nil, version, 0)
	if err == nil {
		err = c.entries.AwaitVisible(ctx, index)
	}
	if err != nil {
		return fmt.Errorf("delete queue %q: %w", name, err)
	}
	return nil
}

// untilNoConflict calls attempt with the latest definition until no concurrent change interferes.
func (c *Catalog) untilNoConflict(ctx context.Context, name string, attempt func(context.Context, definition) error) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	return metalog.RetryConflicts(ctx, func() error {
		d, err := c.latest(ctx, name)
		if err != nil {
			return err
		}
		return attempt(ctx, d)
	})
}

// update replaces a queue, which may be nil, with the result of next.
func (c *Catalog) update(ctx context.Context, name string, next func(ctx context.Context, old *Queue) (*Queue, error),
) (q *Queue, created bool, err error) {
	if err := c.checkUpgraded(ctx); err != nil {
		return nil, false, err
	}
	err = c.untilNoConflict(ctx, name, func(ctx context.Context, d definition) (err error) {
		if d.unreadable() {
			return invalid("the stored definition of queue %q cannot be read; delete the queue and create it again", name)
		}
		if q, err = next(ctx, d.queue); err != nil {
			return err
		}
		created = d.queue == nil
		return c.store(ctx, d, q)
	})
	if err != nil {
		return nil, false, err
	}
	if known, ok := c.Lookup(name); ok && bytes.Equal(encodeQueue(known), encodeQueue(q)) {
		q = known
	}
	return q, created, nil
}

func encodeQueue(q *Queue) []byte {
	value, _ := json.Marshal(q) // none of its types can fail
	return value
}

// withSettings validates s, and returns the next version of old, which may be nil.
func (c *Catalog) withSettings(ctx context.Context, name string, old *Queue, s Settings) (*Queue, error) {
	s = s.clone()
	slices.Sort(s.Topics)
	s.Topics = slices.Compact(s.Topics)
	s.orderTopics()
	if s.Push != nil && !s.Paused {
		s.Push.GoneAt = 0
	}
	if s.Push != nil {
		s.Push.ContentType = c.storedContentType(ctx, old, s.Push.ContentType)
	}
	if err := s.Check(name); err != nil {
		return nil, err
	}
	q := &Queue{Name: name}
	if old != nil {
		*q = *old
	} else {
		_, _ = rand.Read(q.ID[:]) // never fails
		q.CreatedAt = c.o.Now().UTC().Truncate(time.Millisecond)
	}
	q.Settings = s
	return q, c.subscribe(ctx, q)
}

// AllowsContentType reports whether every node knows Push.ContentType.
func (c *Catalog) AllowsContentType() bool { return c.entries.Allows(format.WebhookContentType) }

// storedContentType applies the default only when push is turned on, because an endpoint that
// is in use may depend on the types that it has been getting.
func (c *Catalog) storedContentType(ctx context.Context, old *Queue, setting string) string {
	isNew := old == nil || old.Settings.Push == nil
	switch {
	case setting == ContentTypeRecord:
		return ""
	case setting == "" && isNew && c.entries.AwaitAllowed(ctx, format.WebhookContentType):
		return ContentTypeAuto
	}
	return setting
}

// check applies the rules that involve other queues, groups or topics.
func (c *Catalog) check(ctx context.Context, old, q *Queue) error {
	if setting, needs := q.Settings.newestSetting(); setting != "" && !c.entries.AwaitAllowed(ctx, needs) {
		return wireerr.New(fmt.Sprintf("%s is not available until every node is upgraded: upgrade and start all nodes, "+
			"and remove those that are permanently down; %s", setting, c.entries.AwaitedNodes(ctx)), ErrNotUpgraded)
	}
	if size := len(encodeQueue(q)); size > meta.MaxEntry {
		return invalid("the definition of queue %q needs %d bytes, and the limit is %d; divide its topics among several queues",
			q.Name, size, meta.MaxEntry)
	}
	if old == nil {
		if err := c.checkNameIsFree(ctx, q.Name); err != nil {
			return err
		}
	}
	if affectsOthers(old, q) {
		if err := c.checkAgainstOthers(q); err != nil {
			return err
		}
	}
	return cmp.Or(c.checkDeadLetterTopic(ctx, old, q), c.checkResultTopic(ctx, old, q), c.checkKeyIndexes(old, q))
}

// store writes q in place of old. The checks precede the creation of the dead-letter topic, so
// that a rejected request leaves nothing behind.
func (c *Catalog) store(ctx context.Context, old definition, q *Queue) error {
	if err := c.check(ctx, old.queue, q); err != nil {
		return err
	}
	if q.Settings.ResultTTL > 0 && (old.queue == nil || old.queue.Settings.ResultTTL != q.Settings.ResultTTL) {
		if err := c.configureResultTopic(ctx, q); err != nil {
			return fmt.Errorf("result_ttl_ms: %w", err)
		}
	}
	value := encodeQueue(q)
	index, err := old.version, error(nil)
	switch {
	case affectsOthers(old.queue, q):
		// Other changes require no permission on the dead-letter topic, so they must not create it.
		if err := c.ensureDeadLetterTopic(ctx, old.queue, q); err != nil {
			return err
		}
		index, err = c.setGuarded(ctx, q, value, old.version)
	case !bytes.Equal(value, encodeQueue(old.queue)):
		index, err = c.entries.Set(ctx, q.Name, value, old.version, 0)
	}
	if err == nil {
		err = c.entries.AwaitVisible(ctx, index)
	}
	if err != nil {
		return fmt.Errorf("configure queue %q: %w", q.Name, err)
	}
	if old.queue == nil {
		return c.yieldToNewGroup(ctx, q)
	}
	return nil
}

// yieldToNewGroup deletes a new queue if a consumer group has taken its name since check. All live
// coordinators know the queue by now, so no group can do that later.
func (c *Catalog) yieldToNewGroup(ctx context.Context, q *Queue) error {
	inUse := c.checkNameIsFree(ctx, q.Name)
	if !errors.Is(inUse, ErrNameInUse) {
		return inUse
	}
	err := c.untilNoConflict(context.WithoutCancel(ctx), q.Name, func(ctx context.Context, d definition) error {
		if d.queue == nil || d.queue.ID != q.ID {
			return nil
		}
		return c.remove(ctx, q.Name, d.version)
	})
	if err != nil {
		return fmt.Errorf("%w; the new queue may still exist, so delete it: %v", inUse, err)
	}
	return inUse
}

func (c *Catalog) checkNameIsFree(ctx context.Context, name string) error {
	exists, err := c.o.GroupExists(ctx, name)
	switch {
	case err != nil:
		return fmt.Errorf("check whether a consumer group is named %q: %w", name, err)
	case exists:
		return fmt.Errorf("%w: %q; choose another name for the queue, or delete the group first", ErrNameInUse, name)
	}
	return nil
}

// affectsOthers reports whether a change can exceed MaxQueues or close a cycle of dead letters and results.
func affectsOthers(old, q *Queue) bool {
	if old == nil {
		return true
	}
	sameTopics := slices.Equal(q.Settings.Topics, old.Settings.Topics)
	return slices.ContainsFunc(q.outputs(), func(topic string) bool { return !sameTopics || !slices.Contains(old.outputs(), topic) })
}

func (c *Catalog) checkAgainstOthers(q *Queue) error {
	others := slices.DeleteFunc(c.List(), func(other *Queue) bool { return other.Name == q.Name })
	if len(others) >= MaxQueues {
		return fmt.Errorf("%w: the limit is %d; delete queues that are no longer used", ErrTooManyQueues, MaxQueues)
	}
	return checkCycle(q, others)
}

// setGuarded repeats checkAgainstOthers, and writes q only if the result still holds.
func (c *Catalog) setGuarded(ctx context.Context, q *Queue, value []byte, version uint64) (index uint64, err error) {
	select {
	case c.guarded <- struct{}{}:
		defer func() { <-c.guarded }()
	case <-ctx.Done():
		return 0, fmt.Errorf("%w: too many queues are being changed at once", meta.ErrConflict)
	}
	if c.definition(q.Name).version != version { // many workers may create the same queue
		return 0, meta.ErrConflict
	}
	guard, err := c.entries.Guard(ctx)
	if err == nil {
		err = c.checkAgainstOthers(q)
	}
	if err != nil {
		return 0, err
	}
	return c.entries.Set(ctx, q.Name, value, version, guard)
}
