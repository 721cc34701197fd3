package model

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/servertest"
)

// bucket is the cluster's object store. It throttles, loses responses and has outages.
type bucket struct {
	*s3test.Server
	frozen sync.RWMutex
	// outages counts those in progress, and denials those in which downloads fail without a retry.
	outages, denials atomic.Int32
	recovered        atomic.Pointer[time.Time] // when the last outage ended
}

// outage lasts up to 600 ms.
func (w *worker) outage(kind *atomic.Int32) {
	kind.Add(1)
	w.next(600)
	now := time.Now()
	w.bucket.recovered.Store(&now)
	kind.Add(-1)
}

func (b *bucket) downSince(t time.Time) bool {
	if b.outages.Load()+b.denials.Load() > 0 {
		return true
	}
	recovered := b.recovered.Load()
	return recovered != nil && recovered.After(t)
}

// withBucket makes uploads small and frequent, and lets restore points expire within a run.
func (r *run) withBucket() servertest.Option {
	if !r.uses("restore-point") && !r.uses("topic-restore") && !r.uses("tiering") {
		return all()
	}
	b, flaky := &bucket{Server: s3test.Start(r.t)}, s3test.Flaky(r.plan.seed, 20)
	b.Intercept(func(w http.ResponseWriter, req *http.Request, store http.Handler) {
		b.frozen.RLock()
		defer b.frozen.RUnlock()
		w.Header().Set("Connection", "close") // idle connections would count as leaked goroutines
		switch {
		case b.outages.Load() > 0:
			s3test.Fail(w, http.StatusServiceUnavailable, "SlowDown", "")
		case b.denials.Load() > 0:
			s3test.Fail(w, http.StatusForbidden, "AccessDenied", "")
		default:
			flaky(w, req, store)
		}
	})
	r.bucket, r.stores = b, append(r.stores, b.Server)
	return servertest.WithConfig(func(c *config.Config) {
		c.ObjectStore, c.ObjectStoreObjectBytes, c.ObjectStoreReadBytes = b.URL(""), 64<<10, 2<<20
		c.ObjectStoreUploadInterval, c.RestorePointRetention = 500*time.Millisecond, 400*time.Millisecond
		c.RestorePointVerifyInterval, c.RestorePointVerifyBandwidth = time.Second, 128<<20
		if r.uses("tiering") {
			c.ObjectStoreUploadInterval = 150 * time.Millisecond
			if !r.uses("restore-point") { // sweeps then run without a new point
				c.RestorePointInterval = 0
			}
		}
	})
}

// restorePoints requests points, and copies the bucket some time after each, as if the cluster had been lost then.
func restorePoints(w *worker) {
	for w.next(300) {
		if w.rng.IntN(5) == 0 {
			w.outage(&w.bucket.outages)
		}
		began, changes := time.Now(), w.retentionChanges.Load()
		p, err := w.requestPoint(w.anyNode())
		ended := time.Now()
		// Internal logs must be read within delete.retention.ms.
		if err != nil || changes%2 != 0 || changes != w.retentionChanges.Load() ||
			w.clock.jumped(began.Add(-time.Second), ended) {
			continue
		}
		w.next(1000)
		if dir, retained := w.copyBucket(p); retained {
			w.note("  restore point %d, requested at %s, is complete", p.Number, timestamp(began))
			w.points = append(w.points, savedBackup{number: int(p.Number), location: dir, began: began, ended: ended})
		}
	}
}

// requestPoint returns a point without stale partitions.
func (r *run) requestPoint(node int32) (*server.RestorePoint, error) {
	var result server.RequestedPoint
	err := r.cluster.send(r.ctx, node, "POST /v1/storage/points", "").decode(&result)
	for began := time.Now(); err == nil && result.Point == nil; sleep(r.ctx, 50*time.Millisecond) {
		var status server.StorageStatus
		if err = r.cluster.send(r.ctx, node, "GET /v1/storage", "").decode(&status); !status.CurrentAt.Before(result.At) {
			result.Point = status.Newest
		}
		if result.Point == nil && (status.InProgress == nil || time.Since(began) > requestTimeout) {
			return nil, fmt.Errorf("no point: %q, %v", status.Error, err)
		}
	}
	if err == nil && result.Point.StalePartitions > 0 {
		err = fmt.Errorf("stale partitions: %+v", result.Point.Stale)
	}
	return result.Point, err
}

// verifyPoints also requires that the backup recovers from the faults.
func (r *run) verifyPoints() {
	if r.bucket != nil {
		r.await("a restore point is complete", func() error { _, err := r.requestPoint(1); return err })
	}
	r.verifyBackups("point", r.points)
}

// copyBucket omits the other points.
func (r *run) copyBucket(p *server.RestorePoint) (dir string, retained bool) {
	r.bucket.frozen.Lock()
	objects := r.bucket.Objects()
	r.bucket.frozen.Unlock()
	dir = servertest.TempDir(r.t)
	for key, data := range objects {
		path := filepath.Join(dir, key)
		if name, ok := strings.CutPrefix(key, p.ClusterID+"/points/"); ok {
			if !strings.HasPrefix(name, fmt.Sprintf("%010d-%s", p.Number, p.Time.Format("20060102T150405.000"))) {
				continue
			}
			retained = true
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600)); err != nil {
			r.violate("copy the bucket: %v", err)
		}
	}
	return dir, retained
}
