package apply

import (
	"context"
	"net/http"
	"slices"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/topicconfig"
)

func scheduleEntry(s client.Schedule) manifest.Schedule {
	return manifest.Schedule{Name: s.Name, Paused: s.Paused, Spec: client.ScheduleSpec{
		Cron: s.Cron, Timezone: s.Timezone, Topic: s.Topic, Record: s.Record, Missed: s.Missed,
	}}
}

func (p *planner) planSchedules() {
	for _, want := range p.want.Schedules {
		have, exists := p.have.Schedules[want.Name]
		if want.Spec.Topic != have.Topic {
			p.requireTopic(want.At, want.Spec.Topic)
		}
		spec := want.Spec
		spec.Paused = pause(have.Paused, want.Paused)
		want.Paused = p.keepPaused("schedule", want.Name, "chronik schedule resume", have.Paused, want.Paused)
		step := Step{Action: Create, Kind: "schedule", Name: want.Name, Details: manifest.Differences(nil, want), at: want.At}
		if exists {
			step.Action, step.Details = Update, append(manifest.Differences(scheduleEntry(have), want), p.takeOver(have.NeedsOwner, have.Owner)...)
		}
		step.run = func(ctx context.Context, api *client.Client) error {
			_, err := api.PutSchedule(ctx, want.Name, spec)
			return err
		}
		if len(step.Details) == 0 {
			continue
		}
		trial := spec
		trial.ValidateOnly = true
		step.check = validates(http.MethodPut, client.Path("schedules", want.Name), trial, nil)
		if p.changesRulesOf(spec.Topic) { // a node knows only the current ones
			step.check = needs(auth.Write, auth.Topic, spec.Topic)
		}
		p.checkRecord(want)
		p.add(step)
	}
}

// changesRulesOf reports whether the steps so far may change which records a topic accepts.
func (p *planner) changesRulesOf(topic string) bool {
	_, exists := p.have.Topics[topic]
	configs := p.topics[topic]
	validated := configs[topicconfig.ValueSchema] != "" || configs[topicconfig.KeyValidation] == "true" || configs[topicconfig.ValueValidation] == "true"
	return !exists || slices.ContainsFunc(p.Steps, func(s Step) bool { return s.Kind == "topic" && s.Name == topic || s.Kind == "schema" && validated })
}

// checkRecord compares the record of a schedule with its topic as that is after the run.
func (p *planner) checkRecord(s manifest.Schedule) {
	name, r := s.Spec.Topic, s.Spec.Record
	partitions, configs := p.have.Topics[name].Partitions, p.topics[name]
	if i := slices.IndexFunc(p.want.Topics, func(t manifest.Topic) bool { return t.Name == name }); i >= 0 {
		partitions = max(partitions, p.want.Topics[i].Partitions)
	}
	needsID := configs[topicconfig.ValueValidation] == "true"
	subject := configs[topicconfig.ValueSchema]
	latest := p.registry.find(subject, client.LatestVersion)
	if subject != "" {
		needsID = latest != nil && latest.Type != string(schema.JSON)
	}
	// An id is in a header, or follows a first byte of 0 or 1.
	hasID := len(r.Value) > 0 && r.Value[0] <= 1 || slices.ContainsFunc(r.Headers, func(h client.Header) bool { return h.Name == schema.ValueHeader })
	switch {
	case managedElsewhere(p.have.Topics[name]):
		p.failf(s.At, "topic %s is internal, mirrored or for results, so schedule %s cannot write to it", name, s.Name)
	case r.Partition != nil && partitions > 0 && *r.Partition >= partitions:
		p.failf(s.At, "schedule %s has partition %d, but topic %s has the partitions 0 to %d", s.Name, *r.Partition, name, partitions-1)
	case r.Key == nil && p.effective(configs).Compact:
		p.failf(s.At, "the record of schedule %s needs a key, because topic %s is compacted", s.Name, name)
	case r.Value != nil && subject != "" && latest == nil && subject != p.have.Topics[name].Configs[topicconfig.ValueSchema]: // see readNames
		p.failf(s.At, "topic %s would reject the value of schedule %s, because subject %s does not exist: add it to schemas", name, s.Name, subject)
	case r.Value != nil && needsID && !hasID:
		p.failf(s.At, "the value of schedule %s has no schema id, which topic %s requires: supply the bytes of a serializer, in base64", s.Name, name)
	}
}

func (p *planner) extraSchedules() []string {
	return extra(p.have.Schedules, p.want.Schedules, func(s manifest.Schedule) string { return s.Name })
}

func (p *planner) pruneSchedules() {
	if !p.prunes(manifest.Schedules) {
		return
	}
	for _, name := range p.extraSchedules() {
		p.add(Step{
			Action: Delete, Kind: "schedule", Name: name, check: needs(auth.Write, auth.Topic, p.have.Schedules[name].Topic),
			run: func(ctx context.Context, api *client.Client) error {
				return unlessMissing(api.DeleteSchedule(ctx, name))
			},
		})
	}
}
