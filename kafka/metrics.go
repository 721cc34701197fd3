package kafka

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/server/telemetry"
)

// metrics holds the listener's Prometheus metrics.
type metrics struct {
	connections prometheus.Gauge
	seconds     *prometheus.HistogramVec // request duration, by API
	closed      *prometheus.CounterVec   // connections that the node closed, by reason
	received    prometheus.Counter
	sent        prometheus.Counter
	waits       prometheus.Counter // waits for a memory pool
}

func newMetrics(r prometheus.Registerer) *metrics {
	m := &metrics{
		connections: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "chronik_kafka_connections", Help: "Open connections from Kafka clients.",
		}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "chronik_kafka_request_seconds",
			Help:    "Time from a Kafka request's last byte to its response, including waits, by API.",
			Buckets: telemetry.Buckets(),
		}, []string{"api"}),
		closed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_kafka_connections_closed_total",
			Help: "Kafka connections closed by this node, by reason.",
		}, []string{"reason"}),
		received: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_kafka_received_bytes_total", Help: "Bytes of Kafka requests.",
		}),
		sent: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_kafka_sent_bytes_total", Help: "Bytes of Kafka responses.",
		}),
		waits: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_kafka_admission_waits_total",
			Help: "Kafka requests and responses that had to wait because their memory limit was reached.",
		}),
	}
	for _, reason := range [...]string{"protocol", "slow_reader", "dawdling", "idle", "cut_off"} {
		m.closed.WithLabelValues(reason) // export 0 from the start, so that the first increase is visible
	}
	if r != nil {
		r.MustRegister(m.connections, m.seconds, m.closed, m.received, m.sent, m.waits)
	}
	return m
}

// observe records the size and duration of a handled request, with its trace as the exemplar if it is sampled.
func (m *metrics) observe(c *call) {
	m.received.Add(float64(4 + len(c.frame.b)))
	telemetry.Observe(m.seconds.WithLabelValues(c.api.name), time.Since(c.received).Seconds(), c.span)
}
