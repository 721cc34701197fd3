package proof

import (
	"context"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server"
)

// httpSchedules checks the calls of the HTTP API to the schedule service. A schedule's permissions are
// those of its topic. List is covered by Status, which every listed schedule needs.
type httpSchedules struct {
	api.Schedules
	book *Book
}

func (j *httpSchedules) Get(ctx context.Context, name string) (*server.Schedule, error) {
	sc, err := j.Schedules.Get(ctx, name)
	if err == nil {
		j.book.touch(ctx, "Schedules.Get", sc.Topic)
	}
	return sc, err
}

func (j *httpSchedules) Status(sc *server.Schedule, runs int) server.ScheduleStatus {
	j.book.touch(context.Background(), "Schedules.Status", sc.Topic)
	return j.Schedules.Status(sc, runs)
}

func (j *httpSchedules) CheckTopic(ctx context.Context, sc *server.Schedule, t server.Topic) error {
	j.book.touch(ctx, "Schedules.CheckTopic", t.Name)
	return j.Schedules.CheckTopic(ctx, sc, t)
}

func (j *httpSchedules) Configure(ctx context.Context, name string, c server.ScheduleChange) (*server.Schedule, error) {
	settings := c.Settings
	c.Settings = func(current *server.Schedule) (server.ScheduleSettings, error) {
		next, err := settings(current)
		if err == nil {
			j.book.touch(ctx, "Schedules.Configure", next.Topic)
		}
		if err == nil && current != nil {
			j.book.touch(ctx, "Schedules.Configure", current.Topic)
		}
		return next, err
	}
	return j.Schedules.Configure(ctx, name, c)
}

func (j *httpSchedules) Delete(ctx context.Context, name string, authorize func(*server.Schedule) error) error {
	return j.Schedules.Delete(ctx, name, func(sc *server.Schedule) error {
		err := authorize(sc)
		if err == nil {
			j.book.touch(ctx, "Schedules.Delete", sc.Topic)
		}
		return err
	})
}

func (j *httpSchedules) RunNow(ctx context.Context, sc *server.Schedule, user, idempotencyKey string) (server.ScheduleRun, bool, error) {
	j.book.touch(ctx, "Schedules.RunNow", sc.Topic)
	return j.Schedules.RunNow(ctx, sc, user, idempotencyKey)
}
