package apply

import (
	"context"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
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
			step.Action, step.Details = Update, append(manifest.Differences(scheduleEntry(have), want), p.takeOver(have.Owner)...)
		}
		step.run = func(ctx context.Context, api *client.Client) error {
			_, err := api.PutSchedule(ctx, want.Name, spec)
			return err
		}
		if len(step.Details) > 0 {
			p.add(step)
		}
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
		p.add(Step{Action: Delete, Kind: "schedule", Name: name, run: func(ctx context.Context, api *client.Client) error {
			return unlessMissing(api.DeleteSchedule(ctx, name))
		}})
	}
}
