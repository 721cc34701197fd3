package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
)

// audited calls change, which modifies a queue, and writes the returned detail to the audit log unless it is empty. A
// failed change is recorded only if it may still have taken effect.
func (c *call) audited(ctx context.Context, change func(context.Context) (detail string, err error)) error {
	who := c.identityOrAnonymous() // read first: the credentials may be revoked during the change
	ctx = server.TrackWrites(ctx)
	detail, err := change(ctx)
	if audit := c.frame.c.k.ext.changes; audit != nil && detail != "" && (err == nil || server.MayHaveWritten(ctx)) {
		audit.RecordChange(who, detail, err != nil)
	}
	return err
}

// configureQueue is QueueCatalog.Configure with an audit event.
func (c *call) configureQueue(ctx context.Context, name string, change func(*queue.Settings) (queue.Settings, error),
) (q *queue.Queue, err error) {
	err = c.audited(ctx, func(ctx context.Context) (detail string, err error) {
		q, _, err = c.frame.c.k.queues.Catalog.Configure(ctx, name, func(current *queue.Settings) (queue.Settings, error) {
			before := auditedSettings(new(settingsOrDefaults(current))) // take a snapshot: change may modify current
			s, err := change(current)
			if detail = ""; err == nil {
				detail = describeQueueChange(name, current == nil, before, auditedSettings(&s))
			}
			return s, err
		})
		return detail, err
	})
	return q, err
}

// auditedSettings lists the settings that a Kafka client can change, as NAME=VALUE.
func auditedSettings(s *queue.Settings) []string {
	list := []string{"topics=" + strings.Join(s.Topics, ",")}
	for _, c := range shareConfigs() {
		value, _ := c.value(s)
		list = append(list, c.name+"="+value)
	}
	return list
}

func describeQueueChange(name string, created bool, before, after []string) string {
	changed := strings.Join(slices.DeleteFunc(after, func(s string) bool { return slices.Contains(before, s) }), " ")
	switch {
	case created:
		return strings.TrimSuffix(fmt.Sprintf("create queue %q: %s", name, changed), ": ")
	case changed != "":
		return fmt.Sprintf("alter queue %q: %s", name, changed)
	}
	return ""
}

// maxAuditedOffsets limits the number of partitions that the audit event of an offset reset lists.
const maxAuditedOffsets = 100

func describeQueueReset(name string, offsets map[string]map[int32]int64) string {
	var list []string
	for _, topic := range slices.Sorted(maps.Keys(offsets)) {
		for _, p := range slices.Sorted(maps.Keys(offsets[topic])) {
			list = append(list, fmt.Sprintf("%s/%d=%d", topic, p, offsets[topic][p]))
		}
	}
	if more := len(list) - maxAuditedOffsets; more > 0 {
		list = append(list[:maxAuditedOffsets], fmt.Sprintf("and %d more", more))
	}
	return fmt.Sprintf("reset queue %q: %s", name, strings.Join(list, " "))
}
