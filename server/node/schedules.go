package node

import (
	"context"

	"github.com/chroniklog/chronik/server/internal/schedule"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// openSchedules creates the node's schedule service. The broker has not started yet.
func (n *Node) openSchedules() {
	log, _, _ := n.broker.Internals()
	now := n.o.Now
	if n.o.Tuning.ScheduleClock != nil {
		now = n.o.Tuning.ScheduleClock
	}
	n.schedules = schedule.New(schedule.Options{
		Broker: n.broker, Metadata: log, Security: n.Security(),
		Validator: func(ctx context.Context, topic string, v topicconfig.Validation) queue.RecordCheck {
			return n.schemas.NewFinder(ctx).Validator(topic, v).Check
		},
		Now: now, Logger: n.log.With("part", "schedules"), Registry: n.registry, ASCIIHeaders: n.cfg.ASCIIHeaders,
		Mutation: n.o.Tuning.ScheduleMutation, ClockMoved: n.o.Tuning.ClockMoved, AfterStep: n.o.Tuning.ScheduleStep,
	})
}
