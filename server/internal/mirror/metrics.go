package mirror

import (
	"cmp"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

func newCopiedBytes() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "chronik_mirror_bytes_total", Help: "Bytes of record batches that this node has copied from the source.",
	}, []string{"mirror"})
}

// collector reports the lag of the partitions that this node leads. Only the controller reports the rest, so sums are right.
type collector struct {
	s                                                            *Service
	lagRecords, lagSeconds, stopped, skipped, syncAge, rewritten *prometheus.Desc
}

func newCollector(s *Service) *collector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("chronik_mirror_"+name, help, append([]string{"mirror"}, labels...), nil)
	}
	return &collector{
		s:          s,
		lagRecords: desc("lag_records", "Offsets below the source's high watermark that are not copied, in the partitions that this node leads. It is NaN until the source has responded.", "topic"),
		lagSeconds: desc("lag_seconds", "Longest time since a mirrored partition was caught up with its source, among the partitions that this node leads.", "topic"),
		stopped:    desc("stopped_partitions", "Partitions that the mirror cannot continue to copy, by reason. Only the controller reports it.", "reason"),
		skipped:    desc("skipped_offsets", "Offsets in the ranges that the source deleted before they were copied. Only the controller reports it."),
		syncAge:    desc("sync_age_seconds", "Time since topics, groups, schemas or ACLs were last copied. Only the controller reports it.", "kind"),
		rewritten:  desc("source_written_topics", "Topics that are no longer mirrored (promoted), but whose source topic has records that were not copied. Only the controller reports it."),
	}
}

func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.lagRecords, c.lagSeconds, c.stopped, c.skipped, c.syncAge, c.rewritten} {
		ch <- d
	}
}

func (c *collector) Collect(ch chan<- prometheus.Metric) {
	for _, m := range c.s.catalog.Load().Mirrors {
		gauge := func(d *prometheus.Desc, value float64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, append([]string{m.Name}, labels...)...)
		}
		lags := map[string]lag{}
		for _, p := range c.s.reportPartitions(m.ID) {
			lags[p.Topic] = lags[p.Topic].plus(lagOf(p))
		}
		for topic, l := range lags {
			records, seconds := l.shown()
			gauge(c.lagRecords, lagValue(float64(records)), topic)
			gauge(c.lagSeconds, lagValue(seconds), topic)
		}
		if report := c.s.reportSync(m.ID); report != nil {
			c.collectOnController(m, report, gauge)
		}
	}
}

// lagValue keeps a sum of series from hiding an unknown lag.
func lagValue(shown float64) float64 {
	if shown == unknownLag {
		return math.NaN()
	}
	return shown
}

func (c *collector) collectOnController(m *mirrors.Mirror, report *syncReport, gauge func(*prometheus.Desc, float64, ...string)) {
	stopped, written := stoppedPartitions(m), 0
	for _, reason := range mirrorspec.StopReasons() {
		gauge(c.stopped, float64(stopped[reason]), reason)
	}
	for _, t := range m.Topics {
		if t.Stop.Reason == mirrorspec.SourceWritten {
			written++
		}
	}
	gauge(c.rewritten, float64(written))
	var skipped int64
	for _, p := range m.Partitions {
		for _, lost := range p.Lost {
			skipped += lost.To - lost.From
		}
	}
	gauge(c.skipped, float64(skipped))
	for _, sync := range report.of(m) {
		if since := cmp.Or(report.succeeded[sync.Kind].SyncedAt, report.Since); !m.Paused && !m.Promoted {
			gauge(c.syncAge, max(c.s.now().Sub(since), 0).Round(time.Millisecond).Seconds(), sync.Kind)
		}
	}
}
