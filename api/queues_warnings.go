package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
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
		warnings = s.backlogWarnings(ctx, c)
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
	if !ages.newer.partial && (c.after.Where != "" || c.after.MaxAge > 0 || s.broker.TopicLimits(t).Compacted) {
		records = "up to " + records
	}
	text := fmt.Sprintf("queue %s will deliver %s of topic %s", problem.Quote(c.name), records, topic)
	others := slices.DeleteFunc(s.measureQueues(ctx, who, topic, func(q *queue.Queue) bool { return q.Name != c.name }),
		func(b backlog) bool { return b.jobs.partial || b.jobs.n >= ages.newer.n })
	if len(others) == 0 {
		return []string{text + `; with "from": "latest", it would start after them`}
	}
	furthest := slices.MinFunc(others, func(a, b backlog) int { return cmp.Compare(a.jobs.n, b.jobs.n) })
	return []string{fmt.Sprintf(`%s, although queue %s is done with %d of them; with "state_from": %[2]s, it would continue where that queue is`,
		text, problem.Quote(furthest.queue.Name), ages.newer.n-furthest.jobs.n)}
}

// copyWarning says which jobs can run in both the source of a state and its copy.
func (s *Server) copyWarning(ctx context.Context, who *auth.Identity, c queueChange, topic string) []string {
	for _, b := range s.measureQueues(ctx, who, topic, func(q *queue.Queue) bool { return q.ID == c.source.ID }) {
		var running amount
		for _, p := range b.partitions {
			running.n += p.Locked
		}
		text := fmt.Sprintf("queue %s takes over %s of topic %s from queue %s", problem.Quote(c.name), b.jobs.of("unfinished job"), topic, problem.Quote(c.source.Name))
		switch {
		case !c.source.Settings.Paused:
			return []string{text + ", which is not paused, so both queues deliver unfinished and new jobs until that queue is paused or loses the topic"}
		case running.possible():
			return []string{fmt.Sprintf("%s, which is still running %s; running jobs will be delivered again", text, running.of("job"))}
		}
	}
	return nil
}

// backlogWarnings says what a change does to the jobs that a queue already has. It measures them only if they are affected.
func (s *Server) backlogWarnings(ctx context.Context, c queueChange) (warnings []string) {
	q, after := c.before, c.after
	before, name := &q.Settings, problem.Quote(q.Name)
	removed := addedTopics(after, before)
	keeps := len(removed) < len(before.Topics)
	moved := keeps && (c.triesToMove || after.From != before.From)
	filtered := keeps && after.Where != "" && after.Where != before.Where
	aged := keeps && after.MaxAge > 0 && (before.MaxAge == 0 || after.MaxAge < before.MaxAge)
	unordered := keeps && before.OrderByKey && !after.OrderByKey
	if len(removed) == 0 && !moved && !filtered && !aged && !unordered {
		return nil
	}
	status := s.queues.Status(ctx, q)[0]
	for _, topic := range removed {
		text := fmt.Sprintf(`removing topic %s from queue %s discards the state of its jobs; if it is added again, it starts at the queue's "from"`, topic, name)
		warnings = append(warnings, text)
		if jobs := backlogOf(q, &status, topic).jobs; jobs.possible() {
			warnings = append(warnings, fmt.Sprintf("queue %s will not deliver %s of topic %s", name, jobs.of("unfinished job"), topic))
		}
	}
	status.Partitions = slices.DeleteFunc(status.Partitions, func(p queue.PartitionStatus) bool { return slices.Contains(removed, p.Topic) })
	kept := backlogOf(q, &status, "")
	jobs := kept.jobs.of("unfinished job")
	if moved {
		warnings = append(warnings, fmt.Sprintf(`"from" has an effect only on topics that are added, so queue %s does not move in its present topics, `+
			"where it has %s; to skip jobs, purge the queue, and to go back, delete it and create it again", name, jobs))
	}
	if !kept.jobs.possible() {
		return warnings
	}
	if filtered {
		warnings = append(warnings, fmt.Sprintf("queue %s has %s, and permanently skips those that do not match the new where", name, jobs))
	}
	tooOld := func(p queue.PartitionStatus) bool {
		return p.Unavailable || p.Oldest != 0 && s.now().Sub(time.UnixMilli(p.Oldest)) > after.MaxAge
	}
	if aged && slices.ContainsFunc(kept.partitions, tooOld) {
		warnings = append(warnings, fmt.Sprintf("queue %s has %s, and will not deliver those that have waited for more than %s", name, jobs, spanText(after.MaxAge)))
	}
	if unordered {
		warnings = append(warnings, fmt.Sprintf("queue %s has %s, and no longer keeps the jobs of a key in order", name, jobs))
	}
	return warnings
}
