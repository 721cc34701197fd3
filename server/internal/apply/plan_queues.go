package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
	"github.com/chroniklog/chronik/server/queue"
)

// queueEntry omits the URL and the secrets of a webhook.
func queueEntry(q client.Queue) manifest.Queue {
	entry := manifest.Queue{Name: q.Name, Paused: q.Paused}
	// A response is also a valid request, so this copies every setting and cannot fail.
	text, _ := json.Marshal(q)
	_ = json.Unmarshal(text, &entry.Spec)
	entry.Spec.Paused, entry.Spec.Push = nil, nil
	if p := q.Push; p != nil {
		entry.Push = &manifest.Push{
			Concurrency: p.Concurrency, TimeoutMs: p.TimeoutMs, Decoded: p.Value == client.ValueDecoded,
			ContentType: cmp.Or(p.ContentType, queue.ContentTypeRecord),
		}
	}
	return entry
}

func queueOwners(q client.Queue) []string {
	return []string{q.DeadLetterOwner, cmp.Or(q.Push, &client.QueuePush{}).Owner}
}

func headerNames(p *client.QueuePush) []string { return *cmp.Or(p.HeaderNames, &[]string{}) }

// planQueues plans a queue after those whose dead letters or results it reads, because they create those topics, and after
// those that copy its state, because it may lose their topics.
func (p *planner) planQueues() {
	writers, copiers := map[string][]int{}, map[string][]int{}
	for i, q := range p.want.Queues {
		writers[q.Spec.DeadLetterTopic] = append(writers[q.Spec.DeadLetterTopic], i)
		if results := queue.ResultTopic(q.Name); q.Spec.ResultTTLMs > 0 {
			writers[results] = append(writers[results], i)
		}
		if q.Spec.StateFrom != "" {
			copiers[q.Spec.StateFrom] = append(copiers[q.Spec.StateFrom], i)
		}
	}
	finished := map[int]bool{} // false while its writers are visited
	var visit func(int)
	visit = func(i int) {
		q := p.want.Queues[i]
		if done, started := finished[i]; started {
			if !done && len(copiers[q.Name]) > 0 {
				p.failf(q.At, "queue %s must change both before and after a queue that copies its state: use two runs", q.Name)
			} else if !done {
				p.failf(q.At, "other queues would return the dead letters or results of queue %s to it: change a dead_letter_topic, or the topics", q.Name)
			}
			return
		}
		finished[i] = false
		for _, topic := range q.Spec.Topics {
			for _, writer := range writers[topic] {
				visit(writer)
			}
		}
		for _, copier := range copiers[q.Name] {
			loses := func(topic string) bool {
				return slices.Contains(p.have.Queues[q.Name].Topics, topic) && !slices.Contains(q.Spec.Topics, topic)
			}
			if slices.ContainsFunc(p.addedTopics(p.want.Queues[copier]), loses) {
				visit(copier)
			}
		}
		finished[i] = true
		p.planQueue(q)
	}
	for i := range p.want.Queues {
		visit(i)
	}
}

// addedTopics returns the topics that a queue does not read yet.
func (p *planner) addedTopics(want manifest.Queue) []string {
	return slices.DeleteFunc(slices.Clone(want.Spec.Topics), func(topic string) bool { return slices.Contains(p.have.Queues[want.Name].Topics, topic) })
}

func (p *planner) planQueue(want manifest.Queue) {
	have, exists := p.have.Queues[want.Name]
	if source := want.Spec.StateFrom; source != "" && len(p.addedTopics(want)) == 0 {
		if _, remains := p.have.Queues[source]; remains {
			p.notef("%s: state_from has no effect, because queue %s already reads its topics", want.At, want.Name)
		}
		want.Spec.StateFrom = ""
	}
	before := queueEntry(have)
	p.checkQueueTopics(before.Spec, want)
	p.checkResultTopic(want)

	spec := want.Spec
	spec.Paused, spec.NoDeadLetters = pause(have.Paused, want.Paused), spec.DeadLetterTopic == ""
	spec.NoTimeout, spec.NoMaxAge = spec.TimeoutMs == 0 && have.TimeoutMs != 0, spec.MaxAgeMs == 0 && have.MaxAgeMs != 0
	spec.NoWhere, spec.NoRateLimit = spec.Where == "" && have.Where != "", spec.RateLimit == nil && have.RateLimit != nil
	spec.NoPriority, spec.NoLatestPerKey = spec.Priority == "" && have.Priority != "", !spec.LatestPerKey && have.LatestPerKey
	spec.NoResultTTL = spec.ResultTTLMs == 0 && have.ResultTTLMs != 0
	spec.NoPush = want.Push == nil && have.Push != nil
	newOwner := p.takeOver(have.NeedsOwner, queueOwners(have)...)
	if spec.Where == have.Where && newOwner == nil {
		spec.Where = "" // the user who sends a filter becomes its owner, and may be allowed to read fewer schemas
	}

	after := want
	after.Paused = p.keepPaused("queue", want.Name, "chronik queue alter --resume", have.Paused, want.Paused)
	var hook webhookChange
	if w := want.Push; w != nil {
		hook = p.planWebhook(have.Push, want)
		spec.Push = &hook.spec
		after.Push = &manifest.Push{Concurrency: w.Concurrency, TimeoutMs: w.TimeoutMs, Decoded: w.Decoded, ContentType: w.ContentType}
		if before.Push != nil { // as in the API, because an endpoint may depend on the type that it has been getting
			after.Push.ContentType = cmp.Or(w.ContentType, before.Push.ContentType)
		}
	} else if spec.NoPush {
		before.Push, hook.details = nil, []string{"push: removed"}
	}

	step := Step{Action: Create, Kind: "queue", Name: want.Name, Details: manifest.Differences(nil, after), at: want.At, Warnings: new(Warnings)}
	if exists {
		step.Action, step.Details, step.Loss = Update, manifest.Differences(before, after), jobLoss(before.Spec, want.Spec)
		step.Details = append(step.Details, newOwner...)
	}
	if step.Details = append(step.Details, hook.details...); len(step.Details) == 0 {
		return
	}
	step.check = p.checkQueue(want.Name, spec, spec.DeadLetterTopic != before.Spec.DeadLetterTopic, newOwner != nil, step.Warnings)
	step.run = func(ctx context.Context, api *client.Client) error {
		if !exists {
			if q, err := api.CreateQueue(ctx, want.Name, spec); !hasCode(err, "queue_exists") {
				step.Warnings.update(q.Warnings)
				return err
			}
		}
		q, err := api.AlterQueue(ctx, want.Name, spec)
		step.Warnings.update(q.Warnings)
		return err
	}
	p.add(step)
}

// checkQueue has a node validate a queue's settings. A node checks the dead-letter topic as it is now, so the
// trial omits one that is still compacted. A node also keeps an owner whose successor lacks Write on it.
func (p *planner) checkQueue(name string, trial client.QueueSpec, redirects, takesOver bool, warnings *Warnings) check {
	method, dead := http.MethodPut, trial.DeadLetterTopic
	if _, exists := p.have.Queues[name]; exists {
		method = http.MethodPatch
	}
	omitted := redirects && p.effective(p.have.Topics[dead].Configs).Compact
	trial.ValidateOnly, trial.NoDeadLetters = true, trial.NoDeadLetters || omitted
	validate := validates(method, client.Path("queues", name), trial, warnings)
	if dead == "" || !omitted && !takesOver {
		return validate
	}
	return func(ctx context.Context, c *Cluster, s *State) error {
		if err := validate(ctx, c, s); err != nil {
			return err
		}
		return needs(auth.Write, auth.Topic, dead)(ctx, c, s)
	}
}

// checkQueueTopics checks only topics that the queue gains, as a node does.
func (p *planner) checkQueueTopics(before client.QueueSpec, want manifest.Queue) {
	for _, topic := range p.addedTopics(want) {
		p.requireTopic(want.At, topic)
	}
	dead := want.Spec.DeadLetterTopic
	if dead == "" || dead == before.DeadLetterTopic {
		return
	}
	configs := p.topics[dead]
	if p.effective(configs).Compact || managedElsewhere(p.have.Topics[dead]) {
		p.failf(want.At, "topic %s is compacted, internal, mirrored or for results, so it cannot be the dead_letter_topic of queue %s", dead, want.Name)
	}
	p.topics[dead] = configs // the queue creates it
}

// checkResultTopic rejects a topic of the files that a queue needs. A node would notice it only after the run has created it.
func (p *planner) checkResultTopic(want manifest.Queue) {
	if want.Spec.ResultTTLMs == 0 {
		return
	}
	name := queue.ResultTopic(want.Name)
	if _, listed := p.topics[name]; !listed {
		p.topics[name] = nil // the queue creates it
	} else if _, exists := p.have.Topics[name]; !exists {
		p.failf(want.At, "queue %s creates topic %s for its results: remove that topic from the files", want.Name, name)
	}
}

func jobLoss(before, after client.QueueSpec) string {
	var reasons []string
	for _, topic := range before.Topics {
		if !slices.Contains(after.Topics, topic) {
			reasons = append(reasons, "the state of its jobs in topic "+topic+" is deleted")
		}
	}
	if after.MaxAgeMs != 0 && (before.MaxAgeMs == 0 || after.MaxAgeMs < before.MaxAgeMs) {
		reasons = append(reasons, "jobs older than "+manifest.DurationText(after.MaxAgeMs)+" are skipped")
	}
	if after.Where != "" && after.Where != before.Where {
		reasons = append(reasons, "jobs that do not match the new where are skipped permanently, including those that wait now")
	}
	if after.LatestPerKey && !before.LatestPerKey {
		reasons = append(reasons, "jobs whose key has a later job are skipped permanently, including those that wait now")
	}
	if after.ResultTTLMs == 0 && before.ResultTTLMs != 0 {
		reasons = append(reasons, "its jobs no longer return their results")
	} else if after.ResultTTLMs < before.ResultTTLMs {
		reasons = append(reasons, "results older than "+manifest.DurationText(after.ResultTTLMs)+" are discarded")
	}
	if after.DeadLetterTopic == "" && before.DeadLetterTopic != "" {
		reasons = append(reasons, "dead jobs are no longer copied to a topic")
	}
	return strings.Join(reasons, "; ")
}

// webhookChange is the request for a webhook, and what it does to the URL and the secrets.
type webhookChange struct {
	spec    client.PushSpec
	details []string
}

func (p *planner) planWebhook(have *client.QueuePush, q manifest.Queue) (c webhookChange) {
	want, stored := q.Push, cmp.Or(have, &client.QueuePush{})
	value := func(field string, s *manifest.Secret, kept bool) string {
		switch {
		case s == nil:
			return ""
		case s.Value == "" && !kept:
			p.failf(s.At, "queue %s needs %s, but %s is missing", q.Name, field, s.Source())
		case s.Value == "":
		case !kept:
			c.details = append(c.details, field+": set")
		case slices.Contains(p.have.ChangedSecrets[q.Name], field):
			c.details = append(c.details, field+": changed")
		}
		return s.Value
	}
	c.spec = client.PushSpec{
		URL: cmp.Or(want.URL.Value, stored.URL), Concurrency: want.Concurrency, TimeoutMs: want.TimeoutMs, ContentType: want.ContentType,
		NoDecoding: !want.Decoded && stored.Value != "", NoAuthorization: want.Authorization == nil && stored.HasAuthorization,
	}
	if want.Decoded {
		c.spec.Value = client.ValueDecoded
	}
	sameURL := have != nil && c.spec.URL == have.URL // another URL discards the authorization and the headers
	if !sameURL {
		value("push.url", want.URL, false)
	}
	c.spec.Authorization = value("push.authorization", want.Authorization, sameURL && stored.HasAuthorization)
	if c.spec.NoAuthorization {
		c.details = append(c.details, "push.authorization: removed")
	}
	c.spec.Secret = value("push.secret", want.Secret, have != nil)
	if have == nil && want.Secret == nil {
		p.notef("queue %s gets a generated signing secret, which is not shown; to verify webhooks, set push.secret_file or push.secret_env", q.Name)
	}
	headers := client.PushHeaders{}
	for _, name := range sortedKeys(want.Headers) {
		if text := value("push.headers."+name, want.Headers[name], sameURL && slices.Contains(headerNames(stored), name)); text != "" {
			headers[name] = &text
		}
	}
	for _, name := range headerNames(stored) {
		if want.Headers[name] == nil {
			headers[name], c.details = nil, append(c.details, fmt.Sprintf("push.headers.%s: removed", name))
		}
	}
	if len(headers) > 0 {
		c.spec.Headers = &headers
	}
	return c
}

func (p *planner) extraQueues() []string {
	return extra(p.have.Queues, p.want.Queues, func(q manifest.Queue) string { return q.Name })
}

func (p *planner) pruneQueues() {
	if !p.prunes(manifest.Queues) {
		return
	}
	for _, name := range p.extraQueues() {
		if len(p.have.Queues[name].Topics) == 0 {
			p.notef("queue %s is not pruned, because %s", name, noVisibleTopic)
			continue
		}
		p.add(Step{
			Action: Delete, Kind: "queue", Name: name, Loss: "the state of its jobs is deleted", check: needs(auth.Delete, auth.Group, name),
			run: func(ctx context.Context, api *client.Client) error { return unlessMissing(api.DeleteQueue(ctx, name)) },
		})
	}
}

// noVisibleTopic describes a queue that no file can declare. A Kafka client can create one.
const noVisibleTopic = "it has no topic that this user can see"
