package queue

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
)

// Limits of a scrape.
const (
	maxMetricQueues = 1000 // the first by name have series
	scrapeParallel  = 16
	scrapeTimeout   = 2 * time.Second
)

// Collector exports the queues of this node as metrics. Its gauges cover the partitions that the
// node leads, so a queue's value is the sum over all nodes. A scrape loads partitions that no worker
// has used yet.
type Collector struct {
	s   *Service
	now func() time.Time

	records, oldest, blocked, unavailable, events, omitted *prometheus.Desc
}

// NewCollector returns the collector of a Service.
func NewCollector(s *Service) *Collector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("chronik_queue_"+name, help, labels, nil)
	}
	return &Collector{
		s: s, now: s.Catalog.o.Now,
		records: desc("records", "Records of a queue in the partitions that this node leads, by state: "+
			"waiting, locked, delayed, dead or expired.", "queue", "state"),
		oldest: desc("oldest_record_age_seconds", "How long the oldest unfinished record of a queue has been due, "+
			"in the partitions that this node leads.", "queue"),
		blocked: desc("blocked_partitions", "Partitions led by this node in which a queue is blocked, by reason: "+
			"max_locked, max_delayed, filter_waiting or result_failed (no new records are delivered), or dead_letter_failed (dead records are held).",
			"queue", "reason"),
		unavailable: desc("unavailable_partitions", "Partitions led by this node whose delivery state could not be loaded. "+
			"The other gauges omit them.", "queue"),
		events: desc("events_total", "Events of a queue's records on this node: "+
			"delivered, accepted, released, rejected, lock_expired, dead_lettered, expired, too_old (for max_age_ms), "+
			"superseded (for latest_per_key), skipped (by the filter) or filter_failed (skipped because the filter could not be evaluated).", "queue", "event"),
		omitted: desc("series_left_out", "Queues omitted because of the series limit."),
	}
}

// Describe implements prometheus.Collector.
func (c *Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.records, c.oldest, c.blocked, c.unavailable, c.events, c.omitted} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	queues := c.s.List()
	shown := queues[:min(len(queues), maxMetricQueues)]
	ch <- prometheus.MustNewConstMetric(c.omitted, prometheus.GaugeValue, float64(len(queues)-len(shown)))
	for i, sum := range c.summarize(shown) {
		c.collectGauges(ch, shown[i].Name, &sum)
		c.collectEvents(ch, shown[i].Name)
	}
}

// ledSummary adds up the partitions of a queue that this node leads.
type ledSummary struct {
	Counts
	blocked     map[Blocked]int64
	unavailable int64
}

func (c *Collector) summarize(queues []*Queue) []ledSummary {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	var (
		mu sync.Mutex
		g  errgroup.Group
	)
	g.SetLimit(scrapeParallel)
	sums := make([]ledSummary, len(queues))
	for i, q := range queues {
		sums[i].blocked = map[Blocked]int64{}
		for _, p := range c.s.leader.Partitions(q) {
			g.Go(func() error {
				status, err := c.s.leader.Status(ctx, p)
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					sums[i].unavailable++
				} else {
					sums[i].Counts = sumCounts(sums[i].Counts, status.Counts)
					sums[i].blocked[status.Blocked]++
				}
				return nil
			})
		}
	}
	_ = g.Wait() // errors are counted as unavailable partitions
	return sums
}

func (c *Collector) collectGauges(ch chan<- prometheus.Metric, queue string, s *ledSummary) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, append([]string{queue}, labels...)...)
	}
	for state, n := range map[string]int64{
		"waiting": s.Waiting, "locked": s.Locked, "delayed": s.Delayed, "dead": s.Dead, "expired": s.Expired,
	} {
		gauge(c.records, float64(n), state)
	}
	for _, reason := range []Blocked{BlockedByLocked, BlockedByDelayed, BlockedByDeadLetter, BlockedByFilter, blockedByResult} {
		gauge(c.blocked, float64(s.blocked[reason]), string(reason))
	}
	var age time.Duration
	if s.Oldest != 0 {
		age = max(c.now().Sub(time.UnixMilli(s.Oldest)), 0)
	}
	gauge(c.oldest, age.Seconds())
	gauge(c.unavailable, float64(s.unavailable))
}

func (c *Collector) collectEvents(ch chan<- prometheus.Metric, queue string) {
	t := c.s.leader.Totals(queue)
	for event, n := range map[string]uint64{
		"delivered": t.Delivered, "accepted": t.Accepted, "released": t.Released, "rejected": t.Rejected,
		"lock_expired": t.LocksExpired, "dead_lettered": t.DeadLettered, "expired": t.Expired,
		"skipped": t.Skipped, "filter_failed": t.FilterFailed, "too_old": t.TooOld, "superseded": t.superseded,
	} {
		ch <- prometheus.MustNewConstMetric(c.events, prometheus.CounterValue, float64(n), queue, event)
	}
}
