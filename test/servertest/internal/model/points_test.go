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
	down   atomic.Bool
}

// withBucket makes uploads small and frequent, and lets restore points expire within a run.
func (r *run) withBucket() servertest.Option {
	if !r.uses("restore-point") {
		return all()
	}
	b, flaky := &bucket{Server: s3test.Start(r.t)}, s3test.Flaky(r.plan.seed, 20)
	b.Intercept(func(w http.ResponseWriter, req *http.Request, store http.Handler) {
		b.frozen.RLock()
		defer b.frozen.RUnlock()
		w.Header().Set("Connection", "close") // idle connections would count as leaked goroutines
		if b.down.Load() {
			s3test.Fail(w, http.StatusServiceUnavailable, "SlowDown", "")
		} else {
			flaky(w, req, store)
		}
	})
	r.bucket = b
	return servertest.WithConfig(func(c *config.Config) {
		c.ObjectStore, c.ObjectStoreObjectBytes = b.URL(""), 64<<10
		c.ObjectStoreUploadInterval, c.RestorePointRetention = 500*time.Millisecond, 400*time.Millisecond
	})
}

// restorePoints requests points, and copies the bucket some time after each, as if the cluster had been lost then.
func restorePoints(w *worker) {
	for w.next(300) {
		if w.rng.IntN(5) == 0 {
			w.bucket.down.Store(true)
			w.next(600)
			w.bucket.down.Store(false)
		}
		var result server.RequestedPoint
		began, changes := time.Now(), w.retentionChanges.Load()
		err := w.cluster.send(w.ctx, w.anyNode(), "POST /v1/storage/points", "").decode(&result)
		p, ended := result.Point, time.Now()
		// Internal logs must be read within delete.retention.ms.
		if err != nil || p == nil || p.StalePartitions > 0 || changes%2 != 0 || changes != w.retentionChanges.Load() ||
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

// copyBucket omits the other points.
func (w *worker) copyBucket(p *server.RestorePoint) (dir string, retained bool) {
	w.bucket.frozen.Lock()
	objects := w.bucket.Objects()
	w.bucket.frozen.Unlock()
	dir = servertest.TempDir(w.t)
	for key, data := range objects {
		path := filepath.Join(dir, key)
		if name, ok := strings.CutPrefix(key, p.ClusterID+"/points/"); ok {
			if !strings.HasPrefix(name, fmt.Sprintf("%010d-%s", p.Number, p.Time.Format("20060102T150405.000"))) {
				continue
			}
			retained = true
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600)); err != nil {
			w.violate("copy the bucket: %v", err)
		}
	}
	return dir, retained
}
