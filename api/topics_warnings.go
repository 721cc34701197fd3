package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// briefRetention is the retention below which a warning is given even if a topic has no records.
const briefRetention = time.Minute

// creationWarnings says what the settings of a new topic put at risk.
func (s *Server) creationWarnings(t server.Topic) (warnings []string) {
	values, _ := topicconfig.Parse(t.Configs, int32(t.ReplicationFactor)) // the broker has checked them
	if values.Delete && values.Retention >= 0 && values.Retention < briefRetention {
		warnings = append(warnings, retentionText(t.Name, values.Retention))
	}
	if nodes := len(s.broker.Cluster().Nodes); t.ReplicationFactor == 1 && !t.AutomaticReplication && nodes > 1 {
		warnings = append(warnings, fmt.Sprintf("topic %s has one replica although the cluster has %d nodes, so the loss of one disk "+
			"loses acknowledged records; without replication_factor, it would get the cluster's default", t.Name, nodes))
	}
	return slices.Concat(warnings, keyTTLWarning(t.Name, &values), cappedWarnings(t, t.Configs), chosenMinInsyncWarning(t, int(t.ReplicationFactor)))
}

// cappedWarnings names the configs that declare more than a topic provides. Kafka accepts those values too.
func cappedWarnings(t server.Topic, configs map[string]string) (warnings []string) {
	number := func(name string) int {
		n, _ := strconv.Atoi(strings.TrimSpace(configs[name])) // 0 if it is not set
		return n
	}
	if n := number("min.insync.replicas"); n > int(t.ReplicationFactor) {
		warnings = append(warnings, fmt.Sprintf("min.insync.replicas=%d acts as %d until topic %s has more replicas", n, t.ReplicationFactor, t.Name))
	}
	if n := number("max.message.bytes"); n > topicconfig.MaxMessageBytes {
		warnings = append(warnings, fmt.Sprintf("max.message.bytes=%d acts as %d, which is the limit of a node", n, topicconfig.MaxMessageBytes))
	}
	if strings.EqualFold(strings.TrimSpace(configs["unclean.leader.election.enable"]), "true") {
		warnings = append(warnings, "unclean.leader.election.enable=true acts as false: only an operator can start an unclean election")
	}
	return warnings
}

// keyTTLWarning reports that retention ends before idle keys expire.
func keyTTLWarning(topic string, values *topicconfig.Values) []string {
	if values.Retention < 0 || values.KeyTTL <= values.Retention {
		return nil
	}
	return []string{retentionText(topic, values.Retention) + ", which is less than chronik.key.ttl.ms; to keep whole histories, set retention.ms=-1"}
}

func retentionText(topic string, retention time.Duration) string {
	return fmt.Sprintf("with retention.ms=%d, topic %s keeps records for %s", retention.Milliseconds(), topic, spanText(retention))
}

// configWarnings says what valid changes of a topic's configs do to its records, and to the queues that read it.
func (s *Server) configWarnings(ctx context.Context, who *auth.Identity, t server.Topic, changes map[string]*string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	before, after := s.valuesWith(t, nil), s.valuesWith(t, changes)
	lowered := func(was, next int64) bool { // a negative limit is none
		return after.Delete && next >= 0 && (!before.Delete || was < 0 || next < was)
	}
	if lowered(int64(before.Retention), int64(after.Retention)) {
		warnings = s.retentionWarnings(ctx, who, t.Name, after.Retention)
	}
	if lowered(before.RetentionBytes, after.RetentionBytes) {
		warnings = append(warnings, s.sizeWarning(ctx, who, t, after.RetentionBytes)...)
	}
	if after.KeyTTL != before.KeyTTL {
		warnings = append(warnings, keyTTLWarning(t.Name, &after)...)
	}
	moves := before.Partitioner != after.Partitioner && t.Partitions > 1
	var limits server.TopicLimits
	if s.authz.MayDescribe(who, auth.Topic, t.Name) {
		limits = s.broker.TopicLimits(t)
	}
	if limits.KeysMoved && before.KeyTTL == 0 && after.KeyTTL > 0 || moves && (limits.Ends || after.KeyTTL > 0) {
		warnings = append(warnings, fmt.Sprintf("in topic %s, a key that moves or has moved to another partition has two streams: "+
			"its earlier records expire although the key is in use, and a closed key is open again", t.Name))
	}
	if after.ExpiresKeysSooner(&before) {
		if older := s.measureRecords(ctx, who, t.Name, s.now().UnixMilli()-after.KeyTTL.Milliseconds()).older; older.possible() {
			warnings = append(warnings, fmt.Sprintf("topic %s immediately erases each key that has been idle for %s, which can be up to %s",
				t.Name, spanText(after.KeyTTL), older.of("record")))
		}
	}
	if after.Compact && !before.Compact {
		if all := s.measureRecords(ctx, who, t.Name, 0).all; all.possible() {
			warnings = append(warnings, fmt.Sprintf("topic %s has %s, and compaction will delete all but the latest of each key; %s",
				t.Name, all.of("record"), nextCheck))
		}
		warnings = append(warnings, backlogWarning("compaction also deletes jobs before they have run: %s",
			s.measureQueues(ctx, who, t.Name, func(*queue.Queue) bool { return true }))...)
	}
	if before.Compact && after.Compact && after.DeleteRetention < min(before.DeleteRetention, briefRetention) {
		warnings = append(warnings, fmt.Sprintf("with delete.retention.ms=%d, topic %s keeps tombstones for %s, so a slower reader misses deletions",
			after.DeleteRetention.Milliseconds(), t.Name, spanText(after.DeleteRetention)))
	}
	if before.Tiering.Enabled && !after.Tiering.Enabled {
		warnings = append(warnings, s.untieringWarning(ctx, who, t.Name)...)
	}
	if moves {
		warnings = append(warnings, s.movedKeyWarnings(ctx, who, t.Name, "another partitioner", after.Compact)...)
	}
	set := map[string]string{}
	for name, value := range changes {
		set[name] = deref(value)
	}
	warnings = append(warnings, cappedWarnings(t, set)...)
	if replicas := int32(t.ReplicationFactor); min(after.MinInsyncReplicas, replicas) != before.MinInsyncReplicas {
		warnings = append(warnings, minInsyncWarning(t.Name, int(after.MinInsyncReplicas), int(replicas))...)
	}
	return warnings
}

// chosenMinInsyncWarning applies a topic's own min.insync.replicas to a number of replicas.
func chosenMinInsyncWarning(t server.Topic, replicas int) []string {
	least, _ := strconv.Atoi(strings.TrimSpace(t.Configs["min.insync.replicas"])) // 0 if it is not set
	return minInsyncWarning(t.Name, least, replicas)
}

func minInsyncWarning(topic string, least, replicas int) []string {
	switch {
	case replicas > 1 && least == 1:
		return []string{fmt.Sprintf("with min.insync.replicas=1, topic %s can acknowledge a write that only 1 of its %d replicas has, "+
			"so the loss of one disk can lose acknowledged records", topic, replicas)}
	case replicas > 1 && least >= replicas:
		return []string{fmt.Sprintf("with min.insync.replicas=%d, topic %s rejects writes while one of its %d replicas is down, "+
			"also during a restart", least, topic, replicas)}
	}
	return nil
}

// nextCheck says when deletions begin.
const nextCheck = "deletion can begin at the next retention check, by default within a minute"

// valuesWith returns the effective configs of a topic after changes, with the defaults of this cluster.
func (s *Server) valuesWith(t server.Topic, changes map[string]*string) topicconfig.Values {
	configs := map[string]string{}
	for _, e := range s.broker.DescribeConfigs(t) {
		configs[e.Name] = e.Value
		if value, named := changes[e.Name]; named {
			configs[e.Name] = cmp.Or(deref(value), e.Default)
		}
	}
	values, _ := topicconfig.Parse(configs, int32(t.ReplicationFactor)) // a value that cannot be read counts as its default
	return values
}

func (s *Server) retentionWarnings(ctx context.Context, who *auth.Identity, topic string, retention time.Duration) []string {
	text := retentionText(topic, retention)
	ages := s.measureRecords(ctx, who, topic, s.now().UnixMilli()-retention.Milliseconds())
	anyQueue := func(*queue.Queue) bool { return true }
	switch {
	case ages.older.possible():
		queues := s.measureQueues(ctx, who, topic, anyQueue)
		for i := range queues {
			queues[i].jobs.n = min(queues[i].jobs.n, ages.olderFrom(queues[i].partitions))
		}
		return append([]string{fmt.Sprintf("%s, so it can delete %s that it has now, out of %s; %s, and later for records that share a segment "+
			"with newer records or that arrived already old", text, ages.older.of("record"), ages.all.of("record"), nextCheck)},
			backlogWarning("jobs can be deleted before they have run: among those records, %s", queues)...)
	case ages.oldestNewer > 0:
		begins := time.UnixMilli(ages.oldestNewer).Add(retention).UTC().Format(time.RFC3339)
		return append([]string{fmt.Sprintf("%s, so it can begin to delete its %s at %s", text, ages.all.of("record"), begins)},
			backlogWarning("retention does not wait for jobs, also if they are delayed: %s", s.measureQueues(ctx, who, topic, anyQueue))...)
	case retention < briefRetention:
		return []string{text}
	}
	return nil
}

// olderFrom counts the older records from a queue's first unfinished job on.
func (a *recordAges) olderFrom(partitions []queue.PartitionStatus) (n int64) {
	for _, p := range partitions {
		if int(p.Index) < len(a.firstNewer) && !p.Unavailable {
			n += max(a.firstNewer[p.Index]-p.Start, 0)
		}
	}
	return n
}

// sizeWarning is nil only if the topic is known to be within the limit.
func (s *Server) sizeWarning(ctx context.Context, who *auth.Identity, t server.Topic, limit int64) []string {
	text := fmt.Sprintf("with retention.bytes=%d, topic %s can delete the oldest segments of each partition that has more than %s",
		limit, t.Name, amount{n: limit}.of("byte"))
	if s.ext.stats == nil || !s.authz.MayDescribe(who, auth.Topic, t.Name) {
		return []string{text}
	}
	for _, stats := range s.ext.stats.TopicStats(ctx, []server.Topic{t}) {
		partial := stats.Unavailable > 0
		if size := max(stats.Bytes, stats.RemoteBytes); size > limit || partial {
			return []string{fmt.Sprintf("%s, and it has %s with %s in %s; %s", text, amount{stats.Records, partial}.of("record"),
				amount{size, partial}.of("byte"), amount{n: int64(t.Partitions)}.of("partition"), nextCheck)}
		}
	}
	return nil
}

func (s *Server) untieringWarning(ctx context.Context, who *auth.Identity, topic string) []string {
	remote := amount{partial: true}
	if s.authz.MayDescribe(who, auth.Topic, topic) {
		partitions, err := s.broker.Partitions(ctx, topic)
		remote.partial = err != nil || slices.ContainsFunc(partitions, func(p server.PartitionInfo) bool { return !p.Tiered })
		for _, p := range partitions {
			remote.n += max(p.LocalStart-p.Offsets.LogStart, 0)
		}
	}
	if !remote.possible() {
		return nil
	}
	return []string{fmt.Sprintf("without tiered storage, topic %s immediately loses what is only in the object store: %s", topic, remote.of("record"))}
}

// movedKeyWarnings says what it means that a topic maps keys to other partitions than before.
func (s *Server) movedKeyWarnings(ctx context.Context, who *auth.Identity, topic, cause string, compacted bool) []string {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	warnings := []string{fmt.Sprintf("with %s, later records of a key in topic %s can go to another partition, "+
		"and be read before its earlier ones", cause, topic)}
	if compacted {
		warnings = append(warnings, fmt.Sprintf("GET %s/keys/KEY does not find a moved key until it is written again, "+
			"and compaction keeps its old value in the former partition", topicPath(topic)))
	}
	return append(warnings, backlogWarning("despite ordering by key, new jobs can run before those that wait now: %s; "+
		"to keep the order, stop the writers until those jobs are finished",
		s.measureQueues(ctx, who, topic, func(q *queue.Queue) bool { return q.Settings.OrderByKey }))...)
}

// fewerReplicasWarning says what it means that the subject, a topic or a partition, loses replicas.
func fewerReplicasWarning(subject string, before, after int) []string {
	if after >= before {
		return nil
	}
	text := fmt.Sprintf("%s will have %s instead of %d, and the removed replicas are deleted", subject, amount{n: int64(after)}.of("replica"), before)
	switch after {
	case 1:
		text += "; the loss of one disk then loses acknowledged records"
	case 2:
		text += "; while one replica is down, writes then depend on a single disk, or are rejected if min.insync.replicas is 2"
	}
	return []string{text}
}
