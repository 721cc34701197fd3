package continuous

import (
	"errors"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

type metrics struct {
	requests       *prometheus.CounterVec
	seconds        *prometheus.HistogramVec
	uploaded, read prometheus.Counter
	readFailures   *prometheus.CounterVec
}

func newMetrics() *metrics {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_object_store_requests_total", Help: "Requests to the object store, including retries.",
		}, []string{"op", "result"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "chronik_object_store_request_seconds", Help: "Duration of requests to the object store; for a get, until the response begins.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 9),
		}, []string{"op"}),
		uploaded: prometheus.NewCounter(prometheus.CounterOpts{Name: "chronik_object_store_uploaded_bytes_total", Help: "Bytes written to the object store."}),
		read:     prometheus.NewCounter(prometheus.CounterOpts{Name: "chronik_object_store_read_bytes_total", Help: "Bytes requested from the object store."}),
		readFailures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_object_store_read_failures_total", Help: "Reads of tiered topics that failed because the store was unavailable, or an object was damaged or missing.",
		}, []string{"cause"}),
	}
	m.readFailures.WithLabelValues("unavailable")
	m.readFailures.WithLabelValues("damaged")
	for _, op := range []string{"put", "get", "list", "delete"} {
		m.seconds.WithLabelValues(op)
		for _, result := range []string{"ok", "unavailable", "error"} {
			m.requests.WithLabelValues(op, result)
		}
	}
	return m
}

func (m *metrics) observe(r objstore.Request) {
	m.requests.WithLabelValues(r.Op, r.Result).Inc()
	m.seconds.WithLabelValues(r.Op).Observe(r.Duration.Seconds())
	if r.Op == "put" {
		m.uploaded.Add(float64(r.Bytes))
	} else {
		m.read.Add(float64(r.Bytes))
	}
}

func (m *metrics) readFailed(damaged bool) {
	if damaged {
		m.readFailures.WithLabelValues("damaged").Inc()
	} else {
		m.readFailures.WithLabelValues("unavailable").Inc()
	}
}

func (m *metrics) register(s *Service) {
	s.o.Registry.MustRegister(m.requests, m.seconds, m.uploaded, m.read, m.readFailures)
	gauge := func(name, help string, value func() float64) {
		s.o.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
	}
	gauge("chronik_object_store_stored_bytes", "Size of the cluster's objects at the last cleanup.",
		func() float64 { return float64(s.state().StoredBytes) })
	gauge("chronik_object_store_tiered_bytes", "Size of the records in tiered storage, for the partitions that this node leads.", s.tieredBytes)
	gauge("chronik_object_store_read_memory_bytes", "Memory that holds downloads from tiered storage.", func() float64 { return float64(s.reader.Memory()) })
	gauge("chronik_object_store_upload_lag_seconds", "How long the oldest record that this node has to upload has waited.",
		func() float64 { return float64(s.report().UploadLagMs) / 1000 })
	gauge("chronik_object_store_upload_interval_seconds", "The value of --object-store-upload-interval.", s.o.UploadInterval.Seconds)
	gauge("chronik_object_store_restore_point_age_seconds", "Age of the newest restore point, or NaN if there is none. The age also grows in an idle cluster, which creates no restore points.", s.pointAge)
	gauge("chronik_object_store_restore_point_overdue_seconds", "Time by which the next restore point is overdue. A check that finds no changes to back up counts as a restore point.", s.overdue)
	gauge("chronik_object_store_stale_partitions", "Partitions that were unavailable for the newest restore point.", func() float64 {
		if p := s.state().Newest; p != nil {
			return float64(p.StalePartitions)
		}
		return 0
	})
	gauge("chronik_object_store_verified_point_age_seconds", "Age of the newest restore point that was read back without damage; NaN without one.", func() float64 {
		if age := s.describeVerification(s.verified(), s.state()).PointAgeMs; age != nil {
			return float64(*age) / 1000
		}
		return math.NaN()
	})
	gauge("chronik_object_store_verification_overdue_seconds", "Time by which the next verification of the whole backup is overdue.",
		func() float64 { return s.overdueBy(s.verified()).Seconds() })
	gauge("chronik_object_store_damaged", "Number of record ranges and restore points in the backup that cannot be read and were not repaired, plus 1 if the object store was emptied.", func() float64 {
		v := s.verified()
		return float64(int64(v.Damaged()) + min(v.Emptied, 1))
	})
	s.o.Registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "chronik_object_store_repairs_total", Help: "Objects that were uploaded again because the backup's verification found them damaged, archived or missing, in the whole cluster.",
	}, func() float64 { return float64(s.verified().Repaired) }))
	gauge("chronik_object_store_topic_restores", "Topics that are being restored.", func() float64 { return float64(len(s.restores.Pinned())) })
	gauge("chronik_object_store_topic_restores_stalled", "On the controller, the topic restores that have not advanced since an attempt failed.",
		func() float64 { return float64(s.restores.Stalled()) })
	gauge("chronik_object_store_taken", "1 if this node has found that another cluster, or another copy of this one, has taken over the backup.", s.taken)
	gauge("chronik_object_store_cleanup_failed", "1 on the controller if the last cleanup failed, or found a missing object.", func() (failed float64) {
		s.locked(func() {
			if c := s.currentScheduler(); c != nil && (c.sweepErr != nil || c.bindErr != nil) {
				failed = 1
			}
		})
		return failed
	})
}

func (s *Service) taken() float64 {
	err := s.uploader.Status().Err
	s.locked(func() {
		err = errors.Join(err, s.probeErr)
		if c := s.currentScheduler(); c != nil {
			err = errors.Join(err, c.pointErr, c.sweepErr, c.bindErr, c.claimErr)
		}
	})
	if errors.Is(err, storestatus.ErrTaken) {
		return 1
	}
	return 0
}

func (s *Service) tieredBytes() (n float64) {
	for _, topic := range s.replicas.Cache().All() {
		for _, number := range topic.Led {
			remote, _ := topic.Partitions[number].Remote()
			n += float64(remote.Bytes())
		}
	}
	return n
}

func (s *Service) pointAge() float64 {
	if p := s.state().Newest; p != nil {
		return max(s.now().Sub(p.Time), 0).Seconds()
	}
	return math.NaN()
}

func (s *Service) overdue() float64 {
	switch last := s.state().CurrentAt; {
	case s.policy().PointInterval == 0:
		return 0
	case last.IsZero():
		return time.Since(s.created).Seconds()
	default:
		return max(s.now().Sub(last)-s.policy().PointInterval, 0).Seconds()
	}
}

// problemCollector also works without a store, so that a lost flag does not remove the metric that reports it.
type problemCollector struct {
	*Service
	desc *prometheus.Desc
}

func newProblemCollector(s *Service) problemCollector {
	return problemCollector{s, prometheus.NewDesc("chronik_object_store_problem",
		"1 while the backup has a problem, by cause: this node's backup flags differ from the cluster's (settings), "+
			"this node cannot use the cluster's object store (store), "+
			"a copy of the cluster uses the same object store (copy), or a cluster restore is unfinished (restore).", []string{"cause"}, nil)}
}

func (c problemCollector) Describe(out chan<- *prometheus.Desc) { out <- c.desc }

func (c problemCollector) Collect(out chan<- prometheus.Metric) {
	if !c.expected() {
		return
	}
	unusable := c.o.Store == nil || c.checkStore() != nil
	c.locked(func() { unusable = unusable || c.probeErr != nil || c.scheduler != nil && c.scheduler.claimErr != nil })
	for cause, holds := range map[string]bool{
		"settings": c.o.Store != nil && c.checkFlags() != nil, "store": unusable, "copy": c.disputed(), "restore": c.meta.RestoreInProgress(),
	} {
		var value float64
		if holds {
			value = 1
		}
		out <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, value, cause)
	}
}
