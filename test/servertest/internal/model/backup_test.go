package model

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/backup"
	apiclient "github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/servertest"
)

// restoredBackups is how many backups of a run are restored: the latest ones.
const restoredBackups = 2

type savedBackup struct {
	number       int
	location     string
	began, ended time.Time
}

// backups are taken under load and during faults. One may fail; one that succeeds must be right.
func backups(w *worker) {
	root, store := servertest.TempDir(w.t), s3test.Start(w.t)
	w.stores = append(w.stores, store)
	store.Intercept(s3test.Flaky(w.plan.seed, 8))
	for i := 0; w.next(1500); i++ {
		b := savedBackup{number: i, location: filepath.Join(root, fmt.Sprint(i)), began: time.Now()}
		if len(w.backups)%2 == 0 {
			b.location = store.URL(fmt.Sprint(i))
		}
		changes := w.retentionChanges.Load()
		ctx, cancel := context.WithTimeout(w.active, requestTimeout)
		_, err := backup.Take(ctx, w.cluster.api(w.anyNode()), b.location, backup.Options{Release: "test", Now: w.clock.now})
		cancel()
		b.ended = time.Now()
		// A backup must be read within delete.retention.ms.
		if err == nil && changes%2 == 0 && changes == w.retentionChanges.Load() && !w.clock.jumped(b.began.Add(-time.Second), time.Now()) {
			w.note("  backup %d, begun at %s, is complete", i, timestamp(b.began))
			w.backups = append(w.backups, b)
		}
	}
}

func (c *client) api(node int32) *apiclient.Client {
	cl, err := apiclient.New("http://" + c.httpAddrs[node-1])
	if err != nil {
		panic(err)
	}
	return cl.Through(c.transport)
}

// verifyBackups restores each backup into a new node. It must hold what was acknowledged
// before the backup began, whole transactions only, and what makes retries safe.
func (r *run) verifyBackups(kind string, saved []savedBackup) {
	for i, b := range saved[max(0, len(saved)-restoredBackups):] {
		where, store := fmt.Sprint("restored ", kind, " ", b.number), all()
		attach := kind == "point" && r.uses("tiering") && i == 0
		if attach { // the node uploads and deletes there while it is checked
			where, store = fmt.Sprint("attached point ", b.number), servertest.WithConfig(func(c *config.Config) {
				c.ObjectStore, c.ObjectStoreUploadInterval = "file://"+b.location, 150*time.Millisecond
				c.RestorePointInterval, c.RestorePointRetention = 300*time.Millisecond, 200*time.Millisecond
			})
		}
		r.note("verify %s", where)
		n := servertest.Start(r.t, r.nodeOptions(fmt.Sprint("restored-", kind, "-", b.number)), r.smallLimits(), store)
		c := newClient(r, []string{strings.TrimPrefix(n.URL, "http://")}, []string{n.Kafka}, new(net.Dialer).DialContext)
		if _, err := backup.Restore(r.ctx, c.api(1), b.location, backup.Options{Now: r.clock.now, Replication: 1, Attach: attach}); err != nil {
			r.violate("%s: %v", where, err)
			return
		}
		s := r.observe(c, 1)
		check := newChecker(r.history, s, func(w *write) bool { return !w.ackedAt.IsZero() && w.ackedAt.Before(b.began) })
		r.report(where, check.run())
		r.report(where, r.orders.checkAppends(check))
		r.wait(0)
		r.verifyLeases(where, c, check.required)
		r.verifyCopiedChats(where, c, b.began)
		r.verifyAnswer(where, c, b.began)
		r.verifyKeyReads(where, c, table, leases, orders)
		r.retryRestored(where, c, check)
		r.verifyQueue(where, c, r.jobs.inBackup(b))
		r.verifyTasks(where, c, r.tasks.inBackup(b))
		if r.uses("schedule") { // due times may be missing, because the metadata can be newer than the logs
			r.awaitTicks(where, c)
		}
		n.Kill()
	}
}

// retryRestored sends the latest idempotent writes in a restored backup again.
func (r *run) retryRestored(where string, c *client, check *checker) {
	left := fewIdempotencyKeys / 4
	for _, w := range slices.Backward(check.writes) {
		if left == 0 || r.clock.jumped(w.began, time.Now()) {
			return
		}
		// A restored cluster has another key for the signed URLs of anonymous clients.
		if w.request == nil || w.request.summary || isSigned(w.request.line) || !check.seen[w] {
			continue
		}
		left--
		var body result
		r.await("a retry succeeds in "+where, func() error {
			return c.send(r.ctx, 1, w.request.line, w.request.body, w.request.header...).decode(&body)
		})
		if !body.Duplicate && (len(body.Results) == 0 || !body.Results[0].Duplicate) {
			r.report(where, []violation{{"applied twice: a retry is not recognized", []*write{w}}})
		}
	}
}
