package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"
)

const idleScheduleCount = 10_000

func scheduleGoals() []goal {
	const unit = "% of a core"
	return []goal{
		{id: "schedules", what: "CPU that 10,000 idle schedules add to a node", over: "schedules added %", want: 1, atMost: true, unit: unit},
		{id: "schedules", what: "… the whole node, over one without schedules", over: "schedules idle %", under: "schedules none %", unit: unit},
	}
}

// idleSchedules measures two nodes over one long period, because a median of short ones would hide periodic work.
func (b *bench) idleSchedules(ctx context.Context, _ servers) error {
	const settle = 3 * time.Second
	period := time.Minute
	if b.short {
		period = 5 * time.Second
	}
	nodes := map[string]*process{}
	for _, name := range []string{"idle", "none"} {
		node, err := b.startNode(ctx, "schedules-"+name)
		if err != nil {
			return err
		}
		defer node.kill()
		if err := createTopic(ctx, node.address, "ticks", 1); err != nil {
			return err
		}
		nodes[name] = node
	}
	began := time.Now()
	if err := createIdleSchedules(ctx, nodes["idle"]); err != nil {
		return err
	}
	b.add("schedules created /s", idleScheduleCount/time.Since(began).Seconds())
	time.Sleep(settle)
	cpu := map[string]float64{}
	for name, node := range nodes {
		cpu[name] = threadsCPU(node.PID())
	}
	began = time.Now()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(period):
	}
	for name, node := range nodes {
		cpu[name] = 100 * (threadsCPU(node.PID()) - cpu[name]) / time.Since(began).Seconds()
		b.add("schedules "+name+" %", cpu[name])
	}
	b.add("schedules added %", cpu["idle"]-cpu["none"])
	return nil
}

// createIdleSchedules creates schedules with different times and zones, which are due in about half a year.
func createIdleSchedules(ctx context.Context, node *process) error {
	zones, month := []string{"UTC", "Europe/Berlin", "America/New_York", "Asia/Kolkata"}, (int(time.Now().Month())+5)%12+1
	clients, ctx := errgroup.WithContext(ctx)
	clients.SetLimit(createClients)
	for i := range idleScheduleCount {
		clients.Go(func() error {
			body := fmt.Appendf(nil, `{"cron":"%d %d %d %d *","timezone":%q,"topic":"ticks","record":{"json":{"report":%d}}}`,
				i%60, i/60%24, 1+i%28, month, zones[i%len(zones)], i)
			_, err := send(ctx, http.MethodPut, fmt.Sprintf("http://%s/v1/schedules/s%d", node.address, i), "application/json", body)
			return err
		})
	}
	return clients.Wait()
}
