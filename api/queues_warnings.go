package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
)

// queueChange is a valid change of a queue that has not been made yet.
type queueChange struct {
	queueRequest
	before *queue.Queue // nil for a new queue
	after  *queue.Settings
	source *queue.Queue // whose state the added topics get; may be nil
}

// addedTopics returns the topics of after that before lacks.
func addedTopics(before, after *queue.Settings) []string {
	return slices.DeleteFunc(slices.Clone(after.Topics), func(topic string) bool { return slices.Contains(before.Topics, topic) })
}

// jobWarnings says which jobs a change repeats, skips or reorders.
func (s *Server) jobWarnings(ctx context.Context, who *auth.Identity, c queueChange) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	if c.before != nil {
		warnings = s.backlogWarnings(ctx, who, c)
	}
	for _, topic := range addedTopics(new(deref(c.before).Settings), c.after) {
		if c.source != nil && slices.Contains(c.source.Settings.Topics, topic) {
			warnings = append(warnings, s.copyWarning(ctx, who, c, topic)...)
		} else {
			warnings = append(warnings, s.existingRecordsWarning(ctx, who, c, topic)...)
		}
	}
	return warnings
}

// existingRecordsWarning counts the records that a queue finds in an added topic.
func (s *Server) existingRecordsWarning(ctx context.Context, who *auth.Identity, c queueChange, topic string) []string {
	t, err := s.broker.Topic(topic)
	from := c.after.From
	if err != nil || from.Latest {
		return nil
	}
	if from.Age > 0 {
		from.Time = s.now().Add(-from.Age).UnixMilli()
	}
	ages := s.measureRecords(ctx, who, topic, from.Time)
	if !ages.newer.possible() {
		return nil
	}
	records := ages.newer.of("existing record")
	if !ages.newer.partial && (c.after.Where != "" || c.after.MaxAge > 0 || c.after.LatestPerKey || s.broker.TopicLimits(t).Compacted) {
		records = "up to " + records
	}
	text := fmt.Sprintf("queue %s will deliver %s of topic %s", problem.Quote(c.name), records, topic)
	other := func(q *queue.Queue) bool { return q.Name != c.name && slices.Contains(q.Settings.Topics, topic) }
	mayHaveFinished := 0 // includes the queues that cannot be measured
	for _, q := range s.queues.List() {
		if other(q) {
			mayHaveFinished++
		}
	}
	var most int64
	var furthest string
	for _, b := range s.measureQueues(ctx, who, topic, other) {
		switch n := b.finishedAmong(t, &ages); {
		case n == 0 && !b.jobs.partial && !ages.newer.partial:
			mayHaveFinished--
		case n > most && !skipsMore(&b.queue.Settings, c.after):
			most, furthest = n, problem.Quote(b.queue.Name)
		}
	}
	switch {
	case c.byWorker && mayHaveFinished <= 0 && most == 0: // writing jobs and then starting the first worker is the usual order
		return nil
	case c.byWorker && most == 0:
		return []string{text + ", and another queue may have finished some of them; if it replaces that queue, create it again with state_from"}
	case most == 0:
		return []string{text + "; to start after them, set from to latest"}
	}
	return []string{fmt.Sprintf("%s, although queue %s has finished or skipped %d of them; if it replaces that queue, set state_from to %[2]s", text, furthest, most)}
}

// skipsMore reports whether a queue may have skipped jobs that a queue with the other settings would deliver.
func skipsMore(s, other *queue.Settings) bool {
	return s.LatestPerKey && !other.LatestPerKey || s.Where != "" && s.Where != other.Where || s.MaxAge > 0 && (other.MaxAge == 0 || other.MaxAge > s.MaxAge)
}

// finishedAmong counts the newer records that a queue has finished. It omits those before the queue's start.
func (b *backlog) finishedAmong(t server.Topic, ages *recordAges) (n int64) {
	for _, p := range b.partitions {
		if origin, _ := b.queue.Origin(t, p.Index); int(p.Index) < len(ages.firstNewer) {
			n += max(p.End-max(origin.Offset, ages.firstNewer[p.Index])-p.Waiting-p.Delayed-p.Locked, 0)
		}
	}
	return n
}

// copyWarning says which jobs can run in both the source of a state and its copy, and which will run in neither.
func (s *Server) copyWarning(ctx context.Context, who *auth.Identity, c queueChange, topic string) (warnings []string) {
	name, source, before := problem.Quote(c.name), problem.Quote(c.source.Name), &c.source.Settings
	if skipsMore(before, c.after) {
		warnings = append(warnings, fmt.Sprintf("queue %s has another where, max_age_ms or latest_per_key, and queue %s will not deliver the records of topic %s that it has skipped",
			source, name, topic))
	}
	if before.ResultTTL > 0 {
		warnings = append(warnings, fmt.Sprintf("queue %s does not get the results of queue %s in topic %s; keep that queue for as long as clients need them",
			name, source, topic))
	}
	for _, b := range s.measureQueues(ctx, who, topic, func(q *queue.Queue) bool { return q.ID == c.source.ID }) {
		var running amount
		for _, p := range b.partitions {
			running.n += p.Locked
		}
		if !before.Paused {
			warnings = append(warnings, fmt.Sprintf("queue %s is not paused, so it and queue %s both deliver the new jobs of topic %s, and its %s",
				source, name, topic, b.jobs.of("unfinished job")))
		} else if running.possible() {
			warnings = append(warnings, fmt.Sprintf("queue %s is still running %s, which queue %s will deliver again", source, running.of("job"), name))
		}
		warnings = append(warnings, s.settingWarnings(ctx, who, c, b)...)
	}
	return warnings
}

// backlogWarnings says what a change does to the jobs that a queue already has. It measures them only if they may be affected.
func (s *Server) backlogWarnings(ctx context.Context, who *auth.Identity, c queueChange) (warnings []string) {
	q, before, after, name := c.before, &c.before.Settings, c.after, problem.Quote(c.name)
	removed := addedTopics(after, before)
	moved := len(removed) < len(before.Topics) && (c.triesToMove || after.From != before.From)
	if after.ResultTTL == 0 && before.ResultTTL > 0 {
		warnings = append(warnings, fmt.Sprintf("queue %s no longer returns results; the stored results stay in topic %s until they expire or you delete it",
			name, problem.Quote(queue.ResultTopic(c.name))))
	} else if after.ResultTTL < before.ResultTTL {
		warnings = append(warnings, fmt.Sprintf("queue %s discards the results that are older than %s", name, spanText(after.ResultTTL)))
	}
	if before.ByPriority && !after.ByPriority && len(before.Topics) > 1 {
		warnings = append(warnings, fmt.Sprintf("queue %s no longer delivers the jobs of topic %s first", name, listedTopics(before)[0]))
	}
	if len(removed) == 0 && !moved && after.LatestPerKey == before.LatestPerKey && after.Where == before.Where && after.MaxAge == before.MaxAge &&
		after.OrderByKey == before.OrderByKey && after.DeadLetterTopic == before.DeadLetterTopic {
		return warnings
	}
	status := s.queues.Status(ctx, q)[0]
	for _, topic := range removed {
		warnings = append(warnings, fmt.Sprintf("removing topic %s from queue %s discards the state of its jobs; "+
			`if it is added again, it starts at the queue's "from"`, topic, name))
		if jobs := backlogOf(q, &status, topic).jobs; jobs.possible() {
			warnings = append(warnings, fmt.Sprintf("queue %s will not deliver %s of topic %s", name, jobs.of("unfinished job"), topic))
		}
	}
	status.Partitions = slices.DeleteFunc(status.Partitions, func(p queue.PartitionStatus) bool { return slices.Contains(removed, p.Topic) })
	kept := backlogOf(q, &status, "")
	if moved {
		warnings = append(warnings, fmt.Sprintf("from has an effect only on topics that are added, so queue %s does not move, and keeps its %s; "+
			"to skip jobs, purge the queue, and to go back, delete it and create it again", name, kept.jobs.of("unfinished job")))
	}
	return append(warnings, s.settingWarnings(ctx, who, c, kept)...)
}

// settingWarnings says what the new settings do to a backlog, which has arisen under the settings of its own queue.
func (s *Server) settingWarnings(ctx context.Context, who *auth.Identity, c queueChange, b backlog) (warnings []string) {
	before, after := &b.queue.Settings, c.after
	has := fmt.Sprintf("queue %s has %s", problem.Quote(c.name), b.jobs.of("unfinished job"))
	if b.jobs.possible() && after.Where != "" && after.Where != before.Where {
		warnings = append(warnings, has+", and permanently skips those that do not match the new where")
	}
	if b.jobs.possible() && after.LatestPerKey && !before.LatestPerKey {
		warnings = append(warnings, has+", and permanently skips those whose key has a later job")
	}
	tooOld := func(p queue.PartitionStatus) bool {
		return p.Unavailable || p.Oldest != 0 && s.now().Sub(time.UnixMilli(p.Oldest)) > after.MaxAge
	}
	if after.MaxAge > 0 && (before.MaxAge == 0 || after.MaxAge < before.MaxAge) && slices.ContainsFunc(b.partitions, tooOld) {
		warnings = append(warnings, has+", and will not deliver those that have waited for more than "+spanText(after.MaxAge))
	}
	if b.jobs.possible() && before.OrderByKey && !after.OrderByKey {
		warnings = append(warnings, has+", and no longer keeps the jobs of a key in order")
	}
	if letters := before.DeadLetterTopic; letters != "" && letters != after.DeadLetterTopic {
		if jobs := s.needingLetters(ctx, who, b); jobs.n > 0 {
			warnings = append(warnings, fmt.Sprintf("queue %s has up to %s, and cannot deliver a job again whose record is only in the former "+
				"dead-letter topic; to prevent that, keep the dead_letter_topic of queue %s", problem.Quote(c.name), jobs.of("dead or redriven job"), problem.Quote(b.queue.Name)))
		}
	}
	return warnings
}

// needingLetters counts the dead jobs, and the unfinished jobs that may have outlived their records.
func (s *Server) needingLetters(ctx context.Context, who *auth.Identity, b backlog) (jobs amount) {
	starts := map[string][]int64{}
	for _, p := range b.partitions {
		if jobs.n += p.Dead; p.Start == p.End {
			continue
		}
		if starts[p.Topic] == nil {
			starts[p.Topic] = s.measureRecords(ctx, who, p.Topic, 0).firstNewer
		}
		if int(p.Index) < len(starts[p.Topic]) {
			jobs.n += min(max(starts[p.Topic][p.Index]-p.Start, 0), p.Waiting+p.Delayed+p.Locked)
		}
	}
	return jobs
}
