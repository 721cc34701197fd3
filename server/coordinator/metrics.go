package coordinator

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
)

// Bounds of what a scrape shows, and asks for.
const (
	// maxMetricGroups bounds the groups, by name, that have series of their own.
	maxMetricGroups = 1000
	// maxMetricPartitions bounds the partitions whose lag is shown.
	maxMetricPartitions = 10_000
	// lagAsks bounds the partitions that are asked at once for their ends, and
	// lagWait the time that all of them have.
	lagAsks = 16
	lagWait = time.Second
	// lagEvery is how long ends that were asked for serve further scrapes.
	lagEvery = 5 * time.Second
)

// Ends tells where partitions end, whoever leads them; *server.Broker does.
type Ends interface {
	Offsets(ctx context.Context, topic string, p int32) (partition.Offsets, error)
}

// Collector shows the groups that this node coordinates as metrics. A group is
// shown by one node, its coordinator, once its log has been read there. Of more
// than 1,000 groups and 10,000 partitions the first by name are shown.
type Collector struct {
	c    *Coordinator
	ends Ends

	groups, members, generation, rebalances, lag, unknown, missed, expiry, left *prometheus.Desc

	mu    sync.Mutex
	asked time.Time
	known map[group.TopicPartition]*partition.Offsets // nil: asked for in vain
}

// NewCollector makes the collector of a coordinator's groups.
func NewCollector(c *Coordinator, ends Ends) *Collector {
	d := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("chronik_group_"+name, help, labels, nil)
	}
	return &Collector{
		c: c, ends: ends,
		groups: prometheus.NewDesc("chronik_groups",
			"Consumer groups that this node coordinates, by protocol and state.", []string{"protocol", "state"}, nil),
		members:    d("members", "Members of a consumer group.", "group"),
		generation: d("generation", "A consumer group's generation, or its epoch.", "group"),
		rebalances: d("rebalances_total",
			"Rebalances of a consumer group since this node became its coordinator.", "group"),
		lag: d("lag", "Records that a consumer group has not committed yet, up to the high watermark.",
			"group", "topic", "partition"),
		unknown: d("lag_unknown_partitions", "Partitions missing from a consumer group's lag, because no leader responded.", "group"),
		missed: d("missed_offsets", "Offsets that retention or a trim has deleted before a consumer group committed them. "+
			"A partition's gap of one offset is not counted, because it can be a transaction marker.", "group"),
		expiry: d("offsets_expiry_seconds", "Time until a consumer group without members loses its first committed offset.", "group"),
		left:   d("series_left_out", "Consumer groups and partitions that are omitted from the group metrics because of the series limit.", "of"),
	}
}

// Describe implements prometheus.Collector.
func (m *Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.groups, m.members, m.generation, m.rebalances, m.lag, m.unknown, m.missed, m.expiry, m.left} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m *Collector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	snap := snapshotOf(m.c.shards.Loaded(), maxMetricGroups, maxMetricPartitions)
	for k, n := range snap.counts {
		gauge(m.groups, float64(n), k.protocol, k.state.String())
	}
	gauge(m.left, float64(snap.groupsLeft), "groups")
	lags, unknown, missed := m.lags(snap.shown)
	for i := range snap.shown {
		g := &snap.shown[i]
		gauge(m.members, float64(g.members), g.id)
		gauge(m.unknown, float64(unknown[g.id]), g.id)
		gauge(m.missed, float64(missed[g.id]), g.id)
		if g.expires {
			before, _ := g.shard.OldBefore(m.c.o.OffsetRetention) // a new coordinator only postpones the expiry
			gauge(m.expiry, float64(max(g.unusedSince-m.c.cutoffOf(g.id, before), 0))/1000, g.id)
		}
		gauge(m.generation, float64(g.generation), g.id)
		ch <- prometheus.MustNewConstMetric(m.rebalances, prometheus.CounterValue, float64(g.rebalances), g.id)
	}
	gauge(m.left, float64(snap.partitionsLeft), "partitions")
	for _, l := range lags {
		gauge(m.lag, float64(l.lag), l.group, l.tp.Topic, strconv.Itoa(int(l.tp.Partition)))
	}
}
