package schedule

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics have no label for the schedule, because there can be thousands.
type metrics struct {
	runs, missed, failures prometheus.Counter
	schedules, failing     prometheus.Gauge
}

func newMetrics(r prometheus.Registerer) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return promauto.With(r).NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	gauge := func(name, help string) prometheus.Gauge {
		return promauto.With(r).NewGauge(prometheus.GaugeOpts{Name: name, Help: help + " It is 0 except on the controller."})
	}
	return &metrics{
		runs:      counter("chronik_schedule_runs_total", "Scheduled runs whose record this node has written."),
		missed:    counter("chronik_schedule_missed_total", "Scheduled runs that this node skipped, because they were too late or because the schedule was changed."),
		failures:  counter("chronik_schedule_failures_total", "Failed attempts to write the record of a scheduled run. They are retried."),
		schedules: gauge("chronik_schedules", "Schedules, including paused ones."),
		failing:   gauge("chronik_schedules_failing", "Schedules whose last due record could not be written."),
	}
}
