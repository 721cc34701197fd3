package schema

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	rejections *prometheus.CounterVec
	conflicts  prometheus.Counter
}

func newMetrics() metrics {
	return metrics{
		rejections: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_schema_rejections_total", Help: "Writes that were rejected because of a schema, by reason.",
		}, []string{"reason"}),
		conflicts: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_schema_conflicts_total", Help: "Changes of the schema registry that were retried because of a concurrent change.",
		}),
	}
}

// Collectors returns the registry's metrics.
func (r *Registry) Collectors() []prometheus.Collector {
	schemas := prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "chronik_schemas", Help: "Schema ids in the registry."}, func() (n float64) {
		_ = r.View(func(c *Catalog) error { n = float64(c.Len()); return nil }) // requests report the error
		return n
	})
	return []prometheus.Collector{schemas, r.metrics.rejections, r.metrics.conflicts}
}
